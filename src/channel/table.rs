//! A snapshot test of a connection's state transitions.

use std::fmt::Write as _;
use std::format;
use std::string::String;

use super::*;
use crate::message::metadata::MetadataRequest;

type Pool = Channels<u8, &'static str>;
type Trigger = (&'static str, fn(&mut Pool, &mut Effects));

const NOW: Instant = Instant::from_nanos(1_000_000_000_000);
const PEER: u8 = 7;

fn rng() -> Rng {
    Rng::from_number(1)
}

fn endpoint() -> Endpoint {
    Endpoint { host: "b1".into(), port: 9092 }
}

/// Returns the pool's most recent connection.
fn last_conn(pool: &Pool) -> ConnId {
    ConnId::outbound(1, pool.next_conn.saturating_sub(1))
}

fn sends(pool: &mut Pool, out: &mut Effects) {
    if pool.is_open(&PEER) {
        let topics = None;
        let request = MetadataRequest { topics, allow_auto_topic_creation: false };
        let deadline = NOW + Duration::from_secs(1);
        pool.send(&PEER, Arc::new(Request::Metadata(request)), deadline, "tag", out);
    }
}

fn expires(pool: &mut Pool, seconds: u64, out: &mut Effects) {
    pool.expire(NOW + Duration::from_secs(seconds), &mut rng(), out);
}

const TRIGGERS: &[Trigger] = &[
    ("ready()", |pool, out| {
        pool.ready(NOW, &PEER, &endpoint(), out);
    }),
    ("ready(), a minute later", |pool, out| {
        pool.ready(NOW + Duration::from_secs(60), &PEER, &endpoint(), out);
    }),
    ("opened", |pool, _| {
        pool.opened(last_conn(pool));
    }),
    ("opened, another connection", |pool, _| {
        pool.opened(ConnId::outbound(1, 99));
    }),
    ("sends", sends),
    ("response", |pool, _| {
        let last = pool.next_correlation.wrapping_sub(1);
        pool.answered(last_conn(pool), CorrelationId(last));
    }),
    ("response, unknown request", |pool, _| {
        pool.answered(last_conn(pool), CorrelationId(99));
    }),
    ("closed by the peer", |pool, _| drop(pool.closed(NOW, last_conn(pool), &mut rng()))),
    ("closed, another connection", |pool, _| {
        pool.closed(NOW, ConnId::outbound(1, 99), &mut rng());
    }),
    ("request timeout", |pool, out| expires(pool, 1, out)),
    ("connection timeout", |pool, out| expires(pool, 10, out)),
    ("close()", |pool, out| drop(pool.close(&PEER, out))),
];

fn starts() -> [(&'static str, Pool); 6] {
    let backoff = Backoff { base: Duration::from_millis(50), max: Duration::from_secs(1) };
    let unknown = Pool::new(1, backoff);
    let mut out = Effects::new();
    let mut dialling = unknown.clone();
    dialling.ready(NOW, &PEER, &endpoint(), &mut out);
    let mut open = dialling.clone();
    open.opened(last_conn(&open));
    let mut busy = open.clone();
    sends(&mut busy, &mut out);
    let mut down = open.clone();
    down.closed(NOW, last_conn(&down), &mut rng());
    let mut again = down.clone();
    again.ready(NOW + Duration::from_secs(1), &PEER, &endpoint(), &mut out);
    [
        ("Unknown", unknown),
        ("Dialling", dialling),
        ("Open", open),
        ("Open, in flight", busy),
        ("Down, backing off", down),
        ("Dialling again", again),
    ]
}

fn describe(pool: &Pool) -> String {
    let Some(channel) = pool.get(&PEER) else { return "Unknown".into() };
    let state = match channel.state {
        State::Down { until } if until > NOW => "Down, backs off",
        State::Down { .. } => "Down",
        State::Dialling { .. } => "Dialling",
        State::Open { .. } => "Open",
    };
    format!("{state}, {} in flight, {} failures", channel.in_flight.len(), channel.failures)
}

#[test]
fn the_transition_table_is_known() {
    let mut table = String::new();
    for (name, start) in starts() {
        writeln!(table, "{name}: {}", describe(&start)).unwrap();
        for (event, trigger) in TRIGGERS {
            let mut pool = start.clone();
            let mut out = Effects::new();
            trigger(&mut pool, &mut out);
            let mut line = describe(&pool);
            for effect in out.as_slice() {
                if let Effect::Connect { .. } = effect {
                    line.push_str(", connects");
                } else if let Effect::Close { .. } = effect {
                    line.push_str(", closes");
                }
            }
            if line != describe(&start) {
                writeln!(table, "  {event:<28} -> {line}").unwrap();
            }
        }
    }
    insta::assert_snapshot!(table);
}
