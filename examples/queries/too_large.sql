-- Which nodes have a value or a digest that is too large to fit in a datagram?
SELECT time, event, node_id, behind
FROM 'tables/events/**/*.parquet'
WHERE event IN ('stuck', 'oversized-answer', 'digest-near-limit') ORDER BY time;
