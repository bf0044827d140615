-- How long did each change to the readiness key take to reach all live nodes?
SELECT changed.time, node_id, changed.value, version, propagated.seconds, propagated.last
FROM 'tables/events/**/*.parquet' AS changed
JOIN 'tables/events/**/*.parquet' AS propagated USING (cluster_id, node_id, generation_id, version)
WHERE changed.event = 'changed' AND changed.key = 'readiness' AND propagated.event = 'propagated'
ORDER BY propagated.seconds DESC;
