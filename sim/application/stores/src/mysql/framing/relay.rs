//! Queues a response for the client, and collects the values in it.

use std::io;

use crate::mysql::wire::packet::Channel;
use crate::mysql::wire::response::{Part, Receiver};
use crate::mysql::wire::values::{Type, binary_row, text_row, with_uuid_as_text};

/// The number of bytes of a response that are held back until the test has seen its end.
const MAX_HELD: usize = 4 << 20;
/// The number of bytes of rows whose values are collected.
const MAX_CAPTURE: usize = 16 << 20;

#[derive(Default)]
pub struct Capture {
    pub is_binary: bool,
    /// It is empty if there is no result set.
    pub columns: Vec<Type>,
    pub row_count: u64,
    pub values: Vec<Vec<u8>>,
    size: usize,
}

impl Capture {
    pub fn binary(columns: Vec<Type>) -> Capture {
        Capture { is_binary: true, columns, ..Capture::default() }
    }

    fn add_row(&mut self, packet: &[u8]) {
        self.row_count += 1;
        if self.size < MAX_CAPTURE {
            self.size += packet.len();
            let row =
                if self.is_binary { binary_row(packet, &self.columns) } else { text_row(packet) };
            self.values.extend(row.into_iter().flatten().flatten().map(with_uuid_as_text));
        }
    }
}

pub struct Relay<'a> {
    pub client: &'a mut Channel,
    pub capture: &'a mut Capture,
}

impl Receiver for Relay<'_> {
    fn receive(&mut self, part: Part, packet: &[u8]) {
        match part {
            Part::ColumnCount => self.capture.columns.clear(),
            Part::Column => self.capture.columns.extend(Type::of_column(packet)),
            Part::Row => self.capture.add_row(packet),
            Part::Separator => {}
        }
        self.client.queue(packet);
        if self.client.peer.output.len() > MAX_HELD {
            // The test needs the outcome even if the client has disconnected.
            let _ = self.client.peer.flush();
        }
    }

    fn send_file(&mut self, request: &[u8], server: &mut Channel) -> io::Result<()> {
        self.client.send(request)?;
        let mut file = Vec::new();
        loop {
            let part = self.client.read()?;
            server.send(&part)?;
            if part.is_empty() {
                break;
            } else if file.len() < MAX_CAPTURE {
                file.extend(part);
            }
        }
        let fields = file.split(|byte| b"\t\r\n".contains(byte));
        self.capture.values.extend(fields.filter(|field| !field.is_empty()).map(Vec::from));
        Ok(())
    }
}
