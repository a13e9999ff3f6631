//! Tests with a private server, which also serves as the existing server.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use seedlog_clock::Clock;
use seedlog_scheduler::Settings;

use crate::client::{Client, Login};
use crate::load::explain;
use crate::password::Password;
use crate::programs::Programs;
use crate::sql::{Name, Usage, tokenize};
use crate::{Address, Database, Scope, Server};

const SCHEMA: &str = r#"
-- PostgreSQL database dump
SET client_encoding = 'LATIN1';
ALTER TABLE ONLY users DROP CONSTRAINT users_pkey;
DROP DATABASE shop;
CREATE ROLE postgres;
CREATE DATABASE shop;
ALTER DATABASE shop SET search_path = public, "My";
ALTER DATABASE shop SET TimeZone = 'Asia/Tokyo';
\connect shop
CREATE SCHEMA "My";
CREATE TABLE users (id serial PRIMARY KEY, name text);
COPY users (name) FROM stdin;
é
b
\.
CREATE TABLE orders (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, buyer int REFERENCES users);
CREATE TABLE "My"."Items" (o int REFERENCES orders, b bytea, l oid, n oid, t timestamptz);
CREATE TABLE large AS SELECT generate_series(1, 10001) n;
ALTER TABLE large OWNER TO "App";
GRANT SELECT ON large TO PUBLIC, reader;
SELECT pg_create_logical_replication_slot('changes', 'test_decoding');
ALTER ROLE reader IN DATABASE shop SET synchronous_commit = off;
GRANT CREATE ON DATABASE shop TO reader;
CREATE TABLE parts (n int) PARTITION BY LIST (n);
CREATE TABLE part PARTITION OF parts DEFAULT"#;

fn start(sql: &str) -> Option<Server> {
    if Programs::find().is_err() {
        // The test harness would capture the output of `eprintln!`.
        let line = b"skipped: PostgreSQL is missing; run scripts/install-test-tools\n";
        std::io::stderr().write_all(line).unwrap();
        return None;
    }
    Some(Server::start(sql.as_bytes(), Path::new("schema.sql"), || false).unwrap())
}

fn session(server: &Server, database: &str) -> Client {
    let login = Login {
        address: server.address(),
        user: server.user().to_owned(),
        password: Password::new(server.password().to_owned()),
    };
    let mut client = login.connect(database, || false).unwrap();
    client.query("RESET ALL").unwrap();
    client
}

fn directory(server: &Server) -> PathBuf {
    let Address::Unix(socket) = server.address() else { panic!("the server uses TCP") };
    socket.parent().unwrap().to_owned()
}

/// Prints each changed table, with `*` after a key and `+` after a generated column.
fn read(database: &mut Database) -> Vec<String> {
    let tables = database.read().unwrap().unwrap().into_iter().map(|table| {
        let mut words = vec![table.name];
        for column in table.columns {
            let key = if column.is_key { "*" } else { "" };
            words.push(column.name + key + if column.is_generated { "+" } else { "" });
        }
        words.push("=".to_owned());
        let values = table.rows.into_iter().flatten();
        words.extend(values.map(|it| String::from_utf8(it.unwrap_or("null".into())).unwrap()));
        words.join(" ")
    });
    tables.collect()
}

fn check_sequences_and_floats(server: &Server) {
    let mut database = server.copy().unwrap();
    let mut client = session(server, database.name());
    let sql = "CREATE UNLOGGED TABLE f (s smallserial, x float8)";
    client.query(sql).unwrap();
    assert_eq!(database.unlogged_tables().unwrap(), ["f"]);
    assert_eq!(database.advance_sequences(false), Ok(2));
    let sql = "INSERT INTO f (x) VALUES (0.1::float8 + 0.2), ('NaN'), ('-Infinity');
        SELECT nextval('users_id_seq'), nextval('orders_id_seq')";
    let ids = client.query_one(sql).unwrap();
    assert!(
        ids.number(0).min(ids.number(1)) > 1000 && ids.number(0).abs_diff(ids.number(1)) > 1000
    );
    assert_eq!(read(&mut database), ["f s+ x = 1 0.3 2 NaN 3 -Infinity"]);
}

