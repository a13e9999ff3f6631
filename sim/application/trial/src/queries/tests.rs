//! Runs the probes of many queries on one set of data, and judges them.

use seedlog_judge::untested::{missing_data, mistakes_in};
use seedlog_stores::{ResultColumn, ResultSet, ValueKind};

use super::sqlite::{Sqlite, query_error};
use crate::history::Evaluations;
use crate::invariant::{Condition, Invariant, Mentions, Requirement};
use crate::probes::{Analysis, Dialect, Probe};
use crate::undecided::{ReasonId, UndecidedReason};

const BALANCE: &str = r#"{"id":"7","balance":"-20.00","limit":"100","cents":-2000,"ok":true,
    "note":null,"day":"2024-01-02","order":{"totalCents":5},"items":[{"price":"1.50"}]}"#;

/// Only a column `amount` has numbers.
fn table<const N: usize>(names: [&str; N], rows: &[[&str; N]]) -> ResultSet {
    let mut table = ResultSet::default();
    table.columns.extend(names.map(|name| {
        let kind = if name == "amount" { ValueKind::Number } else { ValueKind::Text };
        ResultColumn::new(name.into(), kind)
    }));
    table.rows.extend(rows.iter().map(|row| row.map(|value| Some(value.into())).into()));
    table
}

