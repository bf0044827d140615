-- Which nodes are behind at a given time? Counts the versions missing from each sender's latest digest.
WITH last AS (
    SELECT source, node_id, generation_id, arg_max(max_version, message) AS has
    FROM 'tables/digest_entries/**/*.parquet'
    WHERE cluster_id = 'prod' AND time <= '2026-11-25 16:50:49Z'
    GROUP BY ALL
)
SELECT source, node_id, max(has) OVER (PARTITION BY node_id, generation_id) - has AS behind
FROM last QUALIFY behind > 0 ORDER BY behind DESC, source, node_id;
