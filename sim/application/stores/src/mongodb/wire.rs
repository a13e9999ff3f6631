//! The messages of the wire protocol: OP_MSG, and OP_QUERY and OP_REPLY for the handshake.

use super::bson::{Document, Reader, Value, write_name, write_sized};

/// The server's `maxMessageSizeBytes`.
pub const MAX_MESSAGE: usize = 48_000_000;
const HEADER_SIZE: usize = 16;

const OP_REPLY: u32 = 1;
const OP_QUERY: u32 = 2004;
const OP_MSG: u32 = 2013;

const CHECKSUM_PRESENT: u32 = 1;
const MORE_TO_COME: u32 = 2;
/// A receiver must understand these flags.
const REQUIRED_FLAGS: u32 = 0xffff;

const BODY_SECTION: u8 = 0;
const SEQUENCE_SECTION: u8 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Format {
    /// OP_MSG, with the names of the arrays that have their own sections.
    Sections(Vec<String>),
    /// OP_QUERY or OP_REPLY, with the bytes between the header and the document.
    Legacy { opcode: u32, prefix: Vec<u8> },
}

/// A command or its response. Encoding leaves out the checksum and the flag `exhaustAllowed`, so
/// the server sends one response for each request, which every driver must accept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    id: u32,
    response_to: u32,
    format: Format,
    /// In a request, it says that the client expects no response.
    pub more_to_come: bool,
    /// The document sequences are arrays in it.
    pub body: Document,
}

/// Returns the size of the message that starts with four bytes, if it is valid.
pub fn message_size(start: &[u8]) -> Option<usize> {
    Reader(start).length().filter(|size| (HEADER_SIZE..=MAX_MESSAGE).contains(size))
}

impl Message {
    pub fn command(database: &str, command: Document) -> Message {
        let sequences = Vec::from_iter(command.has("documents").then(|| "documents".into()));
        Message {
            id: 0,
            response_to: 0,
            format: Format::Sections(sequences),
            more_to_come: false,
            body: command.with("$db", database),
        }
    }

    /// Returns the database of a command.
    pub fn database(&self) -> Option<&str> {
        let Format::Legacy { prefix, .. } = &self.format else {
            return self.body.get("$db").text();
        };
        let mut reader = Reader(prefix);
        let _flags = reader.u32()?;
        reader.name()?.strip_suffix(".$cmd")
    }

    pub fn response(&self, body: Document) -> Message {
        let format = if self.is_legacy() {
            // It has no flags, no cursor and one document.
            Format::Legacy {
                opcode: OP_REPLY,
                prefix: [&[0; 16][..], &1_u32.to_le_bytes()].concat(),
            }
        } else {
            Format::Sections(Vec::new())
        };
        Message { id: 0, response_to: self.id, format, more_to_come: false, body }
    }

    pub const fn is_legacy(&self) -> bool {
        matches!(self.format, Format::Legacy { .. })
    }

    pub fn decode(bytes: &[u8]) -> Option<Message> {
        let mut reader = Reader(bytes).sized()?;
        let id = reader.u32()?;
        let response_to = reader.u32()?;
        let opcode = reader.u32()?;
        let content = reader.0;
        let flags = reader.u32()?;
        match opcode {
            OP_MSG => return Some(Message { id, response_to, ..decode_sections(reader, flags)? }),
            OP_QUERY => {
                reader.name().filter(|namespace| namespace.ends_with(".$cmd"))?;
                let _skip_and_limit = reader.take(8)?;
            }
            OP_REPLY => {
                let _cursor_and_position = reader.take(12)?;
                reader.u32().filter(|documents| *documents == 1)?;
            }
            _ => return None,
        }
        let prefix = content[..content.len() - reader.0.len()].to_vec();
        let format = Format::Legacy { opcode, prefix };
        Some(Message { id, response_to, format, more_to_come: false, body: reader.document()? })
    }

    pub fn encode(&self, output: &mut Vec<u8>) {
        write_sized(output, |output| {
            output.extend(&self.id.to_le_bytes());
            output.extend(&self.response_to.to_le_bytes());
            match &self.format {
                Format::Sections(sequences) => self.encode_sections(sequences, output),
                Format::Legacy { opcode, prefix } => {
                    output.extend(&opcode.to_le_bytes());
                    output.extend(prefix);
                    self.body.encode(output);
                }
            }
        });
    }

    fn encode_sections(&self, sequences: &[String], output: &mut Vec<u8>) {
        let flags = if self.more_to_come { MORE_TO_COME } else { 0 };
        output.extend(&OP_MSG.to_le_bytes());
        output.extend(&flags.to_le_bytes());
        output.push(BODY_SECTION);
        self.body.encode_without(sequences, output);
        for name in sequences {
            output.push(SEQUENCE_SECTION);
            write_sized(output, |output| {
                write_name(name, output);
                for document in self.body.get(name).items().iter().filter_map(Value::document) {
                    document.encode(output);
                }
            });
        }
    }
}

fn decode_sections(mut reader: Reader<'_>, flags: u32) -> Option<Message> {
    if flags & REQUIRED_FLAGS & !(CHECKSUM_PRESENT | MORE_TO_COME) != 0 {
        return None;
    }
    if flags & CHECKSUM_PRESENT != 0 {
        reader = Reader(reader.take(reader.0.len().checked_sub(4)?)?);
    }
    let mut body = None;
    let mut sequences = Document::default();
    while let Some(kind) = reader.byte() {
        match kind {
            BODY_SECTION if body.is_none() => body = Some(reader.document()?),
            SEQUENCE_SECTION => {
                let mut section = reader.sized()?;
                let name = section.name().filter(|name| !sequences.has(name))?;
                let mut documents = Vec::new();
                while !section.0.is_empty() {
                    documents.push(Value::Document(section.document()?));
                }
                sequences.set(name, documents.into());
            }
            _ => return None,
        }
    }
    let mut body =
        body.filter(|body| !body.fields.iter().any(|field| sequences.has(&field.name)))?;
    let format =
        Format::Sections(sequences.fields.iter().map(|field| field.name.clone()).collect());
    body.fields.extend(sequences.fields);
    Some(Message { id: 0, response_to: 0, format, more_to_come: flags & MORE_TO_COME != 0, body })
}
