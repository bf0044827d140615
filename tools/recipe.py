# SPDX-License-Identifier: GPL-2.0-or-later
"""Applies a recipe of docs/extending.md to the files of this checkout.

A recipe is a file in tests/recipe. It resembles a diff, but has no line numbers, so that it outlives changes nearby:
"--- PATH" names a file, and "@@ COMMENT" begins a change, whose old lines must be in that file exactly once.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[1]
RECIPES = ROOT / "tests" / "recipe"


class RecipeError(Exception):
    """A recipe does not fit the files."""


def hunks(recipe: str) -> Iterator[tuple[str, str, str]]:
    """Yield for each change of a recipe: the file, the lines before, and the lines after."""
    for file in re.split(r"^--- ", recipe, flags=re.MULTILINE)[1:]:
        path, *changes = re.split(r"^@@.*\n", file, flags=re.MULTILINE)
        for change in changes:
            lines = change.splitlines(keepends=True)
            before = "".join(line[1:] for line in lines if not line.startswith("+"))
            after = "".join(line[1:] for line in lines if not line.startswith("-"))
            yield path.strip(), before, after


def apply_recipe(folder: Path, recipe: str) -> list[str]:
    """Change the project in ``folder`` as the text ``recipe`` says, and return the paths of the changed files.

    Raises RecipeError, and changes nothing, if a change does not fit.
    """
    texts: dict[str, str] = {}
    for path, before, after in hunks(recipe):
        if path not in texts:
            if not (folder / path).is_file():
                raise RecipeError(f"{path} does not exist")
            texts[path] = (folder / path).read_text("utf-8")
        if after in texts[path] and after not in before:
            raise RecipeError(f"{path} already has these lines:\n{after}")
        count = texts[path].count(before)
        if count != 1:
            raise RecipeError(f"{path} must have these lines once, but has them {count} times:\n{before}")
        texts[path] = texts[path].replace(before, after)
    for path, text in texts.items():
        (folder / path).write_text(text, "utf-8", newline="\n")
    return list(texts)


def main() -> int:
    """Apply the recipe that the command line names. The exit code is 1 if it does not fit."""
    names = sorted(file.stem for file in RECIPES.glob("*.diff"))
    parser = argparse.ArgumentParser(
        prog="python -m tools.recipe", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("name", metavar="NAME", choices=names, help=f"one of {', '.join(names)}")
    recipe = RECIPES / f"{parser.parse_args().name}.diff"
    try:
        changed = apply_recipe(ROOT, recipe.read_text("utf-8"))
    except RecipeError as error:
        print(f"{recipe.relative_to(ROOT)} does not fit, so no file was changed: {error}".rstrip(), file=sys.stderr)
        return 1
    for path in changed:
        print(f"{path} changed")
    print("`git diff` shows the changes. Next, run: python -m tools.regenerate")
    return 0


if __name__ == "__main__":
    sys.exit(main())
