-- Which keys changed during a given period?
SELECT time, event, node_id, key, version
FROM 'tables/events/**/*.parquet'
WHERE event IN ('changed', 'deleted') AND time BETWEEN '2026-11-25 16:50:40.3Z' AND '2026-11-25 16:50:46.3Z'
ORDER BY time, key;
