# One exporter on each host, in the host's network namespace.
# It starts as root, because Kubernetes gives capabilities only to root. SETUID and SETGID let it switch to nobody.
# --dedup is necessary, because the packets of a pod pass several interfaces of the host.
# Add --probe HOST:PORT --allow-remote, so that a restarted exporter knows the keys (docs/monitoring.md). A pod has a
# network namespace of its own, so it counts as another machine even on this host.
# --tunnels is not needed: on the pod's interface, packets are not encapsulated yet.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: chitchat-metrics
spec:
  selector:
    matchLabels: {app: chitchat-metrics}
  template:
    metadata:
      labels: {app: chitchat-metrics}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9117"
    spec:
      hostNetwork: true
      containers:
        - name: sniff
          image: scapy-chitchat  # your image, from the Dockerfile in this folder
          command: [scapy-chitchat, sniff, -i, any, --dedup, --metrics, "[$(HOST_IP)]:9117"]  # IPv4 or IPv6
          env:
            - name: HOST_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
          ports:
            - {name: metrics, containerPort: 9117}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_RAW, NET_ADMIN, SETUID, SETGID]
