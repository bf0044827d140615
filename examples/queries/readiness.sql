-- What is the latest readiness of each node?
SELECT node_id, generation_id, arg_max(value, version) AS readiness, max(version) AS version
FROM 'tables/operations/**/*.parquet'
WHERE key = 'readiness' GROUP BY ALL ORDER BY ALL;
