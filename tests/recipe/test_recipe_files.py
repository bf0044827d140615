# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the recipes in this folder still apply to the code, and that docs/extending.md agrees with them.

The other files in this folder check that the patched project then works, which takes several seconds per recipe.
"""

from itertools import filterfalse

import pytest

from tests.recipe.patched_project import is_in_checkout, is_outdated, recipe_text
from tests.recipe.tutorial import Command, Edit, tutorial_steps
from tests.support import ROOT
from tools.recipe import RECIPES, RecipeError, applied_names, apply_recipe, is_applied, patched, read_files

RECIPE_NAMES = sorted(path.stem for path in RECIPES.glob("*.diff"))


def with_recipe(files, recipe):
    """Apply a recipe in memory, unless a maintainer has already applied it to this checkout."""
    try:
        return files if is_in_checkout(recipe) else patched(files, recipe)
    except RecipeError as error:
        pytest.fail(f"{error}\nUpdate the recipe. If you have followed it by hand, add it to tests/recipe/applied.txt.")


@pytest.mark.parametrize("name", [*RECIPE_NAMES, "field"])
def test_recipe_applies_to_the_current_code(name):
    recipe = recipe_text(name)
    assert is_applied(with_recipe(read_files(ROOT, recipe), recipe), recipe)


@pytest.mark.parametrize("first_name", RECIPE_NAMES)
def test_every_other_recipe_still_applies_after_a_recipe(first_name):
    first = recipe_text(first_name)
    others = [RECIPES / f"{name}.diff" for name in RECIPE_NAMES if name not in (first_name, *applied_names())]
    for second in filterfalse(is_outdated, (path.read_text("utf-8") for path in others)):
        files = read_files(ROOT, first) | read_files(ROOT, second)

        files = with_recipe(with_recipe(files, first), second)

        assert is_applied(files, first)
        assert is_applied(files, second)


def test_edits_on_the_extending_page_apply_after_its_recipe():
    first, *later = tutorial_steps()
    assert first == Command(["-m", "tools.recipe", "message-type"])
    recipe = recipe_text("message-type")
    files = with_recipe(read_files(ROOT, recipe), recipe)

    for edit in (step for step in later if isinstance(step, Edit)):
        files = patched(files, edit.recipe)

    assert "class ChitchatLeave(ChitchatMessage, AboutNode):" in files["scapy_chitchat/wire/layers.py"]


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


def test_file_that_already_has_its_shared_hunk_is_not_listed_as_changed(tmp_path):
    (tmp_path / "a.py").write_text("one\n")
    (tmp_path / "b.py").write_text("one\nnew\n")
    assert apply_recipe(tmp_path, INSERT_A_LINE + "--- b.py\n@@ shared\n one\n+new\n") == ["a.py"]


def test_recipe_is_not_applied_again_after_another_has_added_a_line_in_the_same_place():
    files = patched(patched({"a.py": "one\n"}, INSERT_A_LINE), "--- a.py\n@@\n one\n+other\n")
    with pytest.raises(RecipeError, match="already has"):
        patched(files, INSERT_A_LINE)
