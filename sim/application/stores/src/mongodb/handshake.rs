//! Keeps drivers connected to the proxy.

use std::io;

use seedlog_proxy::Link;

use super::bson::{Document, Value};
use super::client::Client;
use super::wire::Message;

/// How many milliseconds late a timeout of the server can be with a simulated clock.
const TIMER_SLACK: i64 = 5000;

pub fn is_hello(command: &Document) -> bool {
    matches!(command.first_name(), "hello" | "isMaster" | "ismaster")
}

/// Relays `hello`, and replaces the server's address in the response.
pub fn hello(link: &Link, server: &mut Client, mut request: Message) -> io::Result<Message> {
    // A driver closes all its connections if the response to its monitor is late.
    let _wait = match request.body.get("maxAwaitTimeMS").integer() {
        Some(time) if time >= 2 * TIMER_SLACK && link.clock.is_simulated() => {
            request.body.set("maxAwaitTimeMS", (time - TIMER_SLACK).into());
            None
        }
        Some(_) => Some(link.clock.await_server()),
        None => None,
    };
    request.body.remove("compression");
    let mut response = server.exchange(&request)?;
    if response.body.has("hosts") {
        let address = Value::from(link.proxy_address()?.to_string());
        response.body.set("hosts", vec![address.clone()].into());
        response.body.set("primary", address.clone());
        response.body.set("me", address);
    }
    Ok(response)
}
