//! Writes a trust store for Java in the format of PKCS #12 (RFC 7292). It has no encryption and no
//! checksum, so Java opens it with any password, and also as the type JKS.

use crate::der::{self, object_id, sequence, value};

const VERSION: u8 = 3;
const DATA: &[u32] = &[1, 2, 840, 113_549, 1, 7, 1];
const X509_CERTIFICATE: &[u32] = &[1, 2, 840, 113_549, 1, 9, 22, 1];
const CERTIFICATE_BAG: &[u32] = &[1, 2, 840, 113_549, 1, 12, 10, 1, 3];
/// Java trusts only the certificates that have this attribute.
const TRUSTED_USAGE: &[u32] = &[2, 16, 840, 1, 113_894, 746_875, 1, 1];
const ANY_USAGE: &[u32] = &[2, 5, 29, 37, 0];

pub fn encode(certificates: &[Vec<u8>]) -> Vec<u8> {
    let bags = Vec::from_iter(certificates.iter().map(|certificate| bag(certificate)));
    let contents = typed(DATA, &sequence(&[&bags.concat()]));
    sequence(&[&value(der::INTEGER, &[VERSION]), &typed(DATA, &sequence(&[&contents]))])
}

fn bag(certificate: &[u8]) -> Vec<u8> {
    let trust = sequence(&[&object_id(TRUSTED_USAGE), &value(der::SET, &object_id(ANY_USAGE))]);
    sequence(&[
        &object_id(CERTIFICATE_BAG),
        &value(der::EXPLICIT, &typed(X509_CERTIFICATE, certificate)),
        &value(der::SET, &trust),
    ])
}

fn typed(id: &[u32], content: &[u8]) -> Vec<u8> {
    sequence(&[&object_id(id), &value(der::EXPLICIT, &value(der::OCTET_STRING, content))])
}
