# SPDX-License-Identifier: GPL-2.0-or-later
"""Applies a recipe, which is one of the example changes from docs/extending.md, to this checkout.

    python -m tools.recipe NAME

The recipes are in tests/recipe. They look like diffs, but have no line numbers, so they keep working when nearby code
changes. "--- PATH" selects a file, and "@@ COMMENT" starts a hunk, whose old lines must occur exactly once in the file.
Several recipes may need the same hunk, such as the one that adds V2. Its comment starts with "shared", and it is
skipped if the file already has its new lines. Any text before the first file tells the maintainer what else to do.

The recipe's name is added to tests/recipe/applied.txt, which turns off its tests so that you're free to adapt the code.
"""

import argparse
import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[1]
RECIPES = ROOT / "tests" / "recipe"
APPLIED = RECIPES / "applied.txt"

type Files = dict[str, str]
"""The text of each file, by its path in the project."""


class RecipeError(Exception):
    """A recipe can't be applied, because the files don't contain what it expects."""


def hunks(recipe: str) -> Iterator[tuple[str, str, str, bool]]:
    """Parse a recipe, and yield each hunk's file path, old text and new text, and whether it is shared."""
    for section in re.split(r"^--- ", recipe, flags=re.MULTILINE)[1:]:
        path, *changes = re.split(r"^@@", section, flags=re.MULTILINE)
        for change in changes:
            comment, *lines = change.splitlines(keepends=True)
            before = "".join(line[1:] for line in lines if not line.startswith("+"))
            after = "".join(line[1:] for line in lines if not line.startswith("-"))
            yield path.strip(), before, after, comment.startswith(" shared")


def read_files(folder: Path, recipe: str) -> Files:
    """Read the files that a recipe changes from the project in ``folder``."""
    files = {}
    for path, *_ in hunks(recipe):
        if not (folder / path).is_file():
            raise RecipeError(f"{path} does not exist")
        files[path] = (folder / path).read_text("utf-8")
    return files


def is_applied(files: Files, recipe: str) -> bool:
    """Return whether the files have every line that a recipe adds, whatever else has been added since."""
    additions = [(files[path], _added_lines(before, after)) for path, before, after, _ in hunks(recipe)]
    return any(lines for _, lines in additions) and all(lines <= set(text.splitlines()) for text, lines in additions)


def _added_lines(before: str, after: str) -> set[str]:
    return set(after.splitlines()) - set(before.splitlines())


def patched(files: Files, recipe: str) -> Files:
    """Return a copy of the files with a recipe applied. Raises RecipeError if any hunk doesn't match."""
    if is_applied(files, recipe):
        raise RecipeError("the project already has these changes")
    files = dict(files)
    for path, before, after, is_shared in hunks(recipe):
        if is_shared and _added_lines(before, after) <= set(files[path].splitlines()):
            continue
        # If a hunk only removes lines, its new text can be present before it has been applied.
        if after in files[path] and after not in before:
            raise RecipeError(f"{path} already has these lines:\n{after}")
        count = files[path].count(before)
        if count != 1:
            raise RecipeError(f"{path} must have these lines once, but has them {count} times:\n{before}")
        files[path] = files[path].replace(before, after)
    return files


def apply_recipe(folder: Path, recipe: str) -> list[str]:
    """Apply a recipe's text to the project in ``folder``, and return the paths of the changed files.

    If any hunk doesn't match, this raises RecipeError without changing any files.
    """
    originals = read_files(folder, recipe)
    changed = {path: text for path, text in patched(originals, recipe).items() if text != originals[path]}
    for path, text in changed.items():
        (folder / path).write_text(text, "utf-8", newline="\n")
    return list(changed)


def applied_names() -> list[str]:
    """Return the names of the recipes that have been applied to this checkout, and may have been adapted since."""
    return [line for line in APPLIED.read_text("utf-8").splitlines() if line and not line.startswith("#")]


def main() -> int:
    names = sorted(file.stem for file in RECIPES.glob("*.diff"))
    parser = argparse.ArgumentParser(
        prog="python -m tools.recipe", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("name", metavar="NAME", choices=names, help=f"one of {', '.join(names)}")
    recipe = RECIPES / f"{parser.parse_args().name}.diff"
    text = recipe.read_text("utf-8")
    try:
        changed = apply_recipe(ROOT, text)
    except RecipeError as error:
        print(f"Can't apply {recipe.relative_to(ROOT)}, so no files were changed: {error}".rstrip(), file=sys.stderr)
        return 1
    for path in changed:
        print(f"{path} changed")
    with APPLIED.open("a", encoding="utf-8", newline="\n") as file:
        print(recipe.stem, file=file)
    print(f"Added {recipe.stem} to {APPLIED.relative_to(ROOT)}, so the tests of this recipe will be skipped.")
    print("`git diff` shows the changes. Next, run: python -m tools.regenerate")
    further_steps, _, _ = text.partition("--- ")
    print(further_steps, end="")
    return 0


if __name__ == "__main__":
    sys.exit(main())