fn database() -> Sqlite {
    let mut sqlite = Sqlite::new(Mentions::default()).unwrap();
    let records = [["in", "7", r#"{"id":7,"amount":120}"#], ["out", "7", BALANCE]];
    sqlite.set_table("records", table(["topic", "key", "value"], &records)).unwrap();
    sqlite.set_table("accounts", table(["id", "amount"], &[["7", "40"], ["10", "40"]])).unwrap();
    sqlite.set_table("ledger", table(["account", "amount"], &[])).unwrap();
    sqlite.set_table("refunds", table(["account", "amount"], &[])).unwrap();
    sqlite
}

struct Reasons {
    mistakes: Vec<UndecidedReason>,
    missing: Vec<UndecidedReason>,
}

fn judge(condition: Condition, sql: &str) -> Reasons {
    let mut sqlite = database();
    let mut evaluations = Evaluations::default();
    evaluations.seen.extend(sqlite.query(sql, 1).expect(sql).rows.first().map(|_| 0));
    let Analysis { requirements, probes, .. } = Analysis::of(sql, condition, Dialect::Sqlite, 0);
    for probe in probes {
        let sample =
            probe.run(|sql| sqlite.query(sql, Probe::MAX_ROWS.into()).map_err(query_error));
        evaluations.samples.extend(sample.map(|sample| (probe.id, sample)));
    }
    evaluations.record_start();
    let mentions = Mentions { requirements, ..Mentions::default() };
    let invariant = Invariant { name: "rule".into(), condition, is_embedded: true, mentions };
    let mistakes = mistakes_in(0, &invariant, &evaluations);
    let missing = missing_data(&[invariant], &evaluations);
    Reasons { mistakes, missing: missing.into_iter().filter_map(|data| data.reason).collect() }
}

/// Checks queries that end with semicolons. A mere condition is about the topic `out`.
fn expect(condition: Condition, expected: Option<ReasonId>, queries: &str) {
    let mut wrong = Vec::new();
    for text in queries.split_terminator(';').map(str::trim) {
        let is_query = text.starts_with("select") || text.starts_with("with");
        let start = if is_query { "" } else { "select * from records where topic = 'out' and " };
        let Reasons { mistakes, missing } = judge(condition, &format!("{start}{text}"));
        let all = [mistakes, missing].concat();
        if all.first().map(|reason| reason.id) != expected {
            wrong.push(format!("{text}: {all:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_path_without_a_value_is_found_in_each_spelling() {
    let queries = "
        value ->> 'cent' < 0;
        VALUE->>'$.cent' /* or */ < 0;
        json_extract(value, '$.cent') < 0;
        value -> 'order' ->> 'cents' < 0;
        value ->> '$.items[0].cost' < 0;
        coalesce(cast(value ->> 'total' as numeric), 0) < 0;
        json_array_length(value, '$.lines') = 0;
        value ->> 'amount' < 0;
        value ->> 'note' = 'bad';
        value ->> 'cents' < 0 or value ->> 'debt' > 0;
        value ->> 'cents' < 0 and value ->> 'balanse' is not null;
        select 1 from records r, json_each(r.value, '$.lines') i where i.value ->> 'price' = 'x';
        select 1 from records r, json_each(r.value, '$.items') i where i.value ->> 'cost' < 0;
        select key from records group by key having sum(value ->> 'paid') > 100;
        select value ->> 'paid' as paid from records where paid > 100;
        with a as (select value v from records), b as (select v ->> 'x' x from a)
            select * from b where x < 0;
        select 1 from records a join records b on a.value ->> 'amount' = b.value ->> 'amount'
            where a.topic = 'in' and b.topic = 'out';
        select * from accounts where id not in (select value ->> 'account' from records);
        select 1 from records r where exists (select 1 from accounts where id = r.value ->> 'x');";
    expect(Condition::Never, Some(ReasonId::UnknownFieldInQuery), queries);
}

#[test]
fn only_a_misspelled_path_is_certain_before_the_faults() {
    let reasons = |path| {
        judge(Condition::Never, &format!("select 1 from records where value ->> '{path}' < 0"))
    };
    for path in ["cent", "Cents", "totalCents", "$.order.total_cents"] {
        assert!(reasons(path).mistakes[0].text.contains("did you mean"), "{path}");
    }
    for path in ["retries", "note", "$.refund.cents", "$.order.x", "ip"] {
        assert_eq!(reasons(path).mistakes, []);
        assert_eq!(reasons(path).missing.len(), 1);
    }
}

#[test]
fn text_that_is_compared_with_a_number_is_found() {
    let queries = "
        value ->> 'balance' < 0;
        100 <= json_extract(value, '$.balance');
        (value ->> 'balance') not between -5 and 100;
        value ->> 'limit' in (100, 200);
        value ->> 'limit' is 100;
        value -> 'cents' < 0;
        value ->> 'cents' > '0';
        value ->> 'ok' = 'false';
        value ->> 'day' < 0;
        value ->> 'balance' > '100';
        value ->> 'balance' > value ->> 'limit';
        value ->> 'balance' < value ->> 'cents' / 100;
        coalesce(value ->> 'balance', 0) < 0;
        case when value ->> 'balance' < 0 then 1 end;
        key > 10;
        value ->> 'id' in (select value ->> 'id' from records where topic = 'in');
        select * from records where value ->> 'id' < 0;
        select key from records group by key having min(value ->> 'balance') < 0;
        select max(value ->> 'balance') high from records group by key having high < 0;
        with b(n) as (select value ->> 'balance' from records) select * from b where n < 0;
        select * from (select value ->> 'balance' as n from records) where n < 0;
        select 1 from records a join records b on a.value ->> 'id' = b.value ->> 'id'
            where a.topic = 'in' and b.topic = 'out';";
    for condition in [Condition::Never, Condition::NeverAtRest, Condition::Sometimes] {
        expect(condition, Some(ReasonId::TextComparedWithNumber), queries);
    }
}

#[test]
fn a_condition_on_an_empty_table_is_found() {
    let queries = "
        select * from ledger where amount < 0;
        select account from ledger join accounts on id = account where accounts.amount < 0;
        select 1 from accounts a, main.ledger as l where a.id = l.account;
        select 1 from accounts left join ledger l on id = account where l.amount < 0;
        select account from ledger group by account having count(*) > 1;
        select 1 from accounts where (select count(*) from ledger where account = id) > 1;
        select 1 from accounts left join ledger l on id = account
            group by id having sum(l.amount) > 100;
        select sum(amount) from ledger having sum(amount) <> 0;
        select * from accounts where id in (select account from ledger);
        select * from accounts where exists (select 1 from ledger where account = id);
        select * from accounts where amount <> (select sum(amount) from ledger);
        select * from ledger where account not in (select id from accounts);
        select account from ledger except select id from accounts;
        select id from accounts intersect select account from ledger;
        select 1 from accounts where amount < 0 union all select 1 from ledger where amount < 0;
        with l as (select * from ledger) select * from l where amount < 0;
        select 1 where (select count(*) from ledger) <> (select count(*) from refunds);
        select * from records where topic = 'dlq' and value ->> 'cents' < 0;
        select token from calls where status = 201 group by token having count(*) > 1;";
    expect(Condition::Never, Some(ReasonId::EmptyTableInQuery), queries);
}

#[test]
fn a_sound_rule_has_no_reason() {
    let queries = "
        select * from ledger;
        select count(*) from ledger having count(*) > 0;
        select * from ledger union select * from refunds;
        select 1 where exists (select 1 from ledger);
        select 1 where (select count(*) from ledger) > 0;
        select value ->> 'error' from records where topic = 'dlq' or topic like '%.DLT';
        select * from calls where method = 'POST' and path = '/refunds';
        select * from accounts where id not in (select account from ledger where amount > 0);
        select * from accounts where not exists (select 1 from ledger where account = id);
        select 1 from accounts left outer join ledger l on id = account where l.account is null;
        select 1 from ledger l right join accounts on id = account where l.account is null;
        select id from accounts except select account from ledger;
        select * from accounts where amount <> 40 + (select coalesce(sum(amount), 0) from ledger);
        select * from accounts where amount < 0 or id in (select account from ledger);
        select 1 from (select * from accounts union all select * from ledger) where amount < 0;
        with bad as (select * from accounts where amount < 0) select 1 from bad, records;
        with recursive n(i) as (select 1 union select i + 1 from n where i < 3)
            select * from n where i > 5;
        select 1 from accounts a, accounts b where a.id < b.id and a.amount <> b.amount;
        select 1 from accounts, records where amount < value ->> 'balance' and amount > '0';
        select 1 from records where topic = 'in' and key = value ->> 'id';
        select 1 from records where value ->> 'amount' > 0 and value ->> 'id' < 0;
        select 1 from records a, records b where a.value ->> 'id' = b.value ->> 'id';
        select value ->> 'shown' from records where value ->> 'cents' < 0;
        select key from records group by key having sum(value ->> 'balance') < 0;
        cast(value ->> 'balance' as numeric) < 0;
        value ->> 'balance' + 0 < 0;
        value ->> 'day' > '2024' and value ->> 'limit' <> '5' and value ->> 'ok' = false;
        value ->> 'cents' = '' or value ->> 'ok' in (0, 'false');
        value ->> 'card' is not null;
        (value ->> 'error') is null and value ->> 'cents' < 0;
        key not in (select value ->> 'order' from records where topic = 'dlq');";
    expect(Condition::Never, None, queries);
}

#[test]
fn a_sometimes_query_must_be_able_to_return_nothing() {
    let always = "
        select count(*) from accounts where amount < 0;
        select coalesce(MAX(amount), 0) > 0 from accounts;
        select count(*) filter (where amount < 0) as n from accounts;
        select exists (select 1 from accounts where amount < 0);
        select 1;
        with n as (select count(*) from accounts) select * from n;
        select id from accounts where amount < 0 union select sum(amount) from accounts;
        select count(*) from ledger having count(*) >= 0;
        select 1 where not exists (select 1 from ledger);";
    expect(Condition::Sometimes, Some(ReasonId::SometimesAlwaysHasRow), always);
    let sound = "
        select * from accounts;
        select count(*) from accounts group by id;
        select count(*) from accounts having count(*) > 1;
        select count(*) over (), max(amount, 0), (select count(*) from ledger) from accounts;
        select * from (select count(*) n from accounts) where n > 0;
        select 1 where exists (select 1 from accounts);
        select * from ledger where amount > 0;
        value ->> 'retries' > 0;";
    expect(Condition::Sometimes, None, sound);
}

#[test]
fn the_paths_of_other_dialects_are_recognized() {
    for condition in [
        "(d.doc::jsonb #>> '{order,total}')::int < 0",
        "doc['order']['total']::int < 0",
        "jsonb_extract_path_text(doc, 'order', 'total') = 'x'",
        "doc @@ '$.order.total.double() < 0'",
        "jsonb_path_exists(doc, '$.order[*].total ? (@ < 0)')",
        "json_value(`doc`, \"$.order.total\" returning signed) < 0",
    ] {
        let sql = format!("select * from docs d where {condition}");
        let all = Analysis::of(&sql, Condition::Never, Dialect::Postgres, 0).requirements;
        let has_path = all.iter().any(|requirement| {
            matches!(requirement, Requirement::Field { path, .. } if path == "order.total")
        });
        assert!(has_path, "{condition}: {all:?}");
    }
}

proptest::proptest! {
    #[test]
    fn no_text_makes_the_analysis_panic(
        sql in "(select|with) ((select|from|where|as|union|all|left|join|on|not|in|is|between|and\
                |having|count|json_type|a|é|1|'b'|'|,|[.]|<|->|@>|@@|::|--|[(]a,[)]|[(][)]\
                |[(]select[)]|[(]with[)]|[(]select a from a[)]|\\[a\\]) ){0,20}"
    ) {
        for condition in [Condition::Never, Condition::Sometimes] {
            Analysis::of(&sql, condition, Dialect::Sqlite, 0);
        }
    }
}
