//! Tests of what counts as outside a copy. No statement here is run.

use std::path::Path;
use std::sync::Arc;

use proptest::prelude::*;

use crate::client::Login;
use crate::password::Password;
use crate::run::Run;
use crate::scope::Policy;
use crate::sql::{Usage, tokenize};
use crate::{Address, Scope, script};

const ALLOWED: &str = "ALTER DATABASE own SET timezone = 'UTC'
ALTER ROLE app IN DATABASE own SET work_mem = 1
GRANT SELECT ON role, parameter TO app
GRANT SELECT ON role TO app
COMMENT ON TABLE role IS 'drop role x'
COPY (SELECT a FROM t) TO STDOUT
COPY t FROM '/a'
INSERT INTO permissions VALUES ('create user')
SELECT pg_terminate_backend(pg_backend_pid()), pg_cancel_backend(7)
DO $$ BEGIN EXECUTE 'TABLE t'; RAISE 'create user'; INSERT INTO t VALUES ('drop role'); END $$
DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET a = 1', current_database()); END $$
DO $$ BEGIN EXECUTE 'ALTER DATABASE ' || current_database() || ' SET a = 1'; END $$
DO $$ BEGIN EXECUTE 'GRANT ' || p || ' ON ' || quote_ident(t) || ' TO app'; END $$";
const ONLY_PRIVATE: &str = "/* a */ drop DATABASE IF EXISTS shop
ALTER DATABASE shop RENAME TO old
ALTER USER app PASSWORD 'secret'
GRANT admin TO app
REVOKE CONNECT ON DATABASE own, shop FROM PUBLIC
DROP OWNED BY app
UPDATE pg_catalog.pg_database SET datallowconn = false
DO $$ BEGIN IF NOT EXISTS (SELECT) THEN CREATE ROLE a; END IF; END $$
DO $$ DECLARE q text := 'DROP ' || 'ROLE ' || r; BEGIN EXECUTE q; END $$
DO $$ BEGIN FOR r IN SELECT 'DROP ROLE ' || n AS q FROM t LOOP EXECUTE r.q; END LOOP; END $$
CREATE OR REPLACE FUNCTION f() RETURNS void AS 'BEGIN EXECUTE format(''DROP ROLE %I'', r); END'";
const REFUSED: &str = "ALTER SYSTEM SET a = 1
DROP DATABASE seedlog_test_0_1
CREATE TABLESPACE t LOCATION '/a'
COPY t TO '/a'
COPY t FROM PROGRAM 'secret'
SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_stat_activity
SELECT pg_cancel_backend(8)
SELECT 1 + (lo_export(1, '/a'))
CREATE EXTENSION IF NOT EXISTS \"dblink\"
CREATE SERVER s FOREIGN DATA WRAPPER w
CREATE SUBSCRIPTION s CONNECTION 'secret' PUBLICATION p";

fn is_allowed(sql: &str, is_private: bool) -> bool {
    let login = Login {
        address: Address::Tcp(Vec::new()),
        user: String::new(),
        password: Password::default(),
    };
    let run = Run {
        login,
        id: String::new(),
        source: "shop".into(),
        options: "",
        is_interrupted: || false,
    };
    let policy = Policy { is_private, allows_remote: false, accepts_any_login: false };
    let scope = Scope::new(run, "own", policy, Arc::default(), seedlog_clock::Clock::real(), None);
    scope.add_session(7);
    let result = scope.check(&Usage::of_statement(&tokenize(sql.as_bytes())), true, &[]);
    result.inspect_err(|refusal| assert!(!refusal.to_string().contains("secret"))).is_ok()
}

#[test]
fn statements_stay_within_the_copy() {
    for (statements, expected) in
        [(ALLOWED, [true, true]), (ONLY_PRIVATE, [true, false]), (REFUSED, [false, false])]
    {
        for sql in statements.lines() {
            assert_eq!([is_allowed(sql, true), is_allowed(sql, false)], expected, "{sql}");
        }
    }
}

const LOCAL_FILE: &str = r#"\set name shop
\connect :name app
\connect -reuse-previous=on "dbname='my shop'"
COPY t FROM stdin;
\! it's data
\.
SELECT '\! text'; -- \! comment
CREATE FUNCTION export() RETURNS void AS $$ COPY t TO '/a' $$;
ALTER FUNCTION export() OWNER TO app;
"#;

#[test]
fn a_file_needs_consent_to_leave_the_private_server() {
    let check = |line| script::check(format!("{LOCAL_FILE}{line}").as_bytes(), Path::new("a.sql"));
    check("").unwrap();
    for line in [
        r"\c shop app db.invalid",
        r"\c - - - 5433",
        r"\set url 'postgres://db.invalid' \c :url",
        r"SELECT 1 \g |cat",
        r"\echo a \\ \! true",
        r"\set a `true`",
        r"\copy t to a.csv",
        r"SELECT 'CREATE EXTENSION dblink' \gexec",
        "SELECT export();",
        "CREATE SERVER s FOREIGN DATA WRAPPER w;",
    ] {
        let error = check(line).expect_err(line).to_string();
        assert!(error.starts_with("a.sql:10: ") && error.contains("--allow-remote"), "{error}");
    }
}

proptest! {
    #[test]
    fn other_text_is_kept(sql in r#"(\\c |\\set |copy t from stdin|do |[\\;'"$(:.\n é]){0,20}"#) {
        let _ = script::check(sql.as_bytes(), Path::new("a.sql"));
        prop_assert_eq!(script::adapt(sql.as_bytes(), Path::new("a.sql")).unwrap(), sql.as_bytes());
    }
}
