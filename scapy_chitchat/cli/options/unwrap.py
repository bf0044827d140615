# SPDX-License-Identifier: GPL-2.0-or-later
"""``--unwrap MODULE:FUNCTION``: call the user's own function to extract the message from each datagram."""

import os
import sys
from importlib import import_module

from scapy_chitchat.capture import CaptureError
from scapy_chitchat.cli.common import CommandFailed


class UnwrapFailed(CommandFailed, CaptureError):
    """The ``--unwrap`` function couldn't be imported, raised an exception, or returned the wrong type."""


class Unwrapper:
    """Takes the message out of each datagram with the user's function that ``--unwrap`` names."""

    def __init__(self, name: str) -> None:
        """Import the function ``MODULE:FUNCTION``. Raises UnwrapFailed if that fails."""
        self._name = name
        module, _, function = name.partition(":")
        if os.getcwd() not in sys.path:
            sys.path.append(os.getcwd())  # at the end, so that a local file can't shadow a library
        try:
            self._function = getattr(import_module(module), function)
        except ImportError as error:
            raise self._failure(f"{error}; the module must be installed or in the current folder") from None
        except AttributeError as error:
            raise self._failure(str(error)) from None
        except Exception as error:
            raise self._failure(f"the module cannot be imported: {error!r}") from None

    def _failure(self, reason: str) -> UnwrapFailed:
        return UnwrapFailed(f"--unwrap {self._name}: {reason}")

    def __call__(self, data: bytes) -> bytes | None:
        """Return the message that the function of ``--unwrap`` finds in a datagram's ``data``, or None."""
        try:
            message = self._function(data)
        except Exception as error:
            advice = "it must return None for datagrams that it cannot unwrap"
            raise self._failure(f"the function raised {error!r}; {advice}") from None
        if message is None or isinstance(message, bytes):
            return message
        raise self._failure(f"the function returned {type(message).__name__}; it must return bytes or None")

    def __reduce__(self) -> tuple[type[Unwrapper], tuple[str]]:
        return Unwrapper, (self._name,)  # a worker process imports the function for itself

    def __repr__(self) -> str:
        return f"Unwrapper({self._name!r})"
