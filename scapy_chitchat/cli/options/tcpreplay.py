# SPDX-License-Identifier: GPL-2.0-or-later
"""The flags that ``replay`` borrows from tcpreplay."""

from dataclasses import dataclass
from typing import Annotated, ClassVar

from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.cli.declarations import Option
from scapy_chitchat.replay.pace import SLOWEST, BitRate, Pace


@dataclass(frozen=True)
class TcpreplayOptions:
    """Even the aliases are separate options, so that they have their own help panel and errors can name them."""

    PANEL: ClassVar[str] = "As in tcpreplay"
    topspeed: Annotated[bool, Option("-t, --topspeed", "The same as --asap --no-window.")] = False
    pps: Annotated[float | None, Option("-p, --pps N", "The same as --rate.", min=SLOWEST)] = None
    mbps: Annotated[float | None, Option("-M, --mbps N", "Send N megabits per second.", min=SLOWEST)] = None
    multiplier: Annotated[float | None, Option("-x, --multiplier N", "The same as --speed.", min=SLOWEST)] = None
    limit: Annotated[int | None, Option("-L, --limit N", "Stop after N messages.", min=1)] = None
    preload: Annotated[bool, Option("-K, --preload-pcap", "Has no effect, because caching is automatic.")] = False
    quiet: Annotated[bool, Option("-q, --quiet", "Don't show the progress line.")] = False

    def override(self, pace: Pace) -> Pace:
        """Return the pace that these flags ask for, or ``pace`` if they don't. Raises WrongUsage for a conflict."""
        flags = {
            "-t/--topspeed": self.topspeed,
            "-p/--pps": self.pps,
            "-M/--mbps": self.mbps,
            "-x/--multiplier": self.multiplier,
        }
        if not any(flags.values()):
            return pace
        flags |= {"--speed": pace.speed != 1.0, "--rate": pace.rate, "--asap": pace.asap}
        if not self.multiplier:  # the others ignore the capture's timing
            flags["--max-gap"] = pace.max_gap is not None
        chosen, *conflicts = (name for name, value in flags.items() if value)
        if conflicts:
            raise WrongUsage(f"{chosen} cannot be used with {conflicts[0]}: choose one of them")
        if self.mbps:
            return BitRate(rate=self.mbps * 10**6)
        return Pace(speed=self.multiplier or 1.0, rate=self.pps, asap=self.topspeed, max_gap=pace.max_gap)
