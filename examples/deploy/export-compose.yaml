# An export on a Dask cluster in Docker Compose. Set CAPTURES and TABLES to the absolute paths of two folders, then:
#   docker compose -f examples/deploy/export-compose.yaml up -d worker
#   docker compose -f examples/deploy/export-compose.yaml run --rm export
# If the export is interrupted, repeat the second command.
services:
  scheduler:
    build: &image {context: ../.., dockerfile: examples/deploy/Dockerfile}
    command: dask scheduler --no-dashboard
  worker:
    build: *image
    command: dask worker tcp://scheduler:8786 --nthreads 1 --memory-limit 3GB --no-dashboard
    volumes: ["${CAPTURES:?}:/captures:ro", "${TABLES:?}:/tables"]
    depends_on: [scheduler]
    deploy: {replicas: 8}
  export:
    build: *image
    command: scapy-chitchat export --scheduler tcp://scheduler:8786 /captures -o /tables/monday
    volumes: ["${CAPTURES:?}:/captures:ro", "${TABLES:?}:/tables"]
    depends_on: [worker]
    profiles: [export]
