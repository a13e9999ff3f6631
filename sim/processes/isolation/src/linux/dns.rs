//! Answers DNS queries, in the format of RFC 1035. Only A and PTR records exist.

use std::net::Ipv4Addr;

use super::names::Names;

const HEADER_SIZE: usize = 12;
const MAX_LABEL: u8 = 63;
const A: u16 = 1;
const PTR: u16 = 12;
const SRV: u16 = 33;
const INTERNET_CLASS: u16 = 1;
/// An authoritative response with recursion and without an error.
const RESPONSE_FLAGS: u16 = 0x8580;
const POINTER_TO_QUESTION: u16 = 0xc00c;
const TTL_SECONDS: u16 = 3600;

pub struct Query<'a> {
    id: u16,
    question: &'a [u8],
    kind: u16,
    /// In lower case, with escapes for unprintable bytes.
    pub name: String,
}

fn encode_name(name: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for label in name.split('.').chain([""]) {
        bytes.push(u8::try_from(label.len()).ok()?);
        bytes.extend(label.bytes());
    }
    Some(bytes)
}

impl Query<'_> {
    pub fn parse(packet: &[u8]) -> Option<Query<'_>> {
        let body = packet.get(HEADER_SIZE..)?;
        let mut labels = Vec::new();
        let mut rest = body;
        while let [length @ 1..=MAX_LABEL, tail @ ..] = rest {
            let label = tail.get(..usize::from(*length))?;
            labels.push(label.to_ascii_lowercase().escape_ascii().to_string());
            rest = &tail[label.len()..];
        }
        let [0, kind_high, kind_low, _, _, additional @ ..] = rest else { return None };
        Some(Query {
            id: u16::from_be_bytes(*packet.first_chunk()?),
            question: &body[..body.len() - additional.len()],
            kind: u16::from_be_bytes([*kind_high, *kind_low]),
            name: labels.join("."),
        })
    }

    pub const fn is_for_service(&self) -> bool {
        self.kind == SRV
    }

    fn record(&self, names: &Names) -> Option<Vec<u8>> {
        let data = match self.kind {
            A => names.resolve(&self.name)?.octets().to_vec(),
            PTR => {
                let reversed: Ipv4Addr = self.name.strip_suffix(".in-addr.arpa")?.parse().ok()?;
                encode_name(&names.name_of(reversed.to_bits().swap_bytes().into())?)?
            }
            _ => return None,
        };
        let length = u16::try_from(data.len()).ok()?;
        let fields = [POINTER_TO_QUESTION, self.kind, INTERNET_CLASS, 0, TTL_SECONDS, length];
        Some([fields.map(u16::to_be_bytes).as_flattened(), &data].concat())
    }

    pub fn response(&self, names: &Names) -> Vec<u8> {
        let record = self.record(names);
        let header = [self.id, RESPONSE_FLAGS, 1, record.is_some().into(), 0, 0];
        let header = header.map(u16::to_be_bytes);
        [header.as_flattened(), self.question, &record.unwrap_or_default()].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUERY: &[u8] = b"id\x01\0\0\x01\0\0\0\0\0\0\x02Db\x04test\0\0\x01\0\x01";

    #[test]
    fn an_answer_repeats_the_question_in_its_case() {
        let names = Names::in_namespace(0);
        let response = Query::parse(QUERY).unwrap().response(&names);
        assert!(response[HEADER_SIZE..].starts_with(&QUERY[HEADER_SIZE..]));
        assert!(response.ends_with(&names.resolve("db.test").unwrap().octets()));
    }

    #[test]
    fn a_truncated_query_is_ignored() {
        assert!((0..QUERY.len()).all(|length| Query::parse(&QUERY[..length]).is_none()));
    }
}
