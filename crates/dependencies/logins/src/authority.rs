//! A certificate authority whose key exists only in memory (RFC 5280).

use std::collections::BTreeSet;
use std::net::IpAddr;

use ring::digest::{SHA256, digest};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING as P256, EcdsaKeyPair, KeyPair as _};

use crate::der::{self, bit_string, object_id, sequence, value};

const AUTHORITY_NAME: &str = "seedlog test authority";
/// From 2000 to 2049, so that no skipped time makes a certificate expire.
const VALIDITY: [&[u8]; 2] = [b"000101000000Z", b"491231235959Z"];
const VERSION_3: u8 = 2;
const NO_RANDOM_BYTES: &str = "the system should provide random bytes";

const EC_PUBLIC_KEY: &[u32] = &[1, 2, 840, 10045, 2, 1];
const CURVE_P256: &[u32] = &[1, 2, 840, 10045, 3, 1, 7];
const ECDSA_WITH_SHA256: &[u32] = &[1, 2, 840, 10045, 4, 3, 2];
const SERVER_AUTHENTICATION: &[u32] = &[1, 3, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTHENTICATION: &[u32] = &[1, 3, 6, 1, 5, 5, 7, 3, 2];
const COMMON_NAME: &[u32] = &[2, 5, 4, 3];
const SUBJECT_KEY_ID: &[u32] = &[2, 5, 29, 14];
const KEY_USAGE: &[u32] = &[2, 5, 29, 15];
const ALTERNATIVE_NAMES: &[u32] = &[2, 5, 29, 17];
const BASIC_CONSTRAINTS: &[u32] = &[2, 5, 29, 19];
const AUTHORITY_KEY_ID: &[u32] = &[2, 5, 29, 35];
const EXTENDED_KEY_USAGE: &[u32] = &[2, 5, 29, 37];

/// The number of unused bits, and the bit `keyCertSign`.
const SIGNS_CERTIFICATES: &[u8] = &[2, 0b100];
const DNS_NAME: u8 = der::IMPLICIT + 2;
const IP_ADDRESS: u8 = der::IMPLICIT + 7;

struct Key {
    pair: EcdsaKeyPair,
    pkcs8: Vec<u8>,
}

impl Key {
    fn generate() -> Key {
        let random = SystemRandom::new();
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(&P256, &random).expect(NO_RANDOM_BYTES);
        let pair = EcdsaKeyPair::from_pkcs8(&P256, pkcs8.as_ref(), &random).expect(NO_RANDOM_BYTES);
        Key { pair, pkcs8: pkcs8.as_ref().into() }
    }

    fn id(&self) -> Vec<u8> {
        digest(&SHA256, self.pair.public_key().as_ref()).as_ref()[..16].into()
    }

    /// Returns a certificate for a key. Each key gets only one, so its ID is the serial number.
    fn certify(&self, subject: &str, key: &Key, extensions: &[&[u8]]) -> Vec<u8> {
        let algorithm = sequence(&[&object_id(ECDSA_WITH_SHA256)]);
        let key_type = sequence(&[&object_id(EC_PUBLIC_KEY), &object_id(CURVE_P256)]);
        let extensions = sequence(&[
            &extensions.concat(),
            &extension(SUBJECT_KEY_ID, &value(der::OCTET_STRING, &key.id())),
            &extension(AUTHORITY_KEY_ID, &sequence(&[&value(der::IMPLICIT, &self.id())])),
        ]);
        let content = sequence(&[
            &value(der::EXPLICIT, &value(der::INTEGER, &[VERSION_3])),
            &value(der::INTEGER, &[vec![1], key.id()].concat()),
            &algorithm,
            &name(AUTHORITY_NAME),
            &sequence(&[&VALIDITY.map(|time| value(der::UTC_TIME, time)).concat()]),
            &name(subject),
            &sequence(&[&key_type, &bit_string(key.pair.public_key().as_ref())]),
            &value(der::EXPLICIT + 3, &extensions),
        ]);
        let signature = self.pair.sign(&SystemRandom::new(), &content).expect(NO_RANDOM_BYTES);
        sequence(&[&content, &algorithm, &bit_string(signature.as_ref())])
    }
}

pub struct Authority {
    key: Key,
    pub certificate: Vec<u8>,
}

pub struct Identity {
    pub certificate: Vec<u8>,
    /// It is in the format of PKCS #8.
    pub key: Vec<u8>,
}

impl Default for Authority {
    fn default() -> Authority {
        let key = Key::generate();
        let constraints = critical_extension(BASIC_CONSTRAINTS, &sequence(&[der::TRUE]));
        let usage = critical_extension(KEY_USAGE, &value(der::BIT_STRING, SIGNS_CERTIFICATES));
        Authority { certificate: key.certify(AUTHORITY_NAME, &key, &[&constraints, &usage]), key }
    }
}

impl Authority {
    /// Creates an identity for some names or addresses, and for those of the loopback interface.
    pub fn issue(&self, mut hosts: BTreeSet<String>) -> Identity {
        hosts.extend(["localhost", "127.0.0.1", "::1"].map(String::from));
        let names = Vec::from_iter(hosts.iter().flat_map(|host| alternative_name(host)));
        let names = extension(ALTERNATIVE_NAMES, &sequence(&[&names]));
        let usages = [SERVER_AUTHENTICATION, CLIENT_AUTHENTICATION].map(object_id).concat();
        let usages = extension(EXTENDED_KEY_USAGE, &sequence(&[&usages]));
        let key = Key::generate();
        let certificate = self.key.certify("seedlog test", &key, &[&names, &usages]);
        Identity { certificate, key: key.pkcs8 }
    }
}

/// Encodes a host, or nothing if that would make the certificate invalid.
fn alternative_name(host: &str) -> Vec<u8> {
    let host = host.trim_matches(['.', '[', ']']);
    match host.parse() {
        Ok(IpAddr::V4(address)) => value(IP_ADDRESS, &address.octets()),
        Ok(IpAddr::V6(address)) => value(IP_ADDRESS, &address.octets()),
        Err(_) if host.is_ascii() && !host.is_empty() => value(DNS_NAME, host.as_bytes()),
        Err(_) => Vec::new(),
    }
}

fn name(text: &str) -> Vec<u8> {
    let attribute = sequence(&[&object_id(COMMON_NAME), &value(der::UTF8_STRING, text.as_bytes())]);
    sequence(&[&value(der::SET, &attribute)])
}

fn extension(id: &[u32], content: &[u8]) -> Vec<u8> {
    sequence(&[&object_id(id), &value(der::OCTET_STRING, content)])
}

fn critical_extension(id: &[u32], content: &[u8]) -> Vec<u8> {
    sequence(&[&object_id(id), der::TRUE, &value(der::OCTET_STRING, content)])
}
