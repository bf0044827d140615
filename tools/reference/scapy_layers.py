# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates docs/reference/scapy.md: a table of the layers and their fields, followed by scapy_topics.md."""

import inspect
from collections.abc import Iterator
from pathlib import Path

from scapy.packet import Packet

from tools.reference.markdown import code, paragraph, table
from tools.reference.public_names import SHOWN, Name
from tools.reference.python_attributes import computed_fields
from tools.reference.python_signatures import format_default
from tools.reference.python_text import anchor, page_of


def page() -> Iterator[str]:
    yield "# Scapy reference"
    yield paragraph(
        """This page lists the layers and their fields, and then covers invalid messages, fuzzing and
        [common problems](#troubleshooting). For an introduction, see [Scapy and Python](../scapy.md)."""
    )
    yield "## Layers and fields"
    yield paragraph(
        """A message is a `Chitchat` header followed by a body, as in `Chitchat() / ChitchatSyn(cluster_id="demo")`. A
        body's `digest` is a list of `NodeDigest` layers, and its `delta` is a list of the layers whose names end in
        `Op`. Follow a layer's link to see what its fields mean."""
    )
    # All the layers are exported at the top level. Importing the other names would require optional libraries.
    top_level = [name for name in SHOWN if name.module == "scapy_chitchat"]
    layers = [name for name in top_level if inspect.isclass(name.thing) and issubclass(name.thing, Packet)]
    yield table(("Layer", "Purpose", "Fields and their defaults", "Filled in for you"), map(_row, layers))
    yield Path(__file__).with_name("scapy_topics.md").read_text("utf-8").strip()


def _row(name: Name) -> tuple[str, str, str, str]:
    layer = name.thing
    link = f"[{code(name.name)}]({page_of(name)}#{anchor(name.name)})"
    summary = layer.__doc__.splitlines()[0]
    first_sentence = summary.split(". ")[0].removesuffix(".")
    computed = computed_fields(layer)
    other_fields = [field for field in layer.fields_desc if field.name not in computed]
    defaults = [f"{field.name}={format_default(field.default)}" for field in other_fields]
    return link, first_sentence, code(*defaults), code(*computed)
