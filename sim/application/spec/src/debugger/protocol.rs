//! Follows the traffic of a debugger, to know when it has stopped the application.

use std::collections::BTreeMap;

use seedlog_judge::trial::Runtime;
use serde_json::Value;

const JDWP_HANDSHAKE: &[u8] = b"JDWP-Handshake";
const JDWP_REPLY: u8 = 0x80;
/// The command sets and the commands of JDWP that change the count of suspensions.
const COMPOSITE_EVENT: [u8; 2] = [64, 100];
const SUSPEND_COMMANDS: [[u8; 2]; 2] = [[1, 8], [11, 2]];
const RESUME_COMMANDS: [[u8; 2]; 2] = [[1, 9], [11, 3]];
const SUSPEND_NONE: u8 = 0;

const DAP_RESUME_COMMANDS: [&str; 5] = ["continue", "next", "stepIn", "stepOut", "disconnect"];

/// In a string of the application, the quotation marks would be escaped.
const INSPECTOR_PAUSED: &[u8] = br#"{"method":"Debugger.paused""#;
const INSPECTOR_RESUMED: &[u8] = br#"{"method":"Debugger.resumed""#;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sender {
    Debugger,
    Application,
}

/// The state of one connection.
pub struct Session {
    runtime: Runtime,
    /// The bytes that are not a whole message yet.
    partial: BTreeMap<Sender, Vec<u8>>,
    suspensions: usize,
    /// The commands that have no response yet.
    pending: usize,
}

fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    bytes.windows(part.len()).position(|window| window == part)
}

impl Session {
    pub const fn new(runtime: Runtime) -> Session {
        Session { runtime, partial: BTreeMap::new(), suspensions: 0, pending: 0 }
    }

    pub const fn is_suspended(&self) -> bool {
        self.suspensions > 0
    }

    /// Returns what the application must get if the debugger only closes its connection. debugpy
    /// would keep its threads stopped.
    pub fn disconnect_request(&self) -> Option<Vec<u8>> {
        let body = r#"{"seq":0,"type":"request","command":"disconnect","arguments":{}}"#;
        let is_needed = self.runtime == Runtime::Python && self.is_suspended();
        is_needed.then(|| format!("Content-Length: {}\r\n\r\n{body}", body.len()).into())
    }

    pub const fn awaits_response(&self) -> bool {
        self.pending > 0
    }

    pub fn observe(&mut self, sender: Sender, bytes: &[u8]) {
        let mut partial = self.partial.remove(&sender).unwrap_or_default();
        partial.extend_from_slice(bytes);
        if self.runtime == Runtime::Node {
            // Its commands are masked, so they are not counted.
            self.pending = usize::from(matches!(sender, Sender::Debugger));
        }
        let mut rest = &partial[..];
        while let Some(length) = match (self.runtime, sender) {
            (Runtime::Jvm, _) => self.read_jdwp(rest),
            (Runtime::Python, _) => self.read_dap(rest),
            (Runtime::Node, Sender::Application) => self.read_inspector(rest),
            (Runtime::Node | Runtime::Go, _) => Some(rest.len()).filter(|length| *length > 0),
        } {
            rest = &rest[length..];
        }
        self.partial.insert(sender, rest.to_vec());
    }

    /// Each of these returns the length of what it has read, or `None` if it needs more bytes.
    fn read_jdwp(&mut self, bytes: &[u8]) -> Option<usize> {
        if bytes.starts_with(JDWP_HANDSHAKE) {
            return Some(JDWP_HANDSHAKE.len());
        }
        let length = usize::try_from(u32::from_be_bytes(*bytes.first_chunk()?)).ok()?;
        let [flags, set, command, data @ ..] = bytes.get(8..length)? else { return Some(length) };
        let command = [*set, *command];
        if flags & JDWP_REPLY != 0 {
            self.pending = self.pending.saturating_sub(1);
            return Some(length);
        }
        self.pending += usize::from(command != COMPOSITE_EVENT);
        let is_stop = command == COMPOSITE_EVENT && data.first() != Some(&SUSPEND_NONE);
        if is_stop || SUSPEND_COMMANDS.contains(&command) {
            self.suspensions += 1;
        } else if RESUME_COMMANDS.contains(&command) {
            self.suspensions = self.suspensions.saturating_sub(1);
        }
        Some(length)
    }

