-- Lists what callers of the routines rely on. A later version may append arguments with defaults, and result columns.
-- The ledger's internal functions are included, because an older service calls them during a rolling upgrade.
WITH routine AS (
    SELECT * FROM pg_proc WHERE pronamespace = 'public'::regnamespace
), argument AS (
    SELECT routine.oid, a.place, a.name, a.type::regtype, coalesce(a.mode, 'i') AS mode,
        pg_get_function_arg_default(routine.oid, a.place::int) AS default_value
    FROM routine,
        unnest(coalesce(proallargtypes, proargtypes::oid[]), proargnames, proargmodes) WITH ORDINALITY a (type, name, mode, place)
), input AS (
    SELECT *, row_number() OVER (PARTITION BY oid ORDER BY place) AS number FROM argument WHERE mode IN ('i', 'b', 'v')
), output AS (
    SELECT *, row_number() OVER (PARTITION BY oid ORDER BY place) AS number FROM argument WHERE mode IN ('o', 'b', 't')
), call AS (
    -- One row for each number of arguments that a routine accepts.
    SELECT routine.*, given, format('%s(%s)', proname, arguments) AS signature,
        count(*) OVER (PARTITION BY proname, types) > 1 AS is_ambiguous
    FROM routine, generate_series(pronargs - pronargdefaults, pronargs::int) given, LATERAL (
        SELECT array_agg(type ORDER BY number) AS types,
            string_agg(concat_ws(' ', CASE mode WHEN 'v' THEN 'VARIADIC' END, name, type), ', ' ORDER BY number) AS arguments
        FROM input WHERE input.oid = routine.oid AND number <= given) listed
), field AS (
    SELECT reltype, relkind, format('%s field %s: %s %s', relname, attnum, attname, format_type(atttypid, atttypmod)) AS entry
    FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid
    WHERE relnamespace = 'public'::regnamespace AND attnum > 0 AND NOT attisdropped
)
SELECT concat_ws(' ', signature, CASE prokind WHEN 'p' THEN 'PROCEDURE' END, 'RETURNS', CASE WHEN proretset THEN 'SETOF' END,
    prorettype::regtype, CASE WHEN prosecdef THEN 'SECURITY DEFINER' END)
FROM call WHERE NOT is_ambiguous
UNION ALL
SELECT format('%s default of %s: %s', signature, name, default_value)
FROM call JOIN input USING (oid) WHERE number = given AND default_value IS NOT NULL
UNION ALL
SELECT format('%s column %s: %s %s', signature, number, name, type) FROM call JOIN output USING (oid)
UNION ALL
SELECT entry FROM field WHERE relkind = 'c' OR reltype IN (SELECT prorettype FROM routine)
UNION ALL
SELECT format('%s is a domain over %s', typname, typbasetype::regtype)
FROM pg_type WHERE typnamespace = 'public'::regnamespace AND typtype = 'd';
