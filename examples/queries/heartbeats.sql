-- How much does each node's heartbeat increase per second, according to its own messages?
WITH said AS (
    SELECT node_id, generation_id, heartbeat, min(time) AS time
    FROM 'tables/digest_entries/**/*.parquet'
    WHERE source = gossip_advertise_addr GROUP BY ALL
)
SELECT node_id, generation_id,
       round((max(heartbeat) - min(heartbeat)) / (epoch(max(time)) - epoch(min(time))), 1) AS per_second
FROM said GROUP BY ALL ORDER BY ALL;
