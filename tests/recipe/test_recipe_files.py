# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the recipes in this folder still apply to the code, and that docs/extending.md agrees with them.

The other files in this folder check that the patched project then works, which takes several seconds per recipe.
"""

import re
import shutil

import pytest

from tests.recipe.patched_project import recipe_text
from tests.support import ROOT
from tools.recipe import RECIPES, RecipeError, apply_recipe, hunks

RECIPE_NAMES = sorted(path.stem for path in RECIPES.glob("*.diff"))


@pytest.mark.parametrize("name", RECIPE_NAMES)
def test_recipe_applies_to_the_current_code(name, tmp_path):
    paths = {path for path, _before, _after in hunks(recipe_text(name))}
    for path in paths:
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, tmp_path / path)

    assert set(apply_recipe(tmp_path, recipe_text(name))) == paths != set()


def test_extending_page_quotes_every_line_that_the_problem_recipe_adds():
    page = (ROOT / "docs" / "extending.md").read_text("utf-8")
    quoted = set("".join(re.findall(r"(?ms)^```diff\n(.*?)^```$", page)).splitlines())
    recipe = set(recipe_text("problem").splitlines())
    added = {line for line in recipe if line.startswith("+") and line != "+"}

    assert quoted - recipe == set()
    assert added - quoted == set()


INSERT_A_LINE = "--- a.py\n@@\n one\n+new\n"


def test_apply_recipe_changes_nothing_if_a_later_hunk_does_not_match(tmp_path):
    (tmp_path / "a.py").write_text("one\ntwo\n")
    with pytest.raises(RecipeError, match="has them 0 times"):
        apply_recipe(tmp_path, INSERT_A_LINE + "@@\n-three\n")
    assert (tmp_path / "a.py").read_text() == "one\ntwo\n"


def test_apply_recipe_refuses_to_apply_a_recipe_twice(tmp_path):
    (tmp_path / "a.py").write_text("one\ntwo\n")
    assert apply_recipe(tmp_path, INSERT_A_LINE) == ["a.py"]
    with pytest.raises(RecipeError, match="already has"):
        apply_recipe(tmp_path, INSERT_A_LINE)
    assert (tmp_path / "a.py").read_text() == "one\nnew\ntwo\n"
