-- Describes what statements can name. $1 lists the extensions that reach other systems.
-- The OIDs of user objects start at 16384. Nothing here locks a user's table.

-- The relations and the functions, without the built-in functions that cannot write.
SELECT 'pg_class' || c.oid, nspname, relname, false AS is_function, c.oid < 16384 AS is_system,
    false AS writes, relkind = 'f' AS is_foreign, '' AS body,
    (SELECT 'pg_class' || inhparent FROM pg_inherits WHERE inhrelid = c.oid AND relispartition)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND relpersistence <> 't'
UNION ALL
SELECT 'pg_proc' || p.oid, nspname, proname, true, p.oid < 16384,
    -- Compiled code that writes has to be parallel unsafe.
    provolatile = 'v' AND (lanname NOT IN ('c', 'internal') OR proparallel = 'u'),
    lanispl AND NOT lanpltrusted OR provolatile = 'v' AND p.oid IN (
        SELECT objid FROM pg_depend JOIN pg_extension e ON e.oid = refobjid
        WHERE classid = 'pg_proc'::regclass AND refclassid = 'pg_extension'::regclass
            AND extname = ANY ($1)),
    CASE WHEN lanname NOT IN ('c', 'internal') THEN prosrc END, NULL
FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace JOIN pg_language l ON l.oid = prolang
WHERE p.oid >= 16384 OR provolatile = 'v' AND proparallel = 'u' AND proname NOT IN (
    -- These are parallel unsafe without changing a row.
    'currval', 'lastval', 'lo_get', 'nextval', 'pg_export_snapshot', 'pg_sequence_last_value',
    'set_config', 'setval')
    AND proname !~ '^pg_logical_slot_|replication_slot';

-- Which object uses which, and whether only a write does.
WITH uses AS (
    SELECT classid, objid, refclassid::regclass::text || refobjid AS used FROM pg_depend
    WHERE refclassid IN ('pg_class'::regclass, 'pg_proc'::regclass) AND refobjid >= 16384
)
SELECT 'pg_class' || ev_class, used, ev_type <> '1' OR relkind = 'm'
FROM uses JOIN pg_rewrite r ON r.oid = objid JOIN pg_class c ON c.oid = ev_class
WHERE classid = 'pg_rewrite'::regclass
UNION SELECT 'pg_proc' || objid, used, false FROM uses WHERE classid = 'pg_proc'::regclass
UNION SELECT 'pg_class' || adrelid, used, true
FROM uses JOIN pg_attrdef a ON a.oid = objid WHERE classid = 'pg_attrdef'::regclass
UNION SELECT 'pg_class' || tgrelid, 'pg_proc' || tgfoid, true FROM pg_trigger WHERE NOT tgisinternal
UNION SELECT 'pg_class' || inhparent, 'pg_class' || inhrelid, true FROM pg_inherits;

-- The defaults of a session, and the first connection to another system.
WITH settings AS (
    SELECT lower(option_name) AS name, lower(option_value) AS value, setrole, setdatabase
    FROM pg_db_role_setting, pg_options_to_table(setconfig)
    WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
)
SELECT EXISTS (SELECT FROM settings WHERE name = 'search_path')
        OR EXISTS (SELECT FROM pg_namespace JOIN pg_roles ON rolname = nspname),
    (SELECT value IN ('off', 'false', 'no', '0') FROM settings
    WHERE name = 'synchronous_commit' AND (setrole = 0 OR pg_get_userbyid(setrole) = session_user)
    ORDER BY setrole DESC, setdatabase DESC LIMIT 1),
    (SELECT 'the foreign server ' || srvname FROM pg_foreign_server
    UNION ALL SELECT 'the extension ' || extname FROM pg_extension WHERE extname = ANY ($1)
    UNION ALL SELECT 'the subscription ' || subname
    FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database()
    LIMIT 1)
