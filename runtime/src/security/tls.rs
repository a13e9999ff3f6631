//! TLS configuration for servers and clients.

use std::sync::Arc;

use seedlog::config::known::items;
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, Error, PeerIncompatible, ServerConfig, SupportedProtocolVersion,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::pem::{self, KeyStore, TrustStore};
use super::verifier::{ClientVerifier, ServerVerifier, is_library_error};
use crate::error::{SettingError, TlsError};
use crate::settings::Scope;

/// The keys that the TLS library supports, and how to create one.
const SUPPORTED_KEYS: &str = "the TLS library supports RSA keys of 2048 to 4096 bits, EC keys on \
    P-256 or P-384, and Ed25519 keys. Create a key with `openssl genpkey -algorithm EC -pkeyopt \
    ec_paramgen_curve:P-256`, and a certificate for it";

/// Protocols that Kafka's settings may name, but that Java and the TLS library no longer use.
const OLD_VERSIONS: [&str; 4] = ["SSLv2Hello", "SSLv3", "TLSv1", "TLSv1.1"];

/// Returns the cryptography provider, with only the suites in `ssl.cipher.suites` if that is set.
#[expect(deprecated, reason = "ring builds in seconds, although it has fewer key exchanges")]
fn provider(settings: &Scope<'_>) -> Result<Arc<CryptoProvider>, SettingError> {
    let mut provider = ring::default_provider();
    if let Some(given) = settings.get("ssl.cipher.suites").filter(|given| !given.value.is_empty()) {
        let names = provider.cipher_suites.iter().map(|suite| format!("{:?}", suite.suite()));
        let names: Vec<String> = names.map(|name| name.replace("TLS13_", "TLS_")).collect();
        let is_suite = |name: &&str| name.starts_with("TLS_") || name.starts_with("SSL_");
        if let Some(other) = items(&given.value).find(|name| !is_suite(name)) {
            return Err(given.error(TlsError::UnknownCipherSuite { name: other.to_string() }));
        }
        let mut is_listed =
            names.iter().map(|name| items(&given.value).any(|listed| listed == name));
        provider.cipher_suites.retain(|_| is_listed.next() == Some(true));
        if provider.cipher_suites.is_empty() {
            let reason = TlsError::NoSupportedCipherSuite { supported: names.join(", ") };
            return Err(given.error(reason));
        }
    }
    Ok(Arc::new(provider))
}

/// Returns the enabled TLS versions.
fn versions(settings: &Scope<'_>) -> Result<Vec<&'static SupportedProtocolVersion>, SettingError> {
    let read = |list: &str| {
        let versions =
            items(list).filter(|name| !OLD_VERSIONS.contains(name)).map(|name| match name {
                "TLSv1.2" => Ok(&TLS12),
                "TLSv1.3" => Ok(&TLS13),
                other => Err(TlsError::UnknownProtocol(other.to_owned())),
            });
        let versions = Some(versions.collect::<Result<Vec<_>, _>>()?).filter(|all| !all.is_empty());
        versions.ok_or(TlsError::NoSupportedProtocol.into())
    };
    match settings.get("ssl.enabled.protocols").filter(|given| !given.value.is_empty()) {
        Some(given) => given.parse(read),
        None => Ok(vec![&TLS12, &TLS13]),
    }
}

fn cipher_suite_error(error: Error) -> TlsError {
    TlsError::NoCipherSuiteForProtocols { source: error }
}

/// Pairs a key with its certificates. The library's own check would reject an X.509 version 1
/// certificate, which only the peer has to understand.
fn certified(
    key_store: KeyStore,
    provider: &CryptoProvider,
) -> Result<Arc<SingleCertAndKey>, SettingError> {
    let KeyStore { key, chain, source } = key_store;
    let key = provider.key_provider.load_private_key(key);
    let key = key
        .map_err(|_| TlsError::UnsupportedKey { location: source.clone(), hint: SUPPORTED_KEYS })?;
    if key
        .public_key()
        .is_some_and(|public| !chain[0].windows(public.len()).any(|part| *part == *public))
    {
        return Err(TlsError::KeyMismatch { location: source }.into());
    }
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}

/// Whether clients must present a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    None,
    Requested,
    Required,
}