fn check_crash(database: &mut Database) {
    let mut client = database.run.connect(database.name()).unwrap();
    let sql = "RESET ALL; SET synchronous_commit = off;
        CREATE UNLOGGED TABLE cache AS SELECT 1; CREATE TABLE t AS SELECT 1 n";
    client.query(sql).unwrap();
    for sql in ["INSERT INTO t VALUES (2)", "RESET ALL; INSERT INTO t VALUES (3)"] {
        database.delay_flush(true).unwrap();
        client.query(sql).unwrap();
        database.crash().unwrap();
        assert_eq!(database.read(), Ok(None));
        database.recover().unwrap();
        client = database.run.connect(database.name()).unwrap();
    }
    assert_eq!(read(database), ["t n = 1 3"]);
    let sql = "SELECT FROM pg_logical_slot_get_changes('changes', NULL, NULL)
        WHERE data LIKE 'table public.t:%'
        AND has_database_privilege('reader', current_database(), 'CREATE')";
    assert_eq!(client.query(sql).unwrap().len(), 2);
}

fn check_any_login(scope: &Scope, database: &Database) {
    for user in ["new \"user'", "reader"] {
        scope.admit(user);
        let login =
            Login { address: database.address(), user: user.into(), password: Password::default() };
        let mut client = login.connect(database.name(), || false).unwrap();
        let is_superuser = client.query_one("SHOW is_superuser").unwrap().text(0) == "on";
        assert_eq!(is_superuser, user != "reader");
    }
}

fn check_simulated_clock(server: &Server) {
    if let Err(reason) = seedlog_scheduler::check() {
        // The test harness would capture the output of `eprintln!`.
        return writeln!(std::io::stderr(), "skipped the simulated clock: {reason}").unwrap();
    }
    let start_time = std::time::UNIX_EPOCH.elapsed().unwrap();
    let settings = Settings { start_time, copy_number: 1_000, ..Settings::default() };
    let running = seedlog_scheduler::start(&settings, &|_| check_scheduled_copy(server));
    running.unwrap().wait().unwrap();
}

fn check_scheduled_copy(server: &Server) {
    let clock = Clock::current();
    let mut database = server.copy_for_trial(&clock).unwrap();
    let mut client = database.run.connect(database.name()).unwrap();
    let sql = "RESET ALL; CREATE TABLE lease AS SELECT now() + '20s' AS until; SHOW TimeZone";
    assert_eq!(client.query_one(sql).unwrap().text(0), "Asia/Tokyo");
    client.query("CREATE DATABASE other").unwrap();
    client.query("SET statement_timeout = '20s'").unwrap();
    assert_eq!(client.query("SELECT pg_sleep(86400)").err().unwrap().code(), Some("57014"));
    client.query("DELETE FROM lease WHERE until <= now()").unwrap();
    drop(client);
    assert_eq!(database.read(), Ok(Some(Vec::new())));
    check_any_login(&server.scope(&database, &clock), &database);
    check_crash(&mut database);
    let Address::Unix(socket) = database.address() else { panic!("the server uses TCP") };
    drop(database);
    assert!(!socket.parent().unwrap().exists());
}

/// Checks what the catalog says about the objects that a migration adds.
fn check_objects(server: &Server, database: &Database) {
    let scope = server.scope(database, &Clock::real());
    let sql = "CREATE TABLE pg_payments (n int);
        CREATE FUNCTION to_ledger() RETURNS int LANGUAGE sql AS 'DELETE FROM large RETURNING 1';
        CREATE FUNCTION wrapper() RETURNS int STABLE LANGUAGE sql AS 'SELECT to_ledger()';
        CREATE FUNCTION price() RETURNS int STABLE LANGUAGE sql AS 'SELECT n FROM large';
        CREATE VIEW paying AS SELECT wrapper();
        CREATE FUNCTION reload() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN PERFORM pg_reload_conf(); END';
        CREATE TRIGGER t AFTER INSERT ON large EXECUTE FUNCTION reload()";
    session(server, database.name()).query(sql).unwrap();
    scope.invalidate();
    let objects = scope.objects().unwrap();
    let name = |text: &str| Name::parse(&tokenize(text.as_bytes())).unwrap();
    for text in ["to_ledger()", "public.wrapper()", "paying", "lo_put()"] {
        assert!(objects.may_write(&name(text)), "{text}");
    }
    for text in ["price()", "large", "nextval()", "pg_notify()", "pg_advisory_lock()"] {
        assert!(!objects.may_write(&name(text)), "{text}");
    }
    assert!(!objects.find(&name("pg_payments"))[0].is_system);
    assert!(objects.find(&name("pg_type"))[0].is_system);
    assert_eq!(objects.find(&name("part"))[0].name, "parts");
    let usage = Usage::of_statement(&tokenize(b"INSERT INTO public.large (n) VALUES (1)"));
    assert!(scope.check(&usage, true, &[]).unwrap_err().to_string().contains("in reload()"));
}

