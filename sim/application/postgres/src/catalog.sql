-- Lists the columns of the user's tables. $1 names the tables that have rows in the template.
WITH RECURSIVE tables AS MATERIALIZED (
    SELECT c.oid,
        concat(nullif(nspname, 'public') || '.', relname) AS name,
        format('%s %I.%I', CASE relkind WHEN 'r' THEN 'ONLY' END, nspname, relname) AS source
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE c.oid >= 16384 AND relkind IN ('r', 'p') AND NOT relispartition AND relpersistence <> 't'
        AND nspname <> 'information_schema'
        -- An extension may hide its own tables.
        AND (has_table_privilege(c.oid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE')
            AND NOT relrowsecurity
            OR c.oid NOT IN (
                SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e'))
), columns AS MATERIALIZED (
    SELECT name, source, attrelid, attnum, attname, attidentity, atthasdef,
        -- A domain has the output function of its base type.
        (SELECT typoutput::text FROM pg_type WHERE oid = atttypid) AS output,
        (SELECT conkey FROM pg_constraint WHERE conrelid = attrelid AND contype = 'p') AS key
    FROM tables JOIN pg_attribute ON attrelid = tables.oid
    WHERE attnum > 0 AND NOT attisdropped
), generated AS (
    SELECT attrelid, attnum FROM columns
    WHERE attidentity <> ''
        OR atthasdef AND (
            SELECT pg_get_expr(adbin, adrelid) LIKE '%nextval(%' FROM pg_attrdef
            WHERE adrelid = attrelid AND adnum = attnum)
    UNION
    SELECT conrelid, conkey[array_position(confkey, attnum)]
    FROM generated JOIN pg_constraint ON confrelid = attrelid AND attnum = ANY (confkey)
    WHERE conparentid = 0 AND confrelid NOT IN (SELECT oid FROM tables WHERE name = ANY ($1))
)
SELECT name, source, attname, output, attnum = ANY (key), (attrelid, attnum) IN (TABLE generated)
FROM columns ORDER BY name COLLATE "C", attrelid, attnum
