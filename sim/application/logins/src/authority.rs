//! A certificate authority whose key exists only in memory.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType, date_time_ymd,
};

const NO_RANDOM_BYTES: &str = "the system should provide random bytes";

pub struct Authority {
    /// It never changes, so a panic cannot leave it inconsistent.
    issuer: AssertUnwindSafe<Issuer<'static, KeyPair>>,
    pub certificate: Vec<u8>,
}

pub struct Identity {
    pub certificate: Vec<u8>,
    /// It is in the format of PKCS #8.
    pub key: Vec<u8>,
}

impl Default for Authority {
    fn default() -> Authority {
        let mut parameters = parameters("seedlog test authority");
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate().expect(NO_RANDOM_BYTES);
        let certificate = parameters.self_signed(&key).expect(NO_RANDOM_BYTES);
        let issuer = AssertUnwindSafe(Issuer::new(parameters, key));
        Authority { certificate: certificate.der().to_vec(), issuer }
    }
}

impl Authority {
    /// Creates an identity for some names or addresses, and for those of the loopback interface.
    pub fn issue(&self, mut hosts: BTreeSet<String>) -> Identity {
        hosts.extend(["localhost", "127.0.0.1", "::1"].map(String::from));
        let mut parameters = parameters("seedlog test");
        parameters.subject_alt_names.extend(hosts.iter().filter_map(|host| alternative_name(host)));
        parameters.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        // With this, the certificate has the identifier of its key.
        parameters.is_ca = IsCa::ExplicitNoCa;
        let key = KeyPair::generate().expect(NO_RANDOM_BYTES);
        let certificate = parameters.signed_by(&key, &self.issuer).expect(NO_RANDOM_BYTES);
        Identity { certificate: certificate.der().to_vec(), key: key.serialize_der() }
    }
}

fn parameters(name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name.push(DnType::CommonName, name);
    // No skipped time may make a certificate expire.
    parameters.not_before = date_time_ymd(2000, 1, 1);
    parameters.not_after = date_time_ymd(2049, 12, 31);
    // Python 3.13 and later require it.
    parameters.use_authority_key_identifier_extension = true;
    parameters
}

/// Returns `None` for a host that would make the certificate invalid.
fn alternative_name(host: &str) -> Option<SanType> {
    let host = host.trim_matches(['.', '[', ']']);
    match host.parse() {
        Ok(address) => Some(SanType::IpAddress(address)),
        Err(_) if host.is_empty() => None,
        Err(_) => host.try_into().ok().map(SanType::DnsName),
    }
}
