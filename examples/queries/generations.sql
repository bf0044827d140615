-- What is the highest generation of each node, and how many generations does it have?
SELECT node_id, max(generation_id) AS generation_id, count(DISTINCT generation_id) AS generations
FROM 'tables/digest_entries/**/*.parquet'
WHERE cluster_id = 'prod' GROUP BY ALL ORDER BY generations DESC, node_id;
