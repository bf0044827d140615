# Runs an export on a Dask cluster in Docker Compose. Set CAPTURES to the absolute path of the input folder and TABLES
# to that of the output folder. The tables are private, so set OWNER to "$(id -u):$(id -g)" to own them. Then run:
#   docker compose -f examples/deploy/export-compose.yaml up -d worker
#   docker compose -f examples/deploy/export-compose.yaml run --rm export
# If the export is interrupted, run the second command again to resume it.
services:
  scheduler:
    build: &image {context: ../.., dockerfile: examples/deploy/Dockerfile}
    command: dask scheduler --no-dashboard
  worker:
    build: *image
    command: dask worker tcp://scheduler:8786 --nthreads 1 --memory-limit 3GB --no-dashboard
    user: "${OWNER:?}"
    volumes: ["${CAPTURES:?}:/captures:ro", "${TABLES:?}:/tables"]
    depends_on: [scheduler]
    deploy: {replicas: 8}
  export:
    build: *image
    command: scapy-chitchat export --scheduler tcp://scheduler:8786 /captures -o /tables/monday
    user: "${OWNER:?}"
    volumes: ["${CAPTURES:?}:/captures:ro", "${TABLES:?}:/tables"]
    depends_on: [worker]
    profiles: [export]