/// Builds the TLS acceptor of a listener.
pub fn acceptor(settings: &Scope<'_>, clients: ClientAuth) -> Result<TlsAcceptor, SettingError> {
    let listener = settings.listener;
    let provider = provider(settings)?;
    let key_store = pem::key_store(settings)?
        .ok_or_else(|| TlsError::NoKeyStore { listener: listener.to_string() })?;
    let key_store = certified(key_store, &provider)?;
    let config = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions(settings)?)
        .map_err(cipher_suite_error)?;
    let config = if clients == ClientAuth::None {
        config.with_no_client_auth()
    } else {
        let TrustStore { roots, trusted } = pem::trusted(settings)?
            .ok_or_else(|| TlsError::NoTrustStore { listener: listener.to_string() })?;
        let library = WebPkiClientVerifier::builder_with_provider(roots.into(), provider);
        let optional = clients == ClientAuth::Requested;
        let library = if optional { library.allow_unauthenticated() } else { library };
        let library = library.build().map_err(TlsError::ClientVerifier)?;
        config.with_client_cert_verifier(Arc::new(ClientVerifier { library, trusted }))
    };
    Ok(Arc::new(config.with_cert_resolver(key_store)).into())
}

/// Builds the TLS connector of a client.
pub fn connector(settings: &Scope<'_>) -> Result<TlsConnector, SettingError> {
    let provider = provider(settings)?;
    let TrustStore { roots, trusted } = pem::trusted(settings)?.unwrap_or_else(pem::system);
    let library = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let library =
        library.build().map_err(|error| TlsError::NoTrustedCertificates { source: error })?;
    let algorithm = settings.get("ssl.endpoint.identification.algorithm");
    let checks_name = algorithm.is_none_or(|given| !given.value.is_empty());
    let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions(settings)?)
        .map_err(cipher_suite_error)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(ServerVerifier {
            library,
            trusted,
            checks_name,
        }));
    let config = match pem::key_store(settings)? {
        Some(key_store) => config.with_client_cert_resolver(certified(key_store, &provider)?),
        None => config.with_no_client_auth(),
    };
    Ok(Arc::new(config).into())
}

/// Returns whether the error means that the peer closed the connection.
pub fn is_disconnect(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{ConnectionReset, UnexpectedEof};
    matches!(error.kind(), ConnectionReset | UnexpectedEof)
}

/// Describes a failed handshake and its likely cause.
pub fn explain(error: &std::io::Error) -> String {
    let Some(cause) = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) else {
        let closed =
            "the peer closed the connection during the TLS handshake; check that it uses TLS";
        return if is_disconnect(error) { closed.to_owned() } else { error.to_string() };
    };
    if is_library_error(cause, "UnsupportedCertVersion") {
        return "the peer's certificate is X.509 version 1, and the TLS library supports only \
                version 3; issue it again with an extension, such as `openssl x509 -req -extfile \
                <(echo subjectAltName=DNS:NAME) ...`"
            .to_owned();
    }
    if is_library_error(cause, "CaUsedAsEndEntity") {
        return "the peer's certificate is a CA certificate; add it to ssl.truststore.location, or \
                create it with `-addext basicConstraints=CA:FALSE`"
            .to_owned();
    }
    let has_unsupported_key = matches!(
        cause,
        Error::PeerIncompatible(PeerIncompatible::NoSignatureSchemesInCommon)
            | Error::InvalidCertificate(
                CertificateError::UnsupportedSignatureAlgorithmContext { .. }
                    | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. }
            )
    );
    if has_unsupported_key {
        format!("a certificate has an unsupported key, or is signed with SHA-1; {SUPPORTED_KEYS}")
    } else if *cause == Error::NoCertificatesPresented {
        format!("the peer sent no certificate; if it has one, {SUPPORTED_KEYS}")
    } else if *cause == Error::InvalidCertificate(CertificateError::UnknownIssuer) {
        "the peer's certificate is not signed by a trusted CA; check ssl.truststore.location".into()
    } else if matches!(cause, Error::InvalidMessage(_)) {
        "the peer is not using TLS".into()
    } else {
        cause.to_string()
    }
}
