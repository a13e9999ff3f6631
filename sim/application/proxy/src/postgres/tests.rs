//! Tests of what is extracted from SQL and from values.

use proptest::prelude::*;

use super::context::Context;
use super::portal::{Portal, Prepared};
use super::settings::Settings;
use super::values::{Capture, Values, decode};
use crate::sql::parse;

/// Each query is followed by its verbs, objects, values and filters. `!` means that it overwrites.
const CASES: &str = r#"
/* a /* ; */ */ INSERT INTO s."T""x" (a) VALUES ('it''s', E'\x41\'', $q$;$q$) -- 1
    Insert T"x [it's A' ;] []!
select a1_0.id, extract(day from d) from public.a a1_0 where (a1_0.id=1) and n>=2 limit 3
    Select a [1 2 3] [1]
update only a set n = 1 where id = ('2'::int4)
    Update a [1 2] [2]!
update a set x = 1, n = (a.n + 2)
    Update a [1 2] []
insert into a values ('\x31323334') on conflict (id) do update set n = excluded.n
    Insert a [1234] []!
with d as (delete from a where id = 1 returning *) insert into b select * from d
    Delete a [1] [1], Insert b [1] []!
with recursive x(i) as (select * from a) select * from x
    Select a [] []
select exists(select from a where id = any(array[1, 2]))
    Select a [1 2] [1 2]
create function pay(int) as ''; select pay(1); select * from s.pay(2); call p(); do $$x$$
    Call pay [1] [], Call pay [2] [], Call p [] [], Call DO [x] []
select 1; select now(), nextval('s'); select * from pg_catalog.pg_type; truncate table a, b
    Delete a [] [], Delete b [] []
prepare p(int) as delete from a where id = $1 or x = $1; execute p(7)
    Delete a [7] [7]
explain delete from a; explain (analyze) delete from b; refresh materialized view v; novel 1
    Delete b [] [], Call v [] [], Call  [1] []
create table a (x int); create temp table b as select 1; select 2 into c; notify n, 'x'; lock a
    Insert b [1] []!, Insert c [2] []!
declare c cursor for table a; fetch 5 from c
    Select a [] []
select data from pg_logical_slot_peek_changes('s', null, 9)
    Select replication slot [] []
copy a (x) from stdin; copy (select * from b) to stdout
    Insert a [] []!, Select b [] []
create procedure p() begin atomic select 1; delete from a; end; table b
    Select b [] []
"#;
const NUMERIC: &[u8] = b"\0\x02\0\x02\0\0\0\x02\0\x07\0\x0c";
const ARRAY: &[u8] = b"\0\0\0\x01\0\0\0\0\0\0\x06\xa4\0\0\0\x01\0\0\0\x01\0\0\0\x0c";
const COPY: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x02\xff\xff\xff\xff\0\0\0\x24";

fn text(values: &Values) -> String {
    String::from_utf8_lossy(&values.join(&b' ')).into()
}

fn describe(sql: &[u8]) -> String {
    let portals = Portal::bind_all(&parse(sql), &Prepared::new(), &mut Context::default());
    let statements = portals.iter().flat_map(|portal| &portal.statements).map(|s| {
        let suffix = if s.overwrites { "!" } else { "" };
        format!("{:?} {} [{}] [{}]{suffix}", s.verb, s.object, text(&s.values), text(&s.filter))
    });
    Vec::from_iter(statements).join(", ")
}

fn copied(data: &[u8]) -> String {
    let mut capture = Capture::default();
    data.chunks(3).for_each(|chunk| capture.copy_data(chunk));
    text(&capture.finish())
}

#[test]
fn statements_are_classified() {
    for case in Vec::from_iter(CASES.trim().lines()).chunks(2) {
        assert_eq!(describe(case[0].as_bytes()), case[1].trim(), "{}", case[0]);
    }
}

#[test]
fn synchronous_commit_is_followed() {
    let mut settings = Settings::of_startup(b"options\0-c synchronous-commit=off\0\0");
    for (sql, is_off) in [
        ("select 1", true),
        ("SET synchronous_commit TO on", false),
        ("set local synchronous_commit = 'OFF'", true),
        ("select set_config('synchronous_commit', 'off', true)", true),
        ("select 1", false),
        ("discard all", true),
    ] {
        let portals =
            Portal::bind_all(&parse(sql.as_bytes()), &Prepared::new(), &mut Context::default());
        settings.apply(&portals[0].setting);
        assert_eq!(settings.end_transaction(), Some(is_off), "{sql}");
    }
}

#[test]
fn deep_nesting_is_bounded() {
    for prefix in
        ["(", "select where (", "select * from (", "with a as (", "copy ", "prepare a as "]
    {
        describe(prefix.repeat(20_000).as_bytes());
    }
}

#[test]
fn values_are_decoded() {
    assert_eq!(text(&decode(NUMERIC)), "700120000.00");
    assert_eq!(copied(&[COPY, ARRAY, NUMERIC, b"\xff\xff"].concat()), "700120000.00");
    assert_eq!(copied(b"123456789\t\\N\n\\\\x61626364\tx\n"), "123456789 abcd x");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn fuzz_sql(
        parts in prop::collection::vec((0..CASES.len(), 0..60_usize), 0..6),
        noise in r#"[-eEuUx'"$\\/*();=0-9é ]{0,12}"#,
    ) {
        for line in CASES.trim().lines().step_by(2) {
            let mut sql = line.as_bytes().to_vec();
            for &(start, length) in &parts {
                let at = start % sql.len();
                sql.splice(at..at, CASES.bytes().skip(start).take(length));
            }
            describe(&sql);
        }
        describe(noise.as_bytes());
    }

    #[test]
    fn fuzz_values(edits in prop::collection::vec((0..65_usize, any::<u8>()), 0..4)) {
        let mut bytes = [COPY, ARRAY, NUMERIC].concat();
        edits.into_iter().for_each(|(index, byte)| bytes[index] = byte);
        copied(&bytes);
    }

    #[test]
    fn integers_are_unchanged(number: u64) {
        assert_eq!(decode(&number.to_be_bytes()), [number.to_be_bytes()]);
    }
}
