# SPDX-License-Identifier: GPL-2.0-or-later
"""Takes replayed messages to their destination: to_node.py, to_file.py or to_interface.py.

Read to_node.py first. A channel sends whatever it is given. markers.py finds out when a node has dealt with a message.
"""
