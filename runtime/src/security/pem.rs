//! Loads PEM keys and certificates from Kafka's keystore and truststore settings.

use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::settings::Scope;

/// The usual locations of the system's CA bundle.
const SYSTEM: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The magic number of a JKS keystore. Other binary stores are PKCS12.
const JKS: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];

/// PEM text and its source, for error messages.
struct Store {
    text: Vec<u8>,
    place: String,
}

/// Reads PEM text from the `inline` settings, or else from the file that `location` names.
fn store(
    settings: &Scope<'_>,
    location: &str,
    inline: &[&str],
    convert: impl FnOnce(&str, bool) -> String,
) -> Result<Option<Store>, String> {
    let texts: Vec<_> = inline.iter().filter_map(|name| settings.get(name)).collect();
    if let Some(first) = texts.first() {
        let text = texts.iter().flat_map(|given| [given.value.as_bytes(), b"\n"].concat());
        return Ok(Some(Store { text: text.collect(), place: first.place.clone() }));
    }
    let Some(given) = settings.get(location) else { return Ok(None) };
    let path = &given.value;
    let text = std::fs::read(path).map_err(|error| given.wrong(format!("{path}: {error}")))?;
    if !text.windows(11).any(|part| part == b"-----BEGIN ") {
        let is_jks = text.starts_with(&JKS);
        if !is_jks && text.first() != Some(&0x30) {
            return Err(given.wrong(format!("{path} contains no PEM key or certificate")));
        }
        let kind = if is_jks { "JKS" } else { "PKCS12" };
        let convert = convert(path, is_jks);
        return Err(given.wrong(format!(
            "{path} is a {kind} store, but only PEM is supported. Convert it, and use the PEM \
             file instead:\n  {convert}"
        )));
    }
    Ok(Some(Store { text, place: format!("{}: {path}", given.place) }))
}

fn certificates(store: &Store) -> Result<Vec<CertificateDer<'static>>, String> {
    let found = CertificateDer::pem_slice_iter(&store.text).collect::<Result<Vec<_>, _>>();
    let found = found.map_err(|error| format!("{}: {error}", store.place))?;
    let missing = || format!("{}: no certificate found (BEGIN CERTIFICATE)", store.place);
    if found.is_empty() { Err(missing()) } else { Ok(found) }
}

/// A private key, its certificate chain, and their source.
pub struct KeyStore {
    pub key: PrivateKeyDer<'static>,
    pub chain: Vec<CertificateDer<'static>>,
    pub place: String,
}

/// Loads this process's key and certificates, if configured.
pub fn own(settings: &Scope<'_>) -> Result<Option<KeyStore>, String> {
    let inline = ["ssl.keystore.key", "ssl.keystore.certificate.chain"];
    let convert = |path: &str, is_jks: bool| {
        let pem = |path: &str| format!("openssl pkcs12 -in {path} -nodes -out {path}.pem");
        if !is_jks {
            return pem(path);
        }
        let store = format!("{path}.p12");
        let keytool = "keytool -importkeystore -deststoretype PKCS12";
        format!("{keytool} -srckeystore {path} -destkeystore {store}\n  {}", pem(&store))
    };
    let Some(store) = store(settings, "ssl.keystore.location", &inline, convert)? else {
        return Ok(None);
    };
    let key = PrivateKeyDer::from_pem_slice(&store.text).map_err(|_| {
        let encrypted = store.text.windows(9).any(|part| part == b"ENCRYPTED");
        let hint = "the key is encrypted; decrypt it with `openssl pkey -in FILE -out KEY`";
        let why = if encrypted { hint } else { "no private key found (BEGIN PRIVATE KEY)" };
        format!("{}: {why}", store.place)
    })?;
    Ok(Some(KeyStore { key, chain: certificates(&store)?, place: store.place }))
}

/// Loads the trusted certificates, if configured.
pub fn trusted(settings: &Scope<'_>) -> Result<Option<RootCertStore>, String> {
    let inline = ["ssl.truststore.certificates"];
    let convert = |path: &str, _: bool| format!("keytool -list -rfc -keystore {path} > {path}.pem");
    let Some(store) = store(settings, "ssl.truststore.location", &inline, convert)? else {
        return Ok(None);
    };
    let mut roots = RootCertStore::empty();
    for certificate in certificates(&store)? {
        roots.add(certificate).map_err(|error| format!("{}: {error}", store.place))?;
    }
    Ok(Some(roots))
}

/// Loads the system's trusted certificates.
pub fn system() -> RootCertStore {
    let text = SYSTEM.iter().find_map(|path| std::fs::read(path).ok()).unwrap_or_default();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&text).flatten());
    roots
}
