//! Writes DER, the encoding of trust stores, and its text form PEM.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

pub const INTEGER: u8 = 2;
pub const OCTET_STRING: u8 = 4;
const OBJECT_ID: u8 = 6;
const SEQUENCE: u8 = 0x30;
pub const SET: u8 = 0x31;
/// The number of a field is added to this tag.
pub const EXPLICIT: u8 = 0xa0;

pub fn value(tag: u8, content: &[u8]) -> Vec<u8> {
    if let Ok(length @ ..0x80) = u8::try_from(content.len()) {
        return [&[tag, length], content].concat();
    }
    let mut header = vec![tag, 0x80];
    for digit in content.len().to_be_bytes().into_iter().skip_while(|digit| *digit == 0) {
        header[1] += 1;
        header.push(digit);
    }
    [&header, content].concat()
}

pub fn sequence(items: &[&[u8]]) -> Vec<u8> {
    value(SEQUENCE, &items.concat())
}

pub fn object_id(numbers: &[u32]) -> Vec<u8> {
    let mut content = Vec::new();
    for number in [numbers[0] * 40 + numbers[1]].iter().chain(&numbers[2..]) {
        let higher = [28, 21, 14, 7].into_iter().map(|shift| number >> shift);
        content.extend(higher.filter(|rest| *rest > 0).map(|rest| rest.to_le_bytes()[0] | 0x80));
        content.push(number.to_le_bytes()[0] & 0x7f);
    }
    value(OBJECT_ID, &content)
}

pub fn pem(label: &str, bytes: &[u8]) -> String {
    let lines = Vec::from_iter(bytes.chunks(48).map(|line| BASE64.encode(line)));
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
