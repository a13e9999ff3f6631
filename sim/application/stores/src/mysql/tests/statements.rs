use seedlog_postgres::sql::{MySqlLexer, Operand};

use crate::mysql::load::FileStatement;
use crate::mysql::statement::{Control, Parsed, split};

fn parse(sql: &str) -> Parsed {
    let mut pieces = split(sql.as_bytes(), true);
    assert_eq!(pieces.len(), 1, "{sql}");
    pieces.remove(0).parsed
}

#[test]
fn the_table_of_each_form_of_statement_is_found() {
    for (sql, expected) in [
        ("/* a /* b */ INSERT LOW_PRIORITY IGNORE `s`.`T` SET a = 1; -- end", "Insert T"),
        ("# note\nREPLACE INTO t VALUES (1)", "Insert t"),
        ("/*!40000 DELETE QUICK FROM t */", "Delete t"),
        ("delete o1_0 from orders o1_0 where o1_0.id = ?", "Delete orders"),
        ("DELETE y FROM a x LEFT JOIN b y ON x.id = y.id", "Delete b"),
        ("DELETE FROM b USING a, b WHERE a.id = b.id", "Delete b"),
        ("UPDATE IGNORE a JOIN b AS y USING (id) SET y.n = 1", "Update b"),
        ("WITH c AS (SELECT 1) UPDATE c, t SET t.n = 1", "Update t"),
        ("SET STATEMENT max_statement_time = 1 FOR UPDATE t SET n = 1", "Update t"),
        ("LOAD DATA LOCAL INFILE 'f' REPLACE INTO TABLE t", "Insert t"),
        ("SELECT n INTO @n FROM t", "Select t"),
        ("CALL pay", "Call pay"),
        ("EXECUTE s USING @a", "Call "),
        ("BEGIN NOT ATOMIC DELETE FROM t; END", "Call "),
        (r#"INSERT INTO "t" VALUES (1)"#, "Call "),
        ("CREATE DEFINER = a@b PROCEDURE p() BEGIN DO 1; DELETE FROM t; END", ""),
        ("SELECT 1 FROM DUAL LIMIT 1", ""),
        ("SHOW WARNINGS", ""),
    ] {
        let accesses = parse(sql).accesses.into_iter();
        let found = accesses.map(|access| format!("{:?} {}", access.verb, access.name.object));
        assert_eq!(found.collect::<String>(), expected, "{sql}");
    }
}

#[test]
fn an_upsert_overwrites_unless_it_uses_the_old_value() {
    for (value, overwrites) in [("VALUES(n)", true), ("new.n", true), ("n + VALUES(n)", false)] {
        let sql = format!("INSERT t SET n = 1 AS new ON DUPLICATE KEY UPDATE n = {value}");
        assert_eq!(parse(&sql).accesses[0].overwrites, overwrites, "{value}");
    }
}

#[test]
fn literals_are_decoded() {
    let parsed = parse(r#"DO 'a''\'\n', "b", x'63', 0x64, _binary'\0', 1--2"#);
    let expected = ["a''\n", "b", "c", "d", "\0", "1", "2"];
    assert_eq!(parsed.operands, expected.map(|text| Operand::Literal(text.into())));
    assert_eq!(split(br"DO '\'; DO 1", false).len(), 2);
}

#[test]
fn the_effect_on_the_session_is_found() {
    for (sql, expected) in [
        ("START TRANSACTION", Control::ImplicitCommit),
        ("ALTER TABLE event ADD n int", Control::ImplicitCommit),
        ("CREATE TEMPORARY TABLE t (n int)", Control::None),
        ("SET NAMES utf8, @@session.autocommit = ON", Control::EnableAutocommit),
        ("SET autocommit = 0", Control::None),
        ("ROLLBACK WORK TO SAVEPOINT `A`", Control::RollbackTo("a".into())),
        ("use Shop", Control::Use("Shop".into())),
    ] {
        assert_eq!(parse(sql).control, expected, "{sql}");
    }
}

#[test]
fn a_file_is_split_as_the_client_splits_it() {
    let file = "/*M!999999\\- enable the sandbox mode */\n-- it's a dump\n\
        /*!40101 SET NAMES utf8 */;\r\nDELIMITER $$\r\n\
        CREATE PROCEDURE p() BEGIN DO 1;\nEND$$\ndelimiter ;;\n\
        /*!50003 CREATE*/ /*!50003 TRIGGER t BEGIN DO 1; END */;;\nDELIMITER ;\n\
        CREATE USER a; SET GLOBAL sql_mode = ''; START REPLICA;\nsource other.sql";
    let mut lexer = MySqlLexer::new(file.as_bytes());
    let found: Vec<String> = std::iter::from_fn(|| FileStatement::read(&mut lexer))
        .map(|statement| format!("{} {:?}", statement.line(file), statement.treatment))
        .collect();
    let expected = "3 Run, 5 Program, 8 Program, 10 Skip, 10 Setting, 10 Skip, 11 Refuse";
    assert_eq!(found.join(", "), expected);
}