    fn read_dap(&mut self, bytes: &[u8]) -> Option<usize> {
        let start = find(bytes, b"\r\n\r\n")? + 4;
        let header = String::from_utf8_lossy(&bytes[..start]);
        let length = header.lines().find_map(|line| line.strip_prefix("Content-Length:"));
        let length: usize = length.and_then(|text| text.trim().parse().ok()).unwrap_or(0);
        let body = bytes[start..].get(..length)?;
        let message: Value = serde_json::from_slice(body).unwrap_or_default();
        self.pending += usize::from(message["type"] == "request");
        self.pending = self.pending.saturating_sub((message["type"] == "response").into());
        if message["event"] == "stopped" {
            self.suspensions = 1;
        } else if message["type"] == "request"
            && DAP_RESUME_COMMANDS.iter().any(|command| message["command"] == *command)
        {
            self.suspensions = 0;
        }
        Some(start + length)
    }

    /// The server's frames of a WebSocket have plain text.
    fn read_inspector(&mut self, bytes: &[u8]) -> Option<usize> {
        if bytes.starts_with(INSPECTOR_PAUSED) {
            self.suspensions = 1;
        } else if bytes.starts_with(INSPECTOR_RESUMED) {
            self.suspensions = 0;
        } else if bytes.len() < INSPECTOR_RESUMED.len() {
            return None;
        }
        Some(1)
    }
}

#[cfg(test)]
mod tests {
    use super::Sender::{Application, Debugger};
    use super::*;

    /// Returns whether the application is stopped after each message, however its bytes arrive.
    fn states(runtime: Runtime, messages: &[(Sender, Vec<u8>)]) -> Vec<bool> {
        let [whole, in_bytes] = [usize::MAX, 1].map(|size| {
            let mut session = Session::new(runtime);
            Vec::from_iter(messages.iter().map(|(sender, bytes)| {
                bytes.chunks(size).for_each(|chunk| session.observe(*sender, chunk));
                session.is_suspended()
            }))
        });
        assert_eq!(whole, in_bytes);
        whole
    }

    #[test]
    fn a_jvm_is_stopped_until_each_suspension_is_resumed() {
        let packet = |rest: [u8; 4]| [[0, 0, 0, 12], [0, 0, 0, 1], rest].concat();
        let messages = [
            (Debugger, JDWP_HANDSHAKE.to_vec()),
            (Application, JDWP_HANDSHAKE.to_vec()),
            (Application, packet([0, 64, 100, SUSPEND_NONE])),
            (Application, packet([JDWP_REPLY, 64, 100, 2])),
            (Application, packet([0, 64, 100, 2])),
            (Application, packet([0, 64, 100, 1])),
            (Debugger, packet([0, 11, 3, 0])),
            (Debugger, packet([0, 1, 9, 0])),
        ];
        let expected = [false, false, false, false, true, true, true, false];
        assert_eq!(states(Runtime::Jvm, &messages), expected);
    }

    #[test]
    fn python_is_stopped_from_an_event_to_a_step() {
        let message = |json: &str| format!("Content-Length: {}\r\n\r\n{json}", json.len()).into();
        let messages = [
            (Application, message(r#"{"type": "event", "event": "stopped"}"#)),
            (Debugger, message(r#"{"type": "request", "command": "evaluate"}"#)),
            (Application, message(r#"{"type": "response", "command": "next"}"#)),
            (Debugger, message(r#"{"type": "request", "command": "next"}"#)),
        ];
        assert_eq!(states(Runtime::Python, &messages), [true, true, true, false]);
    }

    #[test]
    fn node_is_not_resumed_by_the_text_of_a_variable() {
        let messages = [
            r#"~{"method":"Debugger.paused","params":{}}"#,
            r#"~{"id":1,"result":{"value":"{\"method\":\"Debugger.resumed\"}"}}"#,
            r#"~{"method":"Debugger.resumed","params":{}}"#,
        ];
        let messages = messages.map(|text| (Application, text.into()));
        assert_eq!(states(Runtime::Node, &messages), [true, true, false]);
    }
}
