-- Lists the signature of each routine. Position 0 is a function's result.
SELECT CONCAT(r.routine_type, ' ', r.routine_name, ': ', GROUP_CONCAT(
    CONCAT_WS(' ', IF(p.ordinal_position = 0, 'RETURNS', p.parameter_mode), p.parameter_name, p.dtd_identifier)
    ORDER BY p.ordinal_position SEPARATOR ', '))
FROM information_schema.routines r
LEFT JOIN information_schema.parameters p
    ON (p.specific_schema, p.specific_name, p.routine_type) = (r.routine_schema, r.specific_name, r.routine_type)
WHERE r.routine_schema = DATABASE()
GROUP BY r.routine_type, r.routine_name;
