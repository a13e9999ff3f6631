use std::sync::Arc;

use bytes::Bytes;
use seedlog_clock::Clock;
use seedlog_scram::{Algorithm, ClientExchange};
use seedlog_serve::server::security::{Login, Security as _};
use seedlog_wire::sasl;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::{ClusterLogins, LoginFailure, Tls};

const METADATA_REQUEST: Bytes = Bytes::from_static(&[0, 3, 0, 0, 0, 0, 0, 1]);

fn cluster(tls: &Tls) -> ClusterLogins {
    ClusterLogins::new(tls, vec!["other".into(), "right".into()], &Clock::real())
}

struct SaslClient {
    login: Box<dyn Login>,
    version: u8,
}

impl SaslClient {
    fn start(cluster: &ClusterLogins, mechanism: &str, version: u8) -> SaslClient {
        let mut request = sasl::encode_handshake_request("app", mechanism).unwrap()[4..].to_vec();
        request[3] = version;
        let mut login = cluster.login();
        assert!(login.respond(&METADATA_REQUEST).is_none());
        login.respond(&request.into()).unwrap();
        SaslClient { login, version }
    }

    fn send(&mut self, token: &str) -> Option<Bytes> {
        let request = match self.version {
            0 => sasl::encode_raw_token(token.as_bytes()),
            _ => sasl::encode_authenticate_request("app", token.as_bytes()).unwrap(),
        };
        let response = self.login.respond(&request.slice(4..)).unwrap();
        (!response.is_refusal).then(|| match self.version {
            0 => response.bytes.slice(4..),
            _ => sasl::decode_authenticate_response(response.bytes.slice(4..)).unwrap().unwrap().0,
        })
    }
}

#[test]
fn plain_accepts_any_password() {
    for version in [0, 1] {
        let mut client = SaslClient::start(&cluster(&Tls::default()), "PLAIN", version);
        assert_eq!(client.send("\0ann\0anything"), Some(Bytes::new()));
        assert!(client.login.respond(&METADATA_REQUEST).is_none());
    }
}

#[test]
fn scram_accepts_only_known_passwords() {
    for version in [0, 1] {
        let cluster = cluster(&Tls::default());
        for password in ["right", "ann", "wrong"] {
            assert_eq!(cluster.failure(), None);
            let mut client = SaslClient::start(&cluster, "SCRAM-SHA-512", version);
            let (exchange, first) = ClientExchange::new(Algorithm::Sha512, "ann", password);
            let (proof, expected) = exchange.prove(&client.send(&first).unwrap()).unwrap();
            assert_eq!(client.send(&proof), (password != "wrong").then(|| expected.into()));
        }
        assert_eq!(cluster.failure(), Some(LoginFailure::UnknownPassword("SCRAM-SHA-512")));
    }
}

#[test]
fn an_unsupported_mechanism_is_named() {
    let cluster = cluster(&Tls::default());
    SaslClient::start(&cluster, "GSSAPI\n", 1);
    assert_eq!(cluster.failure(), Some(LoginFailure::UnsupportedMechanism("GSSAPI".into())));
}

fn connector(trusted: &Tls) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.authority().certificate.clone().into()).unwrap();
    let builder = ClientConfig::builder_with_provider(crate::tls::provider());
    let builder = builder.with_safe_default_protocol_versions().unwrap();
    Arc::new(builder.with_root_certificates(roots).with_no_client_auth()).into()
}

/// Returns whether the cluster gets the request.
async fn connect(cluster: &ClusterLogins, tls: &Tls, host: &'static str, request: &[u8]) -> bool {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = async {
        let stream = TcpStream::connect(listener.local_addr()?).await?;
        let mut stream = connector(tls).connect(host.try_into().unwrap(), stream).await?;
        stream.write_all(request).await?;
        stream.shutdown().await
    };
    let server = async { cluster.handshake(listener.accept().await.unwrap().0).await };
    tokio::join!(client, server).1.is_some()
}

#[tokio::test]
async fn the_certificate_has_the_name_that_the_client_expects() {
    let tls = Tls::default();
    let cluster = cluster(&tls);
    assert!(!connect(&cluster, &tls, "localhost", b"").await);
    assert_eq!(cluster.failure(), Some(LoginFailure::ClosedAfterCertificate));
    tls.add_host("192.0.2.1", &Clock::real());
    for host in ["kafka.example", "127.0.0.1", "192.0.2.1"] {
        assert!(connect(&cluster, &tls, host, b"request").await, "{host}");
    }
    assert_eq!(cluster.failure(), None);
    assert!(!connect(&cluster, &tls, "192.0.2.2", b"request").await);
    assert_eq!(cluster.failure(), Some(LoginFailure::RejectedCertificate));
}

#[tokio::test]
async fn only_an_application_that_uses_tls_gets_variables() {
    let directory = std::env::temp_dir().join(format!("seedlog-trust-{}", std::process::id()));
    let tls = Tls::default();
    let first = cluster(&tls);
    assert!(tls.write_files(&directory).unwrap().variables.is_empty());
    assert!(!first.needs_restart());
    assert!(!connect(&first, &Tls::default(), "localhost", b"request").await);
    assert!(first.needs_restart() && !cluster(&tls).needs_restart());
    assert!(tls.write_files(&directory).unwrap().variables.contains_key("SSL_CERT_FILE"));
    std::fs::remove_dir_all(directory).unwrap();
}

#[tokio::test]
async fn a_relay_decrypts_for_its_server() {
    let tls = Tls::default();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let relay = tls.start_relay("api", listener.local_addr().unwrap(), &Clock::real()).unwrap();
    let stream = TcpStream::connect(relay.address()).await.unwrap();
    let mut client = connector(&tls).connect("api".try_into().unwrap(), stream).await.unwrap();
    client.write_u8(1).await.unwrap();
    let mut server = listener.accept().await.unwrap().0;
    assert_eq!(server.read_u8().await.unwrap(), 1);
    server.write_u8(2).await.unwrap();
    assert_eq!(client.read_u8().await.unwrap(), 2);
}
