//! The socket between the proxy and a broker.

use std::io;
use std::net::SocketAddr;
use std::sync::mpsc;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::server::requests::next_frame;
use crate::server::socket::{READ_SIZE, SocketEvent};

pub enum Event {
    Client(SocketEvent),
    Response { conn: u32, frame: Bytes },
    BrokerClosed { conn: u32 },
    Unreachable { address: SocketAddr, error: io::Error },
}

impl From<SocketEvent> for Event {
    fn from(event: SocketEvent) -> Event {
        Event::Client(event)
    }
}

/// Connects to a broker. The socket closes when the sender is dropped and its frames are written.
pub fn connect(
    conn: u32,
    address: SocketAddr,
    events: mpsc::Sender<Event>,
) -> UnboundedSender<Bytes> {
    let (sender, requests) = unbounded_channel();
    tokio::spawn(async move {
        match TcpStream::connect(address).await {
            Ok(stream) => relay(conn, stream, requests, &events).await,
            Err(error) => drop(events.send(Event::Unreachable { address, error })),
        }
        let _ = events.send(Event::BrokerClosed { conn });
    });
    sender
}

async fn relay(
    conn: u32,
    mut stream: TcpStream,
    mut requests: UnboundedReceiver<Bytes>,
    events: &mpsc::Sender<Event>,
) {
    let _ = stream.set_nodelay(true);
    let (mut reader, mut writer) = stream.split();
    let write = async {
        while let Some(frame) = requests.recv().await
            && writer.write_all(&frame).await.is_ok()
        {}
    };
    let read = async {
        let mut buffer = BytesMut::new();
        while let Ok(next) = next_frame(&mut buffer) {
            if let Some(frame) = next {
                let _ = events.send(Event::Response { conn, frame });
                continue;
            }
            buffer.reserve(READ_SIZE);
            if !matches!(reader.read_buf(&mut buffer).await, Ok(1..)) {
                return;
            }
        }
    };
    tokio::select! {
        () = write => {}
        () = read => {}
    }
}
