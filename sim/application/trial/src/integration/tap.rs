//! Records the connections between the tests and the servers that they have started.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use bytes::{Buf as _, Bytes};
use seedlog::ids::TopicRef;
use seedlog::message::Request;
use seedlog_isolation::Acceptor;
use seedlog_proxy::{Exchange, exchanges};
use seedlog_wire::{Body, Role, ServerContext, decode_request};

use super::SeenRecord;
use crate::cluster::stored_records;
use crate::process::lock;

/// A build tool sends much to its own workers, so only this much of each direction is kept.
const MAX_BYTES: usize = 1 << 20;
const MAX_CONNECTIONS: usize = 500;

type Recorded = Arc<Mutex<Vec<u8>>>;

#[derive(Clone, Default)]
struct Connection {
    sent: Recorded,
    received: Recorded,
}

#[derive(Default)]
pub struct Tap {
    connections: Mutex<Vec<Connection>>,
}

/// Copies one direction of a connection until it ends.
fn relay(from: Arc<TcpStream>, to: Arc<TcpStream>, recorded: Recorded) {
    let _ = to.set_nodelay(true);
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = (&*from).read(&mut buffer) {
            let mut recorded = lock(&recorded);
            let room = MAX_BYTES - recorded.len();
            recorded.extend_from_slice(&buffer[..length.min(room)]);
            drop(recorded);
            if (&*to).write_all(&buffer[..length]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    });
}

/// Returns the records that a client has sent, if it speaks Kafka's protocol.
fn produced(mut sent: Bytes) -> Vec<SeenRecord> {
    let mut records = Vec::new();
    let server = ServerContext::new(Role::Broker);
    while let Ok(Ok(length)) = sent.try_get_u32().map(usize::try_from)
        && length <= sent.len()
    {
        let decoded = decode_request(sent.split_to(length), &server, &"".into(), || [0; 16]);
        let Ok(Body::Request(request)) = decoded.map(|incoming| incoming.body) else { continue };
        let Request::Produce(produce) = &*request else { continue };
        for partition in &produce.partitions {
            let topic = if let TopicRef::Name(name) = &partition.topic { name } else { "" };
            let stored =
                stored_records(partition.records.chunks(), partition.partition).into_iter();
            records.extend(stored.filter_map(|record| SeenRecord::new(topic, record)));
        }
    }
    records
}

impl Tap {
    /// Returns what connects a client to a server.
    pub fn acceptor(&self, server: TcpStream) -> Acceptor {
        let connection = Connection::default();
        let mut connections = lock(&self.connections);
        if connections.len() < MAX_CONNECTIONS {
            connections.push(connection.clone());
        }
        Box::new(move |client| {
            let (client, server) = (Arc::new(client), Arc::new(server));
            relay(client.clone(), server.clone(), connection.sent);
            relay(server, client, connection.received);
        })
    }

    pub fn records(&self) -> Vec<SeenRecord> {
        let connections = lock(&self.connections);
        connections.iter().flat_map(|it| produced(lock(&it.sent).clone().into())).collect()
    }

    pub fn exchanges(&self) -> Vec<Exchange> {
        let connections = lock(&self.connections);
        let parsed = connections.iter().flat_map(|Connection { sent, received }| {
            exchanges(lock(sent).clone(), lock(received).clone())
        });
        parsed.flatten().collect()
    }
}
