# Runs an export on a Dask cluster in Kubernetes. You can add and remove workers while it's running.
apiVersion: v1
kind: Service
metadata: {name: dask}
spec:
  selector: {app: dask-scheduler}
  ports: [{port: 8786}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: dask-scheduler}
spec:
  selector: {matchLabels: {app: dask-scheduler}}
  template:
    metadata: {labels: {app: dask-scheduler}}
    spec:
      containers:
        - name: scheduler
          image: scapy-chitchat  # your image, built from the Dockerfile in this folder
          command: [dask, scheduler, --no-dashboard]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: dask-worker}
spec:
  replicas: 32
  selector: {matchLabels: {app: dask-worker}}
  template:
    metadata: {labels: {app: dask-worker}}
    spec:
      serviceAccountName: captures  # needs permission to read the captures and write the tables
      containers:
        - name: worker
          image: scapy-chitchat
          command: [dask, worker, "tcp://dask:8786", --nthreads, "1", --memory-limit, 3GB, --no-dashboard]
          resources:
            requests: {cpu: "1", memory: 3Gi}
            limits: {memory: 3Gi}
---
apiVersion: batch/v1
kind: Job
metadata: {name: export-monday}
spec:
  backoffLimit: 20  # each attempt resumes the export
  template:
    spec:
      restartPolicy: OnFailure
      serviceAccountName: captures
      containers:
        - name: export
          image: scapy-chitchat
          command:
            [scapy-chitchat, export, --scheduler, "tcp://dask:8786", "s3://captures/monday/", -o, "s3://tables/monday"]
