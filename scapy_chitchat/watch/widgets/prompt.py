# SPDX-License-Identifier: GPL-2.0-or-later
"""The line in which the user types a search, a filter, a time or a file name."""

from collections.abc import Callable
from typing import NamedTuple

from textual.app import ComposeResult
from textual.containers import Horizontal
from textual.widget import Widget
from textual.widgets import Input, Static

from scapy_chitchat.watch.style import colors


class Question(NamedTuple):
    """What the prompt asks for, and what to do with the answer."""

    label: str
    example: str
    on_answer: Callable[[str], object]
    on_edit: Callable[[str], object] = lambda text: None
    """Called after each keystroke, to show the result right away."""
    on_cancel: Callable[[], object] = lambda: None


class Prompt(Horizontal):
    """A label and an input field, which are hidden while there is no question."""

    DEFAULT_CSS = f"""
    Prompt {{ height: 1; display: none; }}
    Prompt > Static {{ width: auto; color: {colors.ACCENT}; text-style: bold; padding-right: 1; }}
    Prompt > Input {{ width: 1fr; }}
    """

    def __init__(self) -> None:
        super().__init__()
        self.question: Question | None = None
        self._label = Static(markup=False)
        self._input = Input(compact=True)
        self._then_focus: Widget | None = None

    def compose(self) -> ComposeResult:
        """Yield the label and the input field."""
        yield self._label
        yield self._input

    def ask(self, question: Question, then_focus: Widget) -> None:
        """Show the prompt. When it closes, the focus goes to ``then_focus``."""
        self.question, self._then_focus = question, then_focus
        self._label.update(f"{question.label}:")
        self._input.placeholder = question.example
        with self._input.prevent(Input.Changed):
            self._input.value = ""
        self.display = True
        self.screen.set_focus(self._input)  # unlike focus(), this takes effect before the next key arrives

    def cancel(self) -> None:
        """Close the prompt without an answer."""
        if question := self._close():
            question.on_cancel()

    def _close(self) -> Question | None:
        question, self.question = self.question, None
        if self.screen.focused is self._input:
            self.screen.set_focus(self._then_focus)
        self.display = False
        return question

    def on_input_changed(self, event: Input.Changed) -> None:
        """Pass on the text so far."""
        if self.question:
            self.question.on_edit(event.value)

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Close the prompt, and pass on the answer."""
        if question := self._close():
            question.on_answer(event.value)

    def on_descendant_blur(self) -> None:
        """Give up if Tab or a click has moved the focus to another widget."""
        if self.screen.focused not in (self._input, None):
            self.cancel()
