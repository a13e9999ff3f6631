-- Gives the current database what a copy does not inherit from its source: the settings of other
-- roles, the privilege to create publications, and the replication slots.
DO $$
DECLARE
    source oid := (SELECT oid FROM pg_database WHERE datname = current_setting('seedlog.source'));
    target oid := (SELECT oid FROM pg_database WHERE datname = current_database());
    item record;
BEGIN
    -- A transaction that has written cannot create a slot.
    FOR item IN SELECT * FROM pg_replication_slots WHERE datoid = source AND NOT temporary LOOP
        PERFORM pg_drop_replication_slot(item.slot_name);
        PERFORM pg_create_logical_replication_slot(item.slot_name, item.plugin);
    END LOOP;
    FOR item IN SELECT rolname FROM pg_roles
        WHERE NOT rolsuper AND has_database_privilege(oid, source, 'CREATE')
    LOOP
        EXECUTE format('GRANT CREATE ON DATABASE %I TO %I', current_database(), item.rolname);
    END LOOP;
    INSERT INTO pg_db_role_setting SELECT target, setrole, setconfig FROM pg_db_role_setting
    WHERE setdatabase = source AND setrole <> 0 AND pg_get_userbyid(setrole) <> session_user;
END
$$
