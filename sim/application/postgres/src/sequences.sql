-- Advances the Nth sequence by N * $2 + $1, unless that could exhaust it.
WITH sequences AS MATERIALIZED (
    SELECT seqrelid, seqstart, seqmax, row_number() OVER (ORDER BY seqrelid) * $2 + $1 AS gap
    FROM pg_sequence JOIN pg_class ON oid = seqrelid
    WHERE relpersistence <> 't' AND seqincrement > 0 AND NOT seqcycle
        AND has_sequence_privilege(seqrelid, 'UPDATE')
        AND has_sequence_privilege(seqrelid, 'SELECT, USAGE')
        AND seqrelid NOT IN (
            SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')
        -- A smallint that refers to its table could overflow.
        AND seqrelid NOT IN (
            SELECT objid FROM pg_depend JOIN pg_constraint ON confrelid = refobjid
                JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
            WHERE classid = 'pg_class'::regclass AND atttypid = 'int2'::regtype)
), positions AS MATERIALIZED (
    SELECT *, coalesce(pg_sequence_last_value(seqrelid), seqstart) AS position FROM sequences
)
SELECT setval(seqrelid, nextval(seqrelid) + gap, false)
FROM positions WHERE seqmax::numeric - position > 100 * gap
