-- Which nodes restarted?
SELECT time, node_id, generation_id, earlier_generation_id
FROM 'tables/events/**/*.parquet'
WHERE event = 'restarted' ORDER BY time;
