# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat wireshark build``: build the dissector in C as a plugin."""

from pathlib import Path
from typing import Annotated

from scapy_chitchat.cli.commands.wireshark.files import Force, built_plugin, one_line_errors, status_stream, write_ours
from scapy_chitchat.cli.declarations import Command, Option
from scapy_chitchat.wireshark import dissector
from scapy_chitchat.wireshark.install import PLUGIN_NAME, check_ours


def build(
    output: Annotated[Path, Option("-o, --output FILE", "Write the plugin to this file.", role="output")] = Path(
        PLUGIN_NAME
    ),
    source: Annotated[
        Path | None, Option("--source FILE", "Also write the C source to this file.", role="output")
    ] = None,
    force: Force = False,
) -> None:
    """Compile the C dissector for the installed Wireshark, and write the plugin to ``output``."""
    if not force:  # refuse before the source is written, and before the compiler runs
        with one_line_errors(output):
            check_ours(output)
    remarks = status_stream(output, source)
    if source:
        print(f"{source} {write_ours(source, dissector.c(), force)}", file=remarks)
    version, plugin = built_plugin()
    print(f"{output} {write_ours(output, plugin, force)}; for Wireshark {version}", file=remarks)


COMMAND = Command(
    build,
    more="""You need a C compiler, pkg-config, and the Wireshark, GLib and zstd headers (apt-get install gcc pkg-config
libwireshark-dev libglib2.0-dev libzstd-dev). The plugin only works with the minor version of Wireshark that it was
built for. To build and install it in one step, run 'scapy-chitchat wireshark install --compiled'.""",
    examples=(
        "scapy-chitchat wireshark build -o chitchat.so",
        "scapy-chitchat wireshark build --source packet-chitchat.c",
    ),
    bare=True,
)
