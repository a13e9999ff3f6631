//! A connection to the private server.

use std::io;
use std::sync::Arc;

use seedlog_proxy::{Address, Peer, Socket, invalid};

use super::bson::{Document, Value, document};
use super::wire::{Message, message_size};

pub const ADMIN: &str = "admin";
/// An insert ends after the document with which it reaches this size. That also keeps it below the
/// server's limit of 100,000 documents.
const BATCH_BYTES: usize = 400_000;

#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("{message} (error {code})")]
    Server { code: i64, message: String },
}

/// Reads the bytes of one message.
pub fn receive(peer: &mut Peer) -> io::Result<&[u8]> {
    let size = message_size(peer.peek(4)?).ok_or_else(|| invalid("invalid message size"))?;
    peer.take(size)
}

pub fn send(peer: &mut Peer, message: &Message) -> io::Result<()> {
    message.encode(&mut peer.output);
    peer.flush()
}

/// Returns the documents in a response with a cursor.
pub fn batch(response: &Document) -> &[Value] {
    let cursor = response.get("cursor");
    let first = cursor.get("firstBatch").items();
    if first.is_empty() { cursor.get("nextBatch").items() } else { first }
}

/// Returns the ID of the cursor in a response, unless it is exhausted.
pub fn open_cursor(response: &Document) -> Option<i64> {
    response.get("cursor").get("id").integer().filter(|id| *id != 0)
}

pub struct Client {
    pub peer: Peer,
}

impl Client {
    pub fn connect(address: &Address) -> io::Result<Client> {
        Ok(Client { peer: Peer::new(Arc::new(Socket::connect(address)?)) })
    }

    pub fn exchange(&mut self, request: &Message) -> io::Result<Message> {
        send(&mut self.peer, request)?;
        Message::decode(receive(&mut self.peer)?).ok_or_else(|| invalid("malformed response"))
    }

    /// Runs a command. It is an error if any of its writes fails.
    pub fn run(&mut self, database: &str, command: Document) -> Result<Document, ClientError> {
        let response = self.exchange(&Message::command(database, command))?.body;
        let error = match response.get("writeErrors").items().first().and_then(Value::document) {
            Some(error) => error,
            None if response.get("ok").is_true() => return Ok(response),
            None => &response,
        };
        Err(ClientError::Server {
            code: error.get("code").integer().unwrap_or(0),
            message: error.get("errmsg").text().unwrap_or_default().replace(char::is_control, " "),
        })
    }

    /// Runs a command, and reads its cursor to the end.
    pub fn query(&mut self, database: &str, command: Document) -> Result<Vec<Value>, ClientError> {
        let mut response = self.run(database, command)?;
        let mut documents = batch(&response).to_vec();
        while let Some(id) = open_cursor(&response) {
            let namespace = response.get("cursor").get("ns").text().unwrap_or_default();
            let collection = namespace.get(database.len() + 1..).unwrap_or_default();
            response =
                self.run(database, document!("getMore" => id, "collection" => collection))?;
            documents.extend_from_slice(batch(&response));
        }
        Ok(documents)
    }

    pub fn insert(
        &mut self,
        database: &str,
        collection: &str,
        documents: &[Value],
    ) -> Result<(), ClientError> {
        let mut encoded = Vec::new();
        let batches = documents.split_inclusive(|value| {
            if encoded.len() >= BATCH_BYTES {
                encoded.clear();
            }
            if let Some(document) = value.document() {
                document.encode(&mut encoded);
            }
            encoded.len() >= BATCH_BYTES
        });
        for batch in batches {
            self.run(database, document!("insert" => collection, "documents" => batch.to_vec()))?;
        }
        Ok(())
    }
}
