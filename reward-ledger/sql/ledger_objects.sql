-- Lists a ledger's own tables, sequences, types and functions, each with the migration that introduced it.
--
-- The parameters are the schema, the texts of all migrations in order, and functions.sql, whose objects the migrations only
-- name. An application may share the schema and overload a name, so a function must also have the parameter names of a
-- definition.
WITH migrations AS (
    SELECT source, version::integer FROM unnest($2::text[]) WITH ORDINALITY AS migration (source, version)
), additions AS MATERIALIZED (
    SELECT substr(line, length('-- Adds ') + 1) AS name, version
    FROM migrations, unnest(string_to_array(source, E'\n')) line WHERE starts_with(line, '-- Adds ')
), definitions AS MATERIALIZED (
    SELECT coalesce(file.version, (SELECT version FROM additions WHERE name = header[2])) AS version,
        header[1] AS kind, header[2] AS name,
        ARRAY(SELECT parameter[1]
            FROM regexp_matches(split_part(statement, 'LANGUAGE ', 1), '[(,]\s*(?:[A-Z]+ )?"?([a-z]\w*)"? ', 'g') parameter
            WHERE header[1] = 'FUNCTION') AS parameters
    FROM (TABLE migrations UNION ALL SELECT $3::text, NULL) file,
        unnest(string_to_array(E'\n' || source, E'\nCREATE ')) statement,
        regexp_match(left(statement, 100), '^(?:OR REPLACE )?([A-Z]+) (?:IF NOT EXISTS )?(\w+)') header
    UNION ALL
    SELECT 0, 'TABLE', 'reward_migration', '{}'
), objects (kind, name, parameters, namespace, owner, catalog, id) AS (
    SELECT CASE relkind WHEN 'S' THEN 'SEQUENCE' WHEN 'v' THEN 'VIEW' ELSE 'TABLE' END, relname, '{}'::text[],
        relnamespace, relowner, tableoid, oid
    FROM pg_catalog.pg_class
    UNION ALL
    SELECT CASE typtype WHEN 'd' THEN 'DOMAIN' ELSE 'TYPE' END, typname, '{}', typnamespace, typowner, tableoid, oid
    FROM pg_catalog.pg_type
    UNION ALL
    SELECT 'FUNCTION', proname, coalesce(proargnames, '{}'), pronamespace, proowner, tableoid, oid FROM pg_catalog.pg_proc
), in_schema AS (
    SELECT * FROM objects WHERE namespace = to_regnamespace(quote_ident($1::text))
)
SELECT kind, (pg_identify_object(catalog, id, 0)).identity, min(version) AS version, owner::regrole::text,
    (SELECT owner::regrole::text FROM in_schema WHERE kind = 'TABLE' AND name = 'reward_claim') AS ledger_owner
FROM in_schema JOIN definitions USING (kind, name, parameters)
GROUP BY kind, catalog, id, in_schema.owner
