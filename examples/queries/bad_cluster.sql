-- Which nodes were rejected with BadCluster?
SELECT node_id, other_cluster, count(*) AS times
FROM 'tables/events/**/*.parquet'
WHERE event = 'bad-cluster' GROUP BY ALL ORDER BY ALL;
