-- Which keys were deleted?
SELECT time, node_id, key, version
FROM 'tables/events/**/*.parquet'
WHERE event = 'deleted' ORDER BY time;
