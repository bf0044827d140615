-- Which nodes appear in the capture?
SELECT cluster_id, node_id, generation_id, any_value(gossip_advertise_addr) AS address,
       max(heartbeat) AS heartbeat, max(max_version) AS max_version
FROM 'tables/digest_entries/**/*.parquet'
GROUP BY ALL ORDER BY ALL;
