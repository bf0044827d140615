# SPDX-License-Identifier: GPL-2.0-or-later
"""Controls the node under test: starts it, sends it cases, and notices when it stops working.

The node is a black box. All we can see is its process, its log, and its answers to *probes*. A probe is a Syn with an
empty digest, which a healthy node answers with everything it knows. A typical session goes like this::

    target = Target("127.0.0.1:7280", "my-node --listen {listen}")
    target.start()      # run the command, probe until it answers, learn its cluster ID and identity
    target.send(case)
    target.failure()    # probe again: None, or a Failure such as a panic at src/main.rs:27

Read target.py first: it lists the parts of a Target. They use port.py to check who is listening, view.py to read the
answer to a probe, and readiness.py to tell when an application has finished starting.
"""
