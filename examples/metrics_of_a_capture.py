# SPDX-License-Identifier: GPL-2.0-or-later
"""Print the metrics that ``sniff --metrics`` would have reported at the end of a capture.

python examples/metrics_of_a_capture.py pcaps/story.pcap.gz
"""

import sys

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.metrics.families import families, written
from scapy_chitchat.metrics.tally import Tally
from scapy_chitchat.sightings import sent_messages

capture = sys.argv[1] if len(sys.argv) > 1 else "pcaps/story.pcap.gz"
tally, counters = Tally(), Counters()
for message in sent_messages(read_messages(capture, counters=counters)):
    tally.take(message)
_, text = written(families(tally, counters, dropped=0, now=tally.last, per_node=True))
print(text.decode(), end="")
