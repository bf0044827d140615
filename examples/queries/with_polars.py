# SPDX-License-Identifier: GPL-2.0-or-later
"""Run the queries in this folder with Polars instead of DuckDB.

scapy-chitchat export pcaps/story.pcap.gz -o tables
python examples/queries/with_polars.py
"""

import polars as pl

digest_entries = pl.scan_parquet("tables/digest_entries")
operations = pl.scan_parquet("tables/operations")
events = pl.scan_parquet("tables/events")

queries: dict[str, pl.LazyFrame] = {}

queries["nodes"] = (
    digest_entries.group_by("cluster_id", "node_id", "generation_id")
    .agg(pl.first("gossip_advertise_addr").alias("address"), pl.max("heartbeat"), pl.max("max_version"))
    .sort(pl.all())
)

queries["generations"] = (
    digest_entries.filter(pl.col("cluster_id") == "prod")
    .group_by("node_id")
    .agg(pl.max("generation_id"), pl.n_unique("generation_id").alias("generations"))
    .sort("generations", "node_id", descending=[True, False])
)

queries["restarts"] = (
    events.filter(pl.col("event") == "restarted")
    .select("time", "node_id", "generation_id", "earlier_generation_id")
    .sort("time")
)

queries["behind"] = (
    digest_entries.filter(
        pl.col("cluster_id") == "prod", pl.col("time") <= pl.datetime(2026, 11, 25, 16, 50, 49, time_zone="UTC")
    )
    .group_by("source", "node_id", "generation_id")
    .agg(pl.col("max_version").sort_by("message").last().alias("has"))
    .select("source", "node_id", behind=pl.max("has").over("node_id", "generation_id") - pl.col("has"))
    .filter(pl.col("behind") > 0)
    .sort("behind", "source", "node_id", descending=[True, False, False])
)

queries["propagation"] = (
    events.filter(pl.col("event") == "changed", pl.col("key") == "readiness")
    .select("time", "cluster_id", "node_id", "generation_id", "value", "version")
    .join(events.filter(pl.col("event") == "propagated"), on=["cluster_id", "node_id", "generation_id", "version"])
    .select("time", "node_id", "value", "version", "seconds", "last")
    .sort("seconds", descending=True)
)

queries["too_large"] = (
    events.filter(pl.col("event").is_in(["stuck", "oversized-answer", "digest-near-limit"]))
    .select("time", "event", "node_id", "behind")
    .sort("time")
)

queries["readiness"] = (
    operations.filter(pl.col("key") == "readiness")
    .group_by("node_id", "generation_id")
    .agg(pl.col("value").sort_by("version").last().alias("readiness"), pl.max("version"))
    .sort(pl.all())
)

queries["changes"] = (
    events.filter(
        pl.col("event").is_in(["changed", "deleted"]),
        pl.col("time").is_between(
            pl.datetime(2026, 11, 25, 16, 50, 40, 300_000, time_zone="UTC"),
            pl.datetime(2026, 11, 25, 16, 50, 46, 300_000, time_zone="UTC"),
        ),
    )
    .select("time", "event", "node_id", "key", "version")
    .sort("time", "key")
)

queries["deletions"] = (
    events.filter(pl.col("event") == "deleted").select("time", "node_id", "key", "version").sort("time")
)

queries["heartbeats"] = (
    digest_entries.filter(pl.col("source") == pl.col("gossip_advertise_addr"))
    .group_by("node_id", "generation_id", "heartbeat")
    .agg(pl.min("time"))
    .group_by("node_id", "generation_id")
    .agg(
        per_second=(
            (pl.max("heartbeat") - pl.min("heartbeat"))
            / ((pl.max("time") - pl.min("time")).dt.total_nanoseconds() / 1e9)
        ).round(1)
    )
    .sort(pl.all())
)

queries["bad_cluster"] = (
    events.filter(pl.col("event") == "bad-cluster")
    .group_by("node_id", "other_cluster")
    .agg(pl.len().alias("times"))
    .sort(pl.all())
)

if __name__ == "__main__":
    for name, query in queries.items():
        print(name, query.collect())
