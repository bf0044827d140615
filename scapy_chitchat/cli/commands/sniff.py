# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat sniff -i IFACE``: print the messages on an interface, or serve metrics about them."""

from __future__ import annotations

import sys
from contextlib import nullcontext
from typing import Annotated

from scapy_chitchat.analysis.message_filters import Selection
from scapy_chitchat.capture import CaptureError
from scapy_chitchat.cli.common import BAD_INPUT, complain
from scapy_chitchat.cli.declarations import Argument, Command
from scapy_chitchat.cli.options.live import LiveOptions
from scapy_chitchat.cli.options.metrics import Metrics
from scapy_chitchat.cli.options.probe import ProbeOptions
from scapy_chitchat.cli.options.shared import Count, MessageOptions, saves_file
from scapy_chitchat.cli.printing.message_output import Output
from scapy_chitchat.cli.reading.live_input import closing_lines, nothing_seen
from scapy_chitchat.util.closed_output import on_closed_output
from scapy_chitchat.util.reader_watch import watching_reader

Expression = Annotated[
    list[str],
    Argument("EXPRESSION", "Not supported. If you give a tcpdump filter, sniff prints the options to use instead."),
]


def sniff(
    live: LiveOptions,
    options: MessageOptions,
    metrics: Metrics,
    count: Count = 0,
    expression: Expression = [],  # noqa: B006
    probing: ProbeOptions = ProbeOptions(),
) -> int:
    """Print the messages on interfaces, or serve metrics, until Ctrl-C or a limit. Return the exit code."""
    if live.lists_interfaces():
        return 0
    live.check_arguments(expression, takes_files=False)
    output = Output(options, quiet=bool(metrics.metrics))
    probe = probing.start(complain, is_possible=bool(metrics.metrics), needs="--metrics")
    poll = probe.poll if probe else None
    exporter = metrics.exporter(output.counters, poll) if metrics.metrics else None
    is_saved = saves_file(live.write)
    has_lost_reader = False

    def output_closed() -> None:
        nonlocal has_lost_reader
        if not (is_saved or source.failure):
            sys.exit(0)
        if is_saved and not (live.seconds or count):  # with a limit, the file gets all that was asked for
            has_lost_reader = True
            source.stop()

    with (
        live.open(options) as source,
        on_closed_output(output_closed),
        nullcontext() if exporter else watching_reader(output_closed),  # an exporter's reader is Prometheus
    ):

        def tick(now: int) -> None:
            sys.stdout.flush()
            if exporter:
                exporter.answer(source.dropped, now)

        if exporter:
            exporter.start()
        complain(source.listening() + (f", metrics at {exporter.url}" if exporter else ""))
        messages = source.messages(source.frames(tick), options.reading_settings(), output.counters)
        shown = output.show(messages, Selection(options.criteria()), exporter.take if exporter else None)
        try:
            for number, _ in enumerate(shown, start=1):
                if number == count:
                    break
        except CaptureError as error:  # of --unwrap
            source.reading_failed(error)
        sys.stdout.flush()
    if has_lost_reader:
        complain(f"standard output was closed, so the capture in {live.write} ends here")
    output.print_tables(source.dropped())
    if not (output.totals.messages or source.failure or source.unread):
        complain(nothing_seen(source))
    for line in closing_lines(source):
        complain(line)
    output.print_notes()
    return BAD_INPUT if source.failure else 0


COMMAND = Command(
    sniff,
    more="""
Captures on the UDP ports 7280, 7282 and 10000 until Ctrl-C. Use --port for another port, --any-port for all, and
--tunnels to decapsulate tunnels, which takes more CPU time on a busy host.

With --metrics it serves metrics for Prometheus instead of printing messages. Filters only select what is printed: the
metrics count all gossip, and -w saves all of it.

It needs root or CAP_NET_RAW, or a dumpcap or tcpdump that may capture. Root drops its privileges and continues as the
user who called sudo, or as nobody. That user also owns the file of -w, unless only root can write there.

Losses are reported while it runs. SIGUSR1 prints the counts, and SIGUSR2 flushes the file.
""",
    bare=True,
    examples=(
        "sudo scapy-chitchat sniff -i eth0",
        "sudo scapy-chitchat sniff -i eth0 --tunnels --from indexer-0",
        "sudo scapy-chitchat sniff -i any --dedup --json --node indexer-0",
        "sudo scapy-chitchat sniff -i lo --port 7281 -w gossip.pcapng --seconds 60",
        "sudo scapy-chitchat sniff -i eth0 -i eth1 --stats -w gossip.pcapng -C 100 -W 24",
        "sudo scapy-chitchat sniff -i eth0 -w - | wireshark -k -i -",
        "sudo scapy-chitchat sniff -i eth0 --metrics 9117 --probe 127.0.0.1:7280",
    ),
)
