//! Formats the subject of a certificate as Java and Kafka do (RFC 2253): `CN=ann,O=shop`.

use std::fmt::Write as _;

use super::der::{Item, Items, dotted};

/// The attributes that have a short name, by encoded object ID.
const NAMED: [(&[u8], &str); 9] = [
    (&[0x55, 4, 3], "CN"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
];

/// The tag of the version field, which version 1 certificates omit.
const VERSION: u8 = 0xa0;
/// UTF8String, PrintableString, TeletexString and IA5String.
const TEXTS: [u8; 4] = [0x0c, 0x13, 0x14, 0x16];

/// Returns the subject of a DER certificate, or `None` if it is malformed.
pub fn subject(certificate: &[u8]) -> Option<String> {
    let certificate = Items(certificate).next()?.content;
    let mut fields = Items(Items(certificate).next()?.content).peekable();
    fields.next_if(|field| field.tag == VERSION);
    // Skip the serial number, algorithm, issuer and validity.
    let names: Vec<Item<'_>> = Items(fields.nth(4)?.content).collect();
    let names = names.iter().rev().map(|name| {
        let parts = Items(name.content).map(|part| attribute(part.content));
        Some(parts.collect::<Option<Vec<String>>>()?.join("+"))
    });
    Some(names.collect::<Option<Vec<String>>>()?.join(","))
}

fn attribute(bytes: &[u8]) -> Option<String> {
    let mut items = Items(bytes);
    let id = items.next()?.content;
    let value = items.next()?;
    let name = NAMED.iter().find(|(known, _)| *known == id).map(|(_, name)| *name);
    let text = std::str::from_utf8(value.content).ok().filter(|_| TEXTS.contains(&value.tag));
    if let (Some(name), Some(text)) = (name, text) {
        return Some(format!("{name}={}", escaped(text)));
    }
    let mut out = name.map_or_else(|| dotted(id), str::to_owned) + "=#";
    value
        .whole
        .iter()
        .for_each(|byte| write!(out, "{byte:02x}").expect("writing to a String cannot fail"));
    Some(out)
}

fn escaped(text: &str) -> String {
    let inner = text.trim_start_matches(' ');
    let last = text.trim_end_matches(' ').len();
    let first = text.len() - inner.len();
    let mut out = String::new();
    for (at, letter) in text.char_indices() {
        let is_outer_space = letter == ' ' && (at < first || at >= last);
        if is_outer_space || ",=+<>#;\"\\".contains(letter) {
            out.push('\\');
        }
        out.push(letter);
    }
    out
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

    use super::*;

    #[test]
    fn a_subject_is_written_as_java_writes_it() {
        let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
        let table = [
            (vec![(DnType::CountryName, "DE"), (DnType::CommonName, "ann")], "CN=ann,C=DE"),
            (vec![(DnType::CommonName, " a,b=c#d;\"\\ ")], r#"CN=\ a\,b\=c\#d\;\"\\\ "#),
            (vec![(DnType::CommonName, "ä"), (email, "x")], "1.2.840.113549.1.9.1=#0c0178,CN=ä"),
            (vec![], ""),
        ];
        for (names, expected) in table {
            let mut params = CertificateParams::default();
            params.distinguished_name = DistinguishedName::new();
            names.into_iter().for_each(|(kind, name)| params.distinguished_name.push(kind, name));
            let key = KeyPair::generate().expect("key generation should succeed");
            let certificate = params.self_signed(&key).expect("the value should be valid");
            assert_eq!(subject(certificate.der()).as_deref(), Some(expected));
        }
    }

    #[test]
    fn garbage_has_no_subject() {
        for bytes in [&b""[..], &[0x30], &[0x30, 0x84, 0xff, 0xff, 0xff, 0xff], &[0x30, 0, 0]] {
            assert_eq!(subject(bytes), None);
        }
    }
}
