# Alerts for the metrics of `scapy-chitchat sniff --metrics`. Prometheus 2.42 or later reads them as rule_files.
#
# If the scrape target has a label `cluster` of its own, Prometheus renames the exporter's to `exported_cluster`.
# keep_firing_for bridges a restart of the exporter, which needs up to two minutes to see a problem again.
groups:
  - name: chitchat-problems
    # What `scapy-chitchat diagnose` finds, too. A split explains most other problems, so they wait until it is over.
    rules:
      - alert: ChitchatSplit
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="split"}) > 0
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The network splits {{ or $labels.exported_cluster $labels.cluster }} into groups of nodes that do not hear each other. Do not restart nodes: look for the firewall, route or link between the groups. scapy-chitchat diagnose names the nodes of each group."
      - alert: ChitchatMembersLost
        # Only a warning: a large scale-down looks the same.
        expr: >-
          max by (cluster, exported_cluster) (chitchat_members{state="alive"})
          < 0.7 * max by (cluster, exported_cluster) (max_over_time(chitchat_members{state="alive"}[1h]))
          unless on (cluster, exported_cluster) max by (cluster, exported_cluster) (chitchat_problems{kind="split"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Only {{ $value }} nodes of {{ or $labels.exported_cluster $labels.cluster }} are alive, less than 70 % of those within the last hour. If you did not remove them, look for what they have in common: a host, a zone, an update."
      - alert: ChitchatMemberDead
        expr: >-
          max by (cluster, exported_cluster) (chitchat_problems{kind=~"dead|unreachable"}) > 0
          unless on (cluster, exported_cluster) max by (cluster, exported_cluster) (chitchat_problems{kind="split"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "At least one node of {{ or $labels.exported_cluster $labels.cluster }} is dead to its peers: it has crashed, is cut off, was scaled down, or is being ignored because it restarted with the same generation ID. scapy-chitchat diagnose names it: restart it if it has stopped, and check its network and its generation ID if it is running. If you removed it, silence this alert until the others forget the node."
      - alert: ChitchatMemberStaysDead
        # What may be the scale-down of a StatefulSet has the severity "warning". A restarted pod is back within 5 minutes.
        expr: >-
          max by (cluster, exported_cluster) (chitchat_problems{kind=~"dead|unreachable",severity="problem"}) > 0
          unless on (cluster, exported_cluster) max by (cluster, exported_cluster) (chitchat_problems{kind="split"}) > 0
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: critical
        annotations:
          summary: "At least one node of {{ or $labels.exported_cluster $labels.cluster }} has been dead to its peers for 5 minutes, and it does not look like a scale-down. Without a metastore, no node is ready. scapy-chitchat diagnose names the node: check its process, its host and its network. If it is running but ignored, restart it with a higher generation ID."
      - alert: ChitchatNotReady
        expr: >-
          max by (cluster, exported_cluster) (chitchat_problems{kind="not-ready"}) > 0
          unless on (cluster, exported_cluster) max by (cluster, exported_cluster) (chitchat_problems{kind="split"}) > 0
        for: 2m
        keep_firing_for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Nodes of {{ or $labels.exported_cluster $labels.cluster }} gossip, but stay NOT_READY, so they get no requests. scapy-chitchat diagnose names them: check the metastore and its database, then their logs."
      - alert: ChitchatFlapping
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="paused"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ or $labels.exported_cluster $labels.cluster }} stops and goes on again and again, so the others consider it dead each time. scapy-chitchat diagnose names it: check its CPU limits and its memory."
      - alert: ChitchatRestarting
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind=~"restarted|removed"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ or $labels.exported_cluster $labels.cluster }} restarts again and again. scapy-chitchat diagnose names it: read the log of its last run."
      - alert: ChitchatSameName
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="same-name"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "Two running nodes of {{ or $labels.exported_cluster $labels.cluster }} have the same node_id, so the others mix up their states. scapy-chitchat diagnose names both: give one of them another node_id, and restart it."
      - alert: ChitchatStuck
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="stuck"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "A node of {{ or $labels.exported_cluster $labels.cluster }} has a key-value that is too large for a datagram, so the others get no further changes of this node. scapy-chitchat diagnose names the node: make the value smaller or delete it."
      - alert: ChitchatDigestNearLimit
        # Beyond the limit nodes send no digests, so the largest one of the last hour counts.
        expr: >-
          max by (cluster, exported_cluster) (max_over_time(chitchat_digest_bytes[1h]))
          > 0.9 * scalar(max(chitchat_digest_limit_bytes))
        labels:
          severity: critical
        annotations:
          summary: "A digest of {{ or $labels.exported_cluster $labels.cluster }} takes {{ $value }} bytes. If it grows beyond 65,403 bytes, nodes panic, and do not gossip until they are restarted. Each restart adds an entry, so restart only a few nodes at a time; shorten the node_ids, or set all nodes to protocol V1 if they can read it (chitchat 0.12; docs/protocol.md names Quickwit's versions)."
      - alert: ChitchatBadAddress
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="bad-address"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ or $labels.exported_cluster $labels.cluster }} advertises an address at which the others cannot reach it. scapy-chitchat diagnose names the node and the address: correct its advertise address, and restart it."
      - alert: ChitchatBadCluster
        expr: max by (cluster, exported_cluster) (max_over_time(chitchat_problems{kind="other-cluster"}[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ or $labels.exported_cluster $labels.cluster }} asks nodes of another cluster, and they refuse it. scapy-chitchat diagnose names it: correct its cluster_id or its seeds."
      - alert: ChitchatSlow
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="slow"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A node or a link of {{ or $labels.exported_cluster $labels.cluster }} answers slowly, always or again and again. scapy-chitchat diagnose names it: check the CPU of the node and the network to it."
      - alert: ChitchatNotRead
        # The second part is about losses that are spread over all links.
        expr: >-
          max by (cluster, exported_cluster) (chitchat_problems{kind="lossy"}) > 0
          or max by (cluster, exported_cluster) (sum by (cluster, exported_cluster, job, instance) (rate(chitchat_not_read_total[5m]))) > 1
          unless on (cluster, exported_cluster) max by (cluster, exported_cluster) (chitchat_problems{kind=~"split|dead|unreachable|paused|ignored"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Messages between live nodes of {{ or $labels.exported_cluster $labels.cluster }} are lost, or the receivers are too busy to read them. Find the nodes with scapy-chitchat diagnose, or with timeline --kind not-read if they are many: check the firewalls and the MTU between them, and the CPU of the receivers."
      - alert: ChitchatIgnored
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="ignored"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Nodes of {{ or $labels.exported_cluster $labels.cluster }} do not answer others, because they cannot read protocol V1. scapy-chitchat diagnose names them: update them to chitchat 0.12 or later, or set the other nodes to V0 until then."
      - alert: ChitchatAlone
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="alone"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ or $labels.exported_cluster $labels.cluster }} knows no other node: its seeds do not answer, or are the node itself. scapy-chitchat diagnose names the node and its seeds: correct them, or check the network to them."
      - alert: ChitchatApart
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="apart"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Several clusters have the cluster_id {{ or $labels.exported_cluster $labels.cluster }}, and their nodes do not know each other. scapy-chitchat diagnose names the nodes of each: add a seed of the other cluster if they belong together, or else change one cluster_id."
      - alert: ChitchatBehind
        expr: max by (cluster, exported_cluster) (chitchat_problems{kind="behind"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ or $labels.exported_cluster $labels.cluster }} changes its keys faster than gossip spreads them, so the other nodes have old values. scapy-chitchat diagnose names it: let it change its keys less often."
  - name: chitchat-gossip
    # Measurements that no single problem explains.
    rules:
      - alert: ChitchatPropagationSlow
        expr: >-
          max by (cluster, exported_cluster) (histogram_quantile(0.95, sum by (cluster, exported_cluster, le, job, instance) (rate(chitchat_propagation_seconds_bucket[10m]))) >= 0) > 30
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Of the changes in {{ or $labels.exported_cluster $labels.cluster }}, 5 % take more than 30 seconds to reach all nodes. Find the node that gets them late with scapy-chitchat follow."
      - alert: ChitchatResets
        expr: max by (cluster, exported_cluster) (sum by (cluster, exported_cluster, job, instance) (increase(chitchat_resets_total[15m]))) > 2 * max by (cluster, exported_cluster) (chitchat_observers)
        labels:
          severity: warning
        annotations:
          summary: "Nodes of {{ or $labels.exported_cluster $labels.cluster }} discard their copies of other nodes' states and fetch them again: they were away for longer than deleted keys are kept, or keys are deleted faster than changes spread. Find them with scapy-chitchat timeline --kind reset."
      - alert: ChitchatRefused
        expr: sum by (instance, code) (increase(chitchat_refused_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} sees messages that nodes refuse ({{ $labels.code }}): another program sends to the port, or a node has a newer version of the protocol. Find the sender with scapy-chitchat sniff --findings."
  - name: chitchat-exporter
    rules:
      - alert: ChitchatExporterGone
        # The first part notices one job or site among several for a day, the second part stays if none is left.
        expr: >-
          max by (job, cluster) (last_over_time(chitchat_exporter_info[1d]))
          unless max by (job, cluster) (chitchat_exporter_info)
          or absent_over_time(chitchat_exporter_info[1d])
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus reaches no chitchat exporter, so no other alert can fire. Check the process of scapy-chitchat sniff --metrics, and the scrape configuration."
      - alert: ChitchatSilent
        # One host of many may have no node, so one exporter that gets messages is enough. Before the first message the time stamp is 0.
        expr: time() - max by (job, cluster) (chitchat_last_message_timestamp_seconds) > 60
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No exporter of the job {{ $labels.job }} has seen a chitchat message for a minute: all nodes are down, or the exporters listen on the wrong interface or port. Check the nodes first, then the options -i and --port."
      - alert: ChitchatExporterLoses
        expr: sum by (instance) (rate(chitchat_lost_total{reason=~"kernel|fragments"}[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The exporter {{ $labels.instance }} loses frames, so its figures are too low: give it more CPU."
      - alert: ChitchatExporterBlind
        # What nodes on other hosts send to each other does not count.
        expr: min by (cluster, exported_cluster, instance) (chitchat_captured_ratio) < 0.9
        for: 15m
        labels:
          severity: info
        annotations:
          summary: "The exporter {{ $labels.instance }} sees only {{ $value | humanizePercentage }} of the messages from and to its nodes of {{ or $labels.exported_cluster $labels.cluster }}, so its figures are too low. Let it listen on all interfaces that the messages pass (-i any), and check whether a mirror port drops frames."
      - alert: ChitchatExporterFlooded
        expr: increase(chitchat_begun_anew_total[1h]) > 0 or chitchat_clusters > 16
        labels:
          severity: warning
        annotations:
          summary: "The exporter {{ $labels.instance }} sees more clusters or nodes than it can remember: somebody sends invented messages, or nodes have restarted tens of thousands of times. Find the senders with scapy-chitchat sniff."
