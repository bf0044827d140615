# SPDX-License-Identifier: GPL-2.0-or-later
"""Opens a page in Chromium without network access, and records its errors and the requests that it tries to make."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import Literal

lazy from playwright.sync_api import (
    Browser,
    ConsoleMessage,
    Dialog,
    Page,
    Request,
    Route,
    sync_playwright,  # only installed with the dev extra
)

from tests.support.programs import program_skip_reason

_TIMEOUT_MS = 120_000
"""This is generous, because drawing the charts is slow on a busy machine."""


def chromium_path() -> str | None:
    """Return the path of Chromium, or None if it isn't installed."""
    return shutil.which("chromium")


def browser_skip_reason() -> str:
    """Return why the browser can't be used here, or an empty string if it can."""
    if find_spec("playwright") is None:
        return "playwright, from the dev extra, is not installed"
    return program_skip_reason("chromium")


@contextmanager
def chromium() -> Iterator[Browser]:
    """Start the browser. Its sandbox doesn't work as root, so it is turned off. We only open our own pages."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium_path(), args=["--no-sandbox"])
        try:
            yield browser
        finally:
            browser.close()


class OpenPage:
    """A browser tab, with everything that has gone wrong in it."""

    def __init__(self, page: Page) -> None:
        self.page = page
        self.errors: list[str] = []
        """Errors and warnings in the console, uncaught exceptions, and dialogs such as ``alert()``."""
        self.requests: list[str] = []
        """The URLs that the page requested, apart from its own file. They are all blocked."""
        page.set_default_timeout(_TIMEOUT_MS)
        page.on("console", self._console)
        page.on("pageerror", lambda error: self.errors.append(str(error)))
        page.on("dialog", self._dialog)
        page.route("**/*", self._route)

    def _console(self, message: ConsoleMessage) -> None:
        if message.type in ("error", "warning"):
            self.errors.append(message.text)

    def _dialog(self, dialog: Dialog) -> None:
        self.errors.append(f"dialog: {dialog.message}")
        dialog.dismiss()

    def _route(self, route: Route, request: Request) -> None:
        if request.is_navigation_request() and request.url.startswith("file:"):
            route.continue_()
            return
        self.requests.append(request.url)
        route.abort()

    def go(self, path: Path) -> None:
        """Open a report, and wait until its charts have been drawn."""
        self.page.goto(path.as_uri())
        self.page.wait_for_function("document.documentElement.dataset.drawn === 'yes'")


@contextmanager
def open_page(
    browser: Browser, path: Path, width: int = 1280, scheme: Literal["light", "dark"] = "light", *, touch: bool = False
) -> Iterator[OpenPage]:
    """Open a report in a window that is ``width`` pixels wide, with a light or dark colour scheme."""
    context = browser.new_context(
        viewport={"width": width, "height": 900}, color_scheme=scheme, has_touch=touch, is_mobile=touch
    )
    try:
        tab = OpenPage(context.new_page())
        tab.go(path)
        yield tab
    finally:
        context.close()
