//! Loads PEM keys and certificates from Kafka's keystore and truststore settings.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::der::Items;
use super::encrypted_key::decrypt;
use crate::error::{SettingError, TlsError};
use crate::settings::Scope;

/// The usual locations of the system's CA bundle.
const SYSTEM: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The magic number of a JKS keystore. Other binary stores are PKCS12.
const JKS: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];

/// PEM text and its source, for error messages.
struct Store {
    text: Vec<u8>,
    source: String,
}

/// Reads PEM text from the `inline` settings, or else from the file that `location` names.
fn store(
    settings: &Scope<'_>,
    location: &str,
    inline: &[&str],
    convert: impl FnOnce(&str, bool) -> String,
) -> Result<Option<Store>, SettingError> {
    let texts: Vec<_> = inline
        .iter()
        .filter_map(|name| settings.get(name))
        .filter(|given| !given.value.is_empty())
        .collect();
    if let Some(first) = texts.first() {
        let text = texts.iter().flat_map(|given| [given.value.as_bytes(), b"\n"].concat());
        return Ok(Some(Store { text: text.collect(), source: first.location.clone() }));
    }
    let Some(given) = settings.get(location) else { return Ok(None) };
    let path = &given.value;
    let text = std::fs::read(path).map_err(|error| {
        given.error(SettingError::Unreadable { path: path.into(), source: error })
    })?;
    if !text.windows(11).any(|part| part == b"-----BEGIN ") {
        let is_jks = text.starts_with(&JKS);
        if !is_jks && text.first() != Some(&0x30) {
            return Err(given.error(TlsError::NotPem { path: path.to_string() }));
        }
        let kind = if is_jks { "JKS" } else { "PKCS12" };
        let convert = convert(path, is_jks);
        return Err(given.error(TlsError::UnsupportedStore {
            path: path.to_string(),
            kind,
            command: convert,
        }));
    }
    Ok(Some(Store { text, source: format!("{}: {path}", given.location) }))
}

impl Store {
    fn error(&self, reason: TlsError) -> SettingError {
        SettingError::Tls(reason).at(&self.source)
    }

    /// Returns the label and content of each block whose label ends in `kind`. Line breaks are
    /// optional, because a value in a properties file has none (KIP-651).
    fn blocks(&self, kind: &str) -> Result<Vec<(String, Vec<u8>)>, SettingError> {
        let text = String::from_utf8_lossy(&self.text);
        let blocks = text.split("-----BEGIN").skip(1).filter_map(|block| block.split_once("-----"));
        let decode = |(label, rest): (&str, &str)| {
            let label = label.trim();
            let body = rest.split("-----END").next().unwrap_or_default();
            if body.contains("Proc-Type") {
                return Err(self.error(TlsError::TraditionalEncryption));
            }
            let digits = body.replace(|char: char| char.is_whitespace() || char == '=', "");
            let content = BASE64.decode(digits);
            let content = content
                .map_err(|_| self.error(TlsError::InvalidBase64 { label: label.to_string() }));
            Ok((label.to_owned(), content?))
        };
        blocks.filter(|(label, _)| label.trim().ends_with(kind)).map(decode).collect()
    }

    fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, SettingError> {
        let found = self.blocks("CERTIFICATE")?;
        if found.is_empty() {
            return Err(self.error(TlsError::NoCertificate));
        }
        // OpenSSL's TRUSTED CERTIFICATE has trust settings after the certificate.
        let first = |der: &[u8]| Items(der).next().map_or(der, |item| item.whole).to_vec();
        Ok(found.iter().map(|(_, content)| first(content).into()).collect())
    }

    fn key(&self, password: Option<&str>) -> Result<PrivateKeyDer<'static>, SettingError> {
        let first = self.blocks("PRIVATE KEY")?.into_iter().next();
        let missing = || self.error(TlsError::NoPrivateKey);
        let (label, mut content) = first.ok_or_else(missing)?;
        if label.starts_with("ENCRYPTED") {
            let missing = || self.error(TlsError::NoPassword);
            content = decrypt(&content, password.ok_or_else(missing)?)
                .map_err(|error| self.error(error))?;
        }
        content.try_into().map_err(|_| self.error(TlsError::CorruptKey))
    }
}

/// A private key, its certificate chain, and their source.
pub struct KeyStore {
    pub key: PrivateKeyDer<'static>,
    pub chain: Vec<CertificateDer<'static>>,
    pub source: String,
}

/// Loads this process's key and certificates, if configured.
pub fn key_store(settings: &Scope<'_>) -> Result<Option<KeyStore>, SettingError> {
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
    let key = store.key(settings.get("ssl.key.password").map(|given| &*given.value))?;
    Ok(Some(KeyStore { key, chain: store.certificates()?, source: store.source }))
}

/// The trusted certificates.
pub struct TrustStore {
    pub roots: RootCertStore,
    /// The certificates that are trusted as they are.
    pub trusted: Vec<CertificateDer<'static>>,
}

/// Loads the trusted certificates, if configured.
pub fn trusted(settings: &Scope<'_>) -> Result<Option<TrustStore>, SettingError> {
    let inline = ["ssl.truststore.certificates"];
    let convert = |path: &str, _: bool| format!("keytool -list -rfc -keystore {path} > {path}.pem");
    let Some(store) = store(settings, "ssl.truststore.location", &inline, convert)? else {
        return Ok(None);
    };
    let mut roots = RootCertStore::empty();
    let trusted = store.certificates()?;
    for certificate in &trusted {
        roots
            .add(certificate.clone())
            .map_err(|error| store.error(TlsError::InvalidRoot(error)))?;
    }
    Ok(Some(TrustStore { roots, trusted }))
}

/// Loads the system's trusted certificates.
pub fn system() -> TrustStore {
    let text = SYSTEM.iter().find_map(|path| std::fs::read(path).ok()).unwrap_or_default();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&text).flatten());
    TrustStore { roots, trusted: Vec::new() }
}
