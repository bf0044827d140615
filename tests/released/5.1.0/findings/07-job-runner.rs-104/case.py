# The node panics at src/bin/job-runner.rs:104
# panicked: called `Option::unwrap()` on a `None` value
# cause: a member joins without the key "role"

import itertools
import time

from scapy_chitchat import *

HEARTBEATS = itertools.count(2)


def heartbeats(members, times, pause=0.0):
    """Yield messages that increase the members' heartbeats, each followed by a pause."""
    for heartbeat in itertools.islice(HEARTBEATS, times):
        digest = [NodeDigest(**member, heartbeat=heartbeat, max_version=2**64 - 1) for member in members]
        yield Chitchat() / ChitchatSynAck(digest=digest)
        yield pause


MEMBERS_1 = [
    dict(node_id='runner-4', generation_id=2, ip='127.67.0.5', port=9),
]

# A number is a pause in seconds.
CASE = [
    Chitchat(magic=45139, version=0)/ChitchatSynAck(digest=[
            NodeDigest(node_id='runner-4', generation_id=2, ip='127.67.0.5', port=9, heartbeat=1, last_gc_version=0, max_version=7)], delta=[
            NodeOp(node_id='runner-4', generation_id=2, ip='127.67.0.5', port=9, last_gc_version=0, from_version_excluded=0),
            KeyValueOp(key='api_addr', value='127.67.0.5:8080', version=1, status=0),
            KeyValueOp(key='slots', value='8', version=2, status=0),
            KeyValueOp(key='queues', value='mail,video', version=3, status=0),
            KeyValueOp(key='load', value='{"running":2,"queued":5}', version=4, status=0),
            KeyValueOp(key='build', value='9f3c2ab71d04', version=5, status=0),
            KeyValueOp(key='lease:17', value='mail', version=6, status=0),
            KeyValueOp(key='zone', value='eu-1', version=7, status=0)]),
    *heartbeats(MEMBERS_1, 2),  # they become live
    *heartbeats(MEMBERS_1, 14, pause=0.1),  # they stay live
]

if __name__ == "__main__":
    for item in [item if isinstance(item, float) else bytes(item) for item in CASE]:
        if isinstance(item, float):
            time.sleep(item)
        else:
            print(item.hex(), flush=True)
