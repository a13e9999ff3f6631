//! Certificate verification. It differs from the TLS library's in that a certificate which is
//! itself in the trust store is accepted, as in Java, even if it is marked as a CA. `openssl req
//! -x509` creates such certificates.

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
};

/// Returns whether an error is the one that the certificate library calls `name`. rustls passes
/// these on without a type of its own.
pub fn is_library_error(error: &Error, name: &str) -> bool {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else { return false };
    format!("{:?}", other.0).starts_with(name)
}

/// Returns whether a certificate was rejected only for being a CA, and is trusted itself. The
/// library checks the validity period first.
fn is_trusted(
    error: &Error,
    certificate: &CertificateDer<'_>,
    trusted: &[CertificateDer<'_>],
) -> bool {
    is_library_error(error, "CaUsedAsEndEntity") && trusted.contains(certificate)
}

/// Implements the methods that both verifiers leave to the library.
macro_rules! verify_signatures {
    () => {
        verify_signatures!(verify_tls12_signature, verify_tls13_signature);

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.library.supported_verify_schemes()
        }
    };
    ($($method:ident),*) => {$(
        fn $method(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.library.$method(message, certificate, signed)
        }
    )*};
}

#[derive(Debug)]
pub struct ServerVerifier {
    pub library: Arc<WebPkiServerVerifier>,
    pub trusted: Vec<CertificateDer<'static>>,
    /// Whether the certificate must be issued for the host name.
    pub checks_name: bool,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{NotValidForName, NotValidForNameContext};
        let checked = match self.library.verify_server_cert(certificate, others, name, ocsp, now) {
            Err(error) if is_trusted(&error, certificate, &self.trusted) => {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)
            }
            checked => checked.map(drop),
        };
        match checked {
            // The name is checked last, so a name error means that everything else is valid.
            Err(Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }))
                if !self.checks_name => {}
            checked => checked?,
        }
        Ok(ServerCertVerified::assertion())
    }

    verify_signatures!();
}

#[derive(Debug)]
pub struct ClientVerifier {
    pub library: Arc<dyn ClientCertVerifier>,
    pub trusted: Vec<CertificateDer<'static>>,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.library.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.library.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.library.verify_client_cert(certificate, others, now) {
            Err(error) if is_trusted(&error, certificate, &self.trusted) => {
                Ok(ClientCertVerified::assertion())
            }
            checked => checked,
        }
    }

    verify_signatures!();
}
