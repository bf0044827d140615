# The image used by the other examples in this folder. Build it from the root of the repository:
#   docker build -f examples/deploy/Dockerfile -t scapy-chitchat .
FROM python:3.15-slim
COPY . /src
RUN pip install --no-cache-dir '/src[distributed,metrics]' s3fs