#[test]
fn each_copy_reports_only_its_changes() {
    let Some(mut server) = start(SCHEMA) else { return };
    let mut first = server.copy().unwrap();
    let copy = || server.copy().unwrap();
    let mut second = std::thread::scope(|scope| scope.spawn(copy).join().unwrap());
    let mut client = session(&server, first.name());
    let sql = r#"BEGIN; DELETE FROM users WHERE id = 2; INSERT INTO orders (buyer) VALUES (1);
        INSERT INTO "Items" VALUES (1, 'raw', lo_from_bytea(0, 'blob'), 7, '2020-01-01 09:00');
        UPDATE large SET n = 0 WHERE n = 5; INSERT INTO part VALUES (NULL);
        CREATE TEMP TABLE scratch AS SELECT 1"#;
    client.query(sql).unwrap();
    assert_eq!(first.read(), Ok(Some(Vec::new())));
    client.query("COMMIT").unwrap();
    let expected = [
        "My.Items o+ b l n t = 1 raw blob 7 2020-01-01 00:00:00+00",
        "large n = 0",
        "orders id*+ buyer = 1 1",
        "parts n = null",
        "users id*+ name = 1 é",
    ];
    assert_eq!(read(&mut first), expected);
    drop(first);
    assert!(client.query("SELECT").is_err());

    let mut client = session(&server, second.name());
    assert_eq!(second.read(), Ok(Some(Vec::new())));
    client.query("BEGIN; LOCK users").unwrap();
    assert_eq!(second.read(), Ok(None));
    for (sql, expected) in [
        ("CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (1); COMMIT", "t a* = 1"),
        ("ALTER TABLE t RENAME a TO b", "t b* = 1"),
        ("CREATE SEQUENCE hibernate_sequence", "t b* = 1"),
        ("DROP TABLE t; TRUNCATE users CASCADE", "users id*+ name ="),
    ] {
        client.query(sql).unwrap();
        assert_eq!(read(&mut second), [expected]);
    }
    check_objects(&server, &second);
    check_sequences_and_floats(&server);
    server.accept_any_login().unwrap();
    check_simulated_clock(&server);
    let directory = directory(&server);
    drop(server);
    assert!(!directory.parent().unwrap().exists());
}

#[test]
fn a_run_drops_only_its_databases_and_abandoned_ones() {
    let sql = "CREATE ROLE app LOGIN PASSWORD 'secret' CONNECTION LIMIT 20;
        CREATE DATABASE shop OWNER app;
        CREATE DATABASE seedlog_test_0123456789abcdef_1 OWNER app;
        CREATE DATABASE seedlog_test_0123456789abcdef_1_saved OWNER app;";
    let Some(private) = start(sql) else { return };
    let host = directory(&private).display().to_string();
    let connect = |password| {
        let query = format!("host={host}&hostaddr=&port=5432&sslmode=disable");
        Server::connect(&format!("postgres://app:{password}@/shop?{query}"), false, || false)
    };
    assert!(connect("wrong").err().unwrap().contains("PGPASSWORD"));
    assert!(connect("secret").err().unwrap().contains("CREATEDB"));
    let mut admin = session(&private, "postgres");
    admin.query("ALTER ROLE app CREATEDB").unwrap();

    let server = connect("secret").unwrap();
    assert!((1..20).contains(&server.free_connections()));
    let mut copy = server.copy().unwrap();
    drop(connect("secret").unwrap());
    assert_eq!(copy.read(), Ok(Some(Vec::new())));
    let mut client = session(&server, copy.name());
    let sql = "CREATE TABLE t AS SELECT 1;
        ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY";
    client.query(sql).unwrap();
    assert!(copy.read().unwrap_err().contains("row-level security"));
    client.query("ALTER TABLE t DISABLE ROW LEVEL SECURITY; REVOKE ALL ON t FROM app").unwrap();
    assert!(copy.read().unwrap_err().contains("permission denied"));

    let mut bypass = session(&server, "shop");
    bypass.query("CREATE TABLE audit AS SELECT 7 t").unwrap();
    assert_eq!(server.new_rows_in_original()[0].rows, [b"(7)"]);

    drop(server);
    let sql = "SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database
        WHERE datdba = 'app'::regrole";
    assert_eq!(admin.query_one(sql).unwrap().text(0), "seedlog_test_0123456789abcdef_1_saved shop");
}

#[test]
fn a_load_error_names_the_file_and_the_line() {
    let explain = |errors| explain(errors, Path::new("db/schema.sql")).to_string();
    let error = explain("psql:<stdin>:3: ERROR:  role \"app\" does not exist\n");
    assert!(error.starts_with("db/schema.sql:3: role") && error.contains("CREATE ROLE \"app\""));
    assert_eq!(explain("psql:b.sql:2: ERROR:  bad\nLINE 1: x\n"), "db/b.sql:2: bad");
}
