# SPDX-License-Identifier: GPL-2.0-or-later
"""A copy of the project with a recipe applied, and a Python process in which to use it.

Starting Python and importing the package takes longer than most checks, so each copy has a single process. It runs this
module, and calls whatever functions the tests send it.
"""

import os
import pickle
import subprocess
import sys
import traceback

import pytest

from scapy_chitchat.wire.protocol import ProtocolVersion
from scapy_chitchat.wireshark.c import plugin
from tests.support import ROOT
from tests.support.commands import output_of
from tests.support.project_copies import copy_environment, copy_project, run_python_in_copy
from tests.support.releases import V2_EXISTS
from tools.recipe import RECIPES, applied_names, apply_recipe, is_applied, read_files

ALWAYS_COPIED = ("scapy_chitchat", "tests", "tools", "pcaps", "docs", "pyproject.toml", "README.md")


def recipe_text(name):
    """Return the text of a recipe, or for "field" the test data that is written like one.

    This skips the test if the recipe is listed in applied.txt or is outdated. The code may no longer resemble it.
    """
    if name in applied_names():
        pytest.skip(f"{name}.diff has already been applied to this checkout")
    file_name = "field_in_every_version.txt" if name == "field" else f"{name}.diff"
    text = (RECIPES / file_name).read_text("utf-8")
    if is_outdated(text):
        pytest.skip(V2_EXISTS)
    return text


def is_outdated(recipe):
    """Return whether a recipe changes the wire format, and a real V2 may since have taken its lines and numbers."""
    return max(ProtocolVersion) > ProtocolVersion.V1 and "--- scapy_chitchat/wire/layers.py" in recipe


def is_in_checkout(recipe):
    """Return whether a maintainer has already applied a recipe's text to this checkout."""
    return is_applied(read_files(ROOT, recipe), recipe)


def skip_if_applied(name):
    """Skip a test that needs the project as it was before a recipe."""
    if is_in_checkout(recipe_text(name)):
        pytest.skip(f"{name}.diff has already been applied to this checkout")


class PatchedProject:
    """Use this as a context manager, which stops the process at the end."""

    def __init__(self, folder, recipe, *, also_copy=()):
        self.folder = copy_project(folder, *ALWAYS_COPIED, *also_copy)
        if not is_in_checkout(recipe):
            apply_recipe(self.folder, recipe)
        self._process = None

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        if self._process:
            with self._process:
                self._process.kill()

    def python(self, *arguments, exit_codes=(0,)):
        """Run a separate Python process in the copy, and return its standard output."""
        return run_python_in_copy(self.folder, *arguments, exit_codes=exit_codes)

    def output_of(self, *arguments):
        """Run a ``scapy-chitchat`` command that must succeed, and return what it prints."""
        return self.call(output_of, *arguments)

    def call(self, function, *arguments, **keywords):
        """Call the copy's version of a module-level function. The arguments and the result must be picklable."""
        if self._process is None:
            self._process = subprocess.Popen(
                [sys.executable, "-m", __name__],
                cwd=self.folder,
                env=copy_environment(self.folder),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
            )
        pickle.dump((function, arguments, keywords), self._process.stdin)
        self._process.stdin.flush()
        result, error = pickle.load(self._process.stdout)
        if error:
            pytest.fail(f"{function.__name__}{arguments!r:.200} failed in {self.folder}:\n{error}")
        return result


def serve():
    plugin.FLAGS += ("-O0",)  # each copy compiles its own C plugin, and this takes a third of the time
    replies = os.fdopen(os.dup(sys.stdout.fileno()), "wb")
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # so that stray output can't corrupt the replies
    while sys.stdin.buffer.peek():
        function, arguments, keywords = pickle.load(sys.stdin.buffer)
        try:
            reply = pickle.dumps((function(*arguments, **keywords), None))
        except Exception:
            reply = pickle.dumps((None, traceback.format_exc()))
        replies.write(reply)
        replies.flush()


if __name__ == "__main__":
    serve()
