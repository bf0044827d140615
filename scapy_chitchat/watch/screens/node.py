# SPDX-License-Identifier: GPL-2.0-or-later
"""The screens about one node: its keys, its peers, and the messages that it exchanged with one of them."""

from rich.text import Text

from scapy_chitchat.analysis.formatting.nodes import key_count
from scapy_chitchat.cluster import NodeState
from scapy_chitchat.net.addresses import as_in_packets
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.util.text import counted, printable, without_middle
from scapy_chitchat.util.times import generation_text
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.screens.base import TableScreen
from scapy_chitchat.watch.screens.key_bar import Hint
from scapy_chitchat.watch.screens.node_description import describe, evidence
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.widgets.table import HEADER_HEIGHT


class NodeScreen(TableScreen):
    """A screen about one generation of a node."""

    def __init__(self, generation: ChitchatId) -> None:
        super().__init__()
        self.generation = generation
        self.address = as_in_packets(generation.gossip_advertise_addr)

    def show_node(self, cluster: ClusterView) -> NodeState | None:
        """Describe the node in the summary, and return its state. That is None if it isn't known at this time."""
        node = next((node for node in cluster.state.nodes if id_of(node) == self.generation), None)
        identity = Text.assemble(
            (printable(self.generation.node_id), "bold"),
            (f"  {printable(self.address)}  generation {generation_text(self.generation.generation_id)}", colors.DIM),
        )
        if node is None:
            condition = Text("not in the cluster at this time", colors.DIM)
        else:
            status = cluster.status_of(node)
            detail = f": {self.names.within(status.detail)}" if status.detail else ""
            condition = Text.assemble((status.reason, f"bold {colors.of_status(status)}"), detail)
        self.summary.show([identity, condition, *(self.more_about(node, cluster) if node else [])])
        return node

    def more_about(self, node: NodeState, cluster: ClusterView) -> list[Text]:
        """Return any further lines for the summary."""
        return []

    def period_covered(self) -> str:
        """Say how far back the recent messages go, since the older ones aren't kept."""
        snapshot = self.watch_app.snapshot
        if len(snapshot.recent) >= snapshot.messages:
            return "since the start"
        since = self.watch_app.clock.text(snapshot.recent[0].datagram.nanoseconds)
        return f"only the capture's last {counted(len(snapshot.recent), 'message')}, since {since}"


class OneNode(NodeScreen):
    """Describes a node, and shows its keys and how the key under the cursor spread to the other nodes."""

    TABLES = (rows.KEYS, rows.PROPAGATION)

    def more_about(self, node: NodeState, cluster: ClusterView) -> list[Text]:
        """Return the node's history and problems. They get a quarter of the screen, or half if there are no keys."""
        width, height = self.size
        max_lines = height // 4 if node.key_values else height // 2
        lines = describe(node, cluster, self.names, self.watch_app.clock, width)
        if len(lines) <= max_lines:
            extra = [] if node.key_values else evidence(node, cluster, self.names, width)
            return [*lines, *extra][:max_lines]
        return [*lines[: max(max_lines - 1, 0)], Text("Press p for more about its problems.", colors.DIM)]

    def show_contents(self, cluster: ClusterView) -> None:
        """Update both tables. The keys get up to half of the screen."""
        node = self.show_node(cluster)
        table = self.tables["keys"]
        if node is None:
            table.show([], "Keys")
        else:
            note = f"version {node.max_version:,}" + ("" if node.complete else ", some keys weren't captured")
            if not all(value.certain for value in node.key_values.values()):
                note += ', "?" may be out of date'
            keys = rows.keys(node, self.watch_app.clock, max_key_length=self.size.width * 2 // 5)
            table.show(keys, f"Keys ({key_count(node)})", note)
        table.styles.height = max(min(HEADER_HEIGHT + len(table.rows), self.body_height // 2), HEADER_HEIGHT + 1)
        self._show_propagation(cluster)

    def _show_propagation(self, cluster: ClusterView) -> None:
        app, table = self.watch_app, self.tables["propagation"]
        selected = self.tables["keys"].current
        if selected is None:
            table.show([], "Propagation", when_empty="No key is selected.")
            return
        (key,) = selected.key
        subject = (cluster.state.cluster_id, self.generation, key)
        versions = [step for step in app.snapshot.steps or () if (step.cluster_id, step.subject, step.key) == subject]
        title = f"Propagation of {without_middle(printable(key), self.size.width * 3 // 4)}"
        when_empty = ""
        if app.snapshot.steps is None:  # they are only collected while this screen is open
            when_empty = "Press Space to resume and load this table." if app.is_frozen else "Loading…"
        table.show(rows.propagation(versions, app.clock, self.names), title, when_empty=when_empty)

    def hints(self) -> list[Hint]:
        """Return the hints for the other table and for the peers."""
        other_table = "propagation" if self.active is self.tables["keys"] else "keys"
        return [*super().hints(), Hint("tab", other_table, priority=1), Hint("l", "peers")]

    def on_row_view_moved(self) -> None:
        """Show how the key under the cursor spread."""
        self.refresh_rows()

    def action_peers(self) -> None:
        """Show the node's peers."""
        self.app.push_screen(PeerScreen(self.generation))


class PeerScreen(NodeScreen):
    """Lists the nodes that recently exchanged messages with one node."""

    TABLES = (rows.PEERS,)

    def show_contents(self, cluster: ClusterView) -> None:
        """Update the totals for each peer."""
        self.show_node(cluster)
        peers = rows.peers(self.watch_app.snapshot.recent, self.address, self.watch_app.clock, self.names)
        self.active.show(peers, f"Peers ({len(peers):,})", self.period_covered())

    def hints(self) -> list[Hint]:
        """Return the hints for going back and for opening a peer."""
        return [*super().hints(), Hint("enter", "messages")]

    def action_open(self) -> None:
        """Show the messages between the node and the peer under the cursor."""
        if self.active.current:
            (peer,) = self.active.current.key
            self.app.push_screen(PeerMessages(self.generation, str(peer)))

    def action_peers(self) -> None:
        """Do nothing, since they are on the screen already."""


class PeerMessages(NodeScreen):
    """Shows the messages between a node and the address ``peer``, as arrows to the right and to the left."""

    TABLES = (rows.MESSAGES,)

    def __init__(self, generation: ChitchatId, peer: str) -> None:
        super().__init__(generation)
        self.peer = peer

    def show_contents(self, cluster: ClusterView) -> None:
        """Update the list of messages."""
        left = _endpoint(self.names.of(self.generation.node_id), self.address)
        self.summary.show([Text.assemble(left, " ◀─▶ ", _endpoint(self.names.at(self.peer), self.peer))])
        messages = rows.messages(self.watch_app.snapshot.recent, self.address, self.peer, self.watch_app.clock)
        self.active.show(messages, f"Messages ({len(messages):,})", self.period_covered())

    def action_peers(self) -> None:
        """Go back to the peers."""
        self.app.pop_screen()


def _endpoint(name: str, address: str) -> Text:
    """Return a node's name and address. If the node is unknown, its name is the address."""
    return Text.assemble((name, "bold"), ("" if name == address else f" {printable(address)}", colors.DIM))
