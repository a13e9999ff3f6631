//! TLS configuration for servers and clients.

use std::sync::Arc;

use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, ServerConfig, SignatureScheme,
    SupportedProtocolVersion,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::pem;
use crate::settings::Scope;

#[expect(deprecated, reason = "ring builds in seconds, although it has fewer key exchanges")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Returns the enabled TLS versions.
fn versions(settings: &Scope<'_>) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
    let read = |list: &str| {
        let version = |name: &str| match name.trim() {
            "TLSv1.2" => Ok(&TLS12),
            "TLSv1.3" => Ok(&TLS13),
            other => Err(format!("{other} is not supported; use TLSv1.2, TLSv1.3 or both")),
        };
        list.split(',').map(version).collect()
    };
    match settings.get("ssl.enabled.protocols") {
        Some(given) => given.parse(read),
        None => Ok(vec![&TLS12, &TLS13]),
    }
}

/// Whether clients must present a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    None,
    Requested,
    Required,
}

/// Builds the TLS acceptor of a listener.
pub fn acceptor(settings: &Scope<'_>, clients: ClientAuth) -> Result<TlsAcceptor, String> {
    let listener = settings.listener;
    let own = pem::own(settings)?.ok_or_else(|| {
        let what = "a PEM file with the key and certificate";
        format!("listener {listener} uses TLS; set ssl.keystore.location to {what}")
    })?;
    let config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&versions(settings)?)
        .map_err(|error| error.to_string())?;
    let config = if clients == ClientAuth::None {
        config.with_no_client_auth()
    } else {
        let trusted = pem::trusted(settings)?.ok_or_else(|| {
            let what = "a PEM file with the CA of the clients";
            format!(
                "listener {listener} verifies client certificates; set ssl.truststore.location \
                 to {what}"
            )
        })?;
        let verifier = WebPkiClientVerifier::builder_with_provider(trusted.into(), provider());
        let optional = clients == ClientAuth::Requested;
        let verifier = if optional { verifier.allow_unauthenticated() } else { verifier };
        config.with_client_cert_verifier(verifier.build().map_err(|error| error.to_string())?)
    };
    let place = own.place;
    let config = config.with_single_cert(own.chain, own.key);
    Ok(Arc::new(config.map_err(|error| format!("{place}: {error}"))?).into())
}

/// Builds the TLS connector of a client.
pub fn connector(settings: &Scope<'_>) -> Result<TlsConnector, String> {
    let roots = pem::trusted(settings)?.unwrap_or_else(pem::system);
    let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider()).build();
    let missing = "no trusted certificates; set ssl.truststore.location to a PEM file";
    let verifier = verifier.map_err(|error| format!("{missing} ({error})"))?;
    let any_name = settings
        .get("ssl.endpoint.identification.algorithm")
        .is_some_and(|given| given.value.is_empty());
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&versions(settings)?)
        .map_err(|error| error.to_string())?;
    let config = if any_name {
        config.dangerous().with_custom_certificate_verifier(Arc::new(AnyName(verifier)))
    } else {
        config.with_webpki_verifier(verifier)
    };
    let config = match pem::own(settings)? {
        Some(own) => {
            let config = config.with_client_auth_cert(own.chain, own.key);
            config.map_err(|error| format!("{}: {error}", own.place))?
        }
        None => config.with_no_client_auth(),
    };
    Ok(Arc::new(config).into())
}

/// Verifies the certificate chain, but not the host name.
#[derive(Debug)]
struct AnyName(Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{NotValidForName, NotValidForNameContext};
        let checked = self.0.verify_server_cert(certificate, others, name, ocsp, now);
        // The name is checked last, so a name error means that everything else is valid.
        let is_name = matches!(
            &checked,
            Err(Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }))
        );
        if is_name { Ok(ServerCertVerified::assertion()) } else { checked }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// Returns whether the error means that the peer closed the connection.
pub fn is_gone(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{ConnectionReset, UnexpectedEof};
    matches!(error.kind(), ConnectionReset | UnexpectedEof)
}

/// Describes a failed handshake and its likely cause.
pub fn explain(error: &std::io::Error) -> String {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>());
    match cause {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "the peer's certificate is not signed by a trusted CA; check ssl.truststore.location"
                .into()
        }
        Some(Error::InvalidMessage(_)) => "the peer is not using TLS".into(),
        Some(error) => error.to_string(),
        None if is_gone(error) => {
            "the peer closed the connection during the TLS handshake; check that it uses TLS".into()
        }
        None => error.to_string(),
    }
}
