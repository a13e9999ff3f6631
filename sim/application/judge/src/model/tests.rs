//! Which rows with a time to live are outputs.

use std::sync::Arc;
use std::time::Duration;

use seedlog::time::Instant;

use super::Role::{self, Sink, State, Transient};
use crate::call::{Access, Call, Operation, Protocol};
use crate::fields::column_path;
use crate::fixtures::add_column;
use crate::history::{Destination, Fields, History, Partition, Row, Tables, Trace};
use crate::tokens::token;

const MINUTE: Option<Duration> = Some(Duration::from_secs(60));
const DAY: Option<Duration> = Some(Duration::from_secs(86_400));

/// A write for each input, with its time to live.
#[derive(Clone, Copy, Debug)]
enum Write {
    Marker(Option<Duration>),
    Record(Option<Duration>),
    Counter(Option<Duration>),
}
use Write::{Counter, Marker, Record};

/// Returns a history in which each write has its own table, whose name is its index.
fn history(writes: &[Write], is_atomic: bool) -> History {
    let mut history = History::default();
    let mut tables = Tables::new();
    for input in 0..4 {
        let partition = Partition { topic: "orders".into(), index: 0 };
        history.inputs_mut().push(Trace::new(Instant::ZERO, None, partition));
        for (number, &write) in writes.iter().enumerate() {
            let (Marker(expiry) | Record(expiry) | Counter(expiry)) = write;
            let is_counter = matches!(write, Counter(_));
            let inputs = if is_counter { Vec::new() } else { vec![input] };
            let value = if matches!(write, Record(_)) { r#"{"a":1,"b":2}"# } else { "1" };
            let mut fields = Fields::new();
            add_column(&mut fields, "key", Some(token(input).as_bytes()));
            add_column(&mut fields, "value", Some(value.as_bytes()));
            let table = Arc::make_mut(tables.entry(number.to_string().into()).or_default());
            table.key.insert(column_path("key"));
            table.rows.push(Row {
                inputs: inputs.clone(),
                fields: fields.into(),
                expiry,
                ..Row::default()
            });
            let operation = Operation {
                protocol: Protocol::Store,
                dependency: "store".into(),
                access: if is_counter { Access::Update } else { Access::Insert },
                verb: "SET".into(),
                object: number.to_string().into(),
            };
            let index = history.calls().len();
            let call = Call {
                inputs,
                transaction: if is_atomic { input } else { index }.try_into().unwrap(),
                is_conditional: matches!(write, Marker(_)),
                overwrites: !is_counter,
                committed: Some(Instant::ZERO),
                ..Call::new(Instant::ZERO, "app#1".into(), operation)
            };
            history.record_call(index, call, Instant::ZERO);
        }
    }
    history.set_tables(tables, Instant::ZERO);
    history
}

fn roles(writes: &[Write]) -> Vec<Role> {
    super::tables::of(&history(writes, false)).into_values().map(|choice| choice.role).collect()
}

#[test]
fn markers_caches_and_rate_limits_beside_an_output_are_transient() {
    for write in [Marker(MINUTE), Marker(DAY), Record(MINUTE), Counter(MINUTE)] {
        assert_eq!(roles(&[write, Record(None)]), [Transient, Sink], "{write:?}");
    }
}

#[test]
fn what_is_kept_for_long_is_judged() {
    let writes = [Marker(None), Record(DAY), Counter(DAY), Record(None)];
    assert_eq!(roles(&writes), [Sink, Sink, State, Sink]);
}

#[test]
fn the_only_result_is_judged_however_soon_it_expires() {
    assert_eq!(roles(&[Record(MINUTE), Marker(None), Counter(None)]), [Sink, Sink, State]);
    assert_eq!(roles(&[Counter(MINUTE), Marker(DAY)]), [State, Transient]);
}

#[test]
fn an_expiring_marker_stands_only_for_totals_in_its_transaction() {
    assert_eq!(roles(&[Marker(DAY)]), [Transient]);
    let writes = [Marker(DAY), Counter(None)];
    assert_eq!(roles(&writes), [Transient, State]);
    assert_eq!(super::tables::of(&history(&writes, true))["0"].role, Sink);
}

#[test]
fn a_row_is_lost_only_if_it_disappears_before_it_expires() {
    let mut history = history(&[Record(MINUTE), Record(DAY)], false);
    history.set_tables(Tables::new(), Instant::ZERO + Duration::from_secs(61));
    let tables = ["0", "1"].map(|name| Destination::Table(name.into()));
    assert_eq!(tables.map(|table| history.inputs()[0].arrivals(&table).len()), [1, 0]);
}

#[test]
fn appends_and_sums_are_no_caches() {
    let mut history = history(&[Record(MINUTE), Counter(MINUTE), Record(None)], false);
    for call in history.calls_mut() {
        call.overwrites = false;
        add_column(Arc::make_mut(&mut call.sent), "key", Some(b"sales"));
        add_column(Arc::make_mut(&mut call.sent), "amount", Some(b"25"));
    }
    assert_eq!(
        Vec::from_iter(super::tables::of(&history).into_values().map(|choice| choice.role)),
        [Sink, State, Sink]
    );
}
