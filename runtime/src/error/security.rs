//! Errors in the settings of listeners, TLS and SASL.

use seedlog::ids::Endpoint;

/// Why the listeners of a node are invalid.
#[derive(Debug, thiserror::Error)]
pub enum ListenerError {
    #[error("{name}: there is no listener {listener}, only {names}")]
    UnknownInSetting { name: String, listener: String, names: String },
    #[error("{name:?}: expected one of {supported}")]
    UnknownProtocol { name: String, supported: String },
    #[error("{item:?}: expected NAME:PROTOCOL")]
    InvalidProtocolEntry { item: String },
    #[error("listener {name} has two protocols")]
    TwoProtocols { name: String },
    #[error(
        "listener {name} has no security protocol; name it one of {supported}, or add \
         {name}:PROTOCOL to listener.security.protocol.map"
    )]
    NoProtocol { name: String, supported: String },
    #[error("{item:?}: expected NAME://HOST:PORT")]
    InvalidEntry { item: String },
    #[error("listener {name} is listed twice")]
    Duplicate { name: String },
    #[error(
        "--listen and --advertise require a single listener, but there are {count}; set \
         listeners and advertised.listeners instead"
    )]
    AmbiguousArguments { count: usize },
    #[error(
        "listener {name} has this node's port {port}, but belongs to the other role; correct \
         controller.listener.names"
    )]
    OtherRole { name: String, port: u16 },
    #[error("advertised.listeners contains {name}, which is not in listeners")]
    AdvertisedButNotBound { name: String },
    #[error(
        "clients cannot connect to {host}; pass --advertise HOST:PORT, or set \
         advertised.listeners"
    )]
    WildcardHost { host: String },
    #[error("listeners has no listener for brokers; correct controller.listener.names")]
    NoneForBrokers,
    #[error("advertised.listeners contains {other}, but the brokers' listener is {name}")]
    OtherAdvertised { other: String, name: String },
    #[error("advertised.listeners: clients cannot connect to {at}")]
    UnreachableAdvertised { at: Endpoint },
    #[error("{setting}: {requested} is not in listeners")]
    InterBrokerNotBound { setting: &'static str, requested: String },
    #[error("{name} is not a listener name in listeners")]
    UnknownInterBrokerName { name: String },
    #[error("security.inter.broker.protocol: no listener is named {name}")]
    UnknownInterBrokerProtocol { name: String },
    #[error("there are several listeners; set inter.broker.listener.name=NAME to choose one")]
    AmbiguousInterBroker,
    #[error(
        "listener {name} on {at} does not authenticate clients, so anyone who can reach it could \
         read, change and delete all data. Either:\n  enable authentication with --set \
         listeners=SASL_SSL://{at} (see docs/how-to/run-the-server.md), or\n  pass \
         --allow-unauthenticated if the network is trusted"
    )]
    Unauthenticated { name: String, at: Endpoint },
    #[error("advertised.listeners: {brokers} ports do not fit after {at}")]
    PortsDoNotFit { brokers: u16, at: Endpoint },
    #[error("--services requires a PLAINTEXT listener, but the brokers use {protocol}")]
    ServicesNeedPlaintext { protocol: &'static str },
}

/// Why TLS cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error(
        "the key is corrupt, or its encryption is not supported; encrypt it again with `openssl \
         pkcs8 -topk8 -v2 aes-256-cbc -in KEY -out NEW`"
    )]
    UnsupportedEncryption,
    #[error("ssl.key.password does not decrypt the key")]
    WrongPassword,
    #[error("{path} contains no PEM key or certificate")]
    NotPem { path: String },
    #[error(
        "{path} is a {kind} store, but only PEM is supported. Convert it, and use the PEM file \
         instead:\n  {command}"
    )]
    UnsupportedStore { path: String, kind: &'static str, command: String },
    #[error(
        "the key has OpenSSL's traditional encryption; convert it with `openssl pkcs8 -topk8 -in \
         KEY -out NEW`"
    )]
    TraditionalEncryption,
    #[error("the {label} is not valid Base64")]
    InvalidBase64 { label: String },
    #[error("no certificate found (BEGIN CERTIFICATE)")]
    NoCertificate,
    #[error("no private key found (BEGIN PRIVATE KEY)")]
    NoPrivateKey,
    #[error("the key is encrypted; set ssl.key.password")]
    NoPassword,
    #[error("the private key is corrupt")]
    CorruptKey,
    #[error(transparent)]
    InvalidRoot(tokio_rustls::rustls::Error),
    #[error("ssl.cipher.suites: {name} is not a cipher suite")]
    UnknownCipherSuite { name: String },
    #[error("ssl.cipher.suites has no supported suite; use {supported}")]
    NoSupportedCipherSuite { supported: String },
    #[error("ssl.enabled.protocols has the unknown protocol {0}; use TLSv1.2, TLSv1.3 or both")]
    UnknownProtocol(String),
    #[error("ssl.enabled.protocols has no supported protocol; use TLSv1.2, TLSv1.3 or both")]
    NoSupportedProtocol,
    #[error("{location}: the private key cannot be used; {hint}")]
    UnsupportedKey { location: String, hint: &'static str },
    #[error("{location}: the first certificate does not belong to the private key")]
    KeyMismatch { location: String },
    #[error(
        "listener {listener} uses TLS; set ssl.keystore.location to a PEM file with the key and \
         certificate"
    )]
    NoKeyStore { listener: String },
    #[error(
        "listener {listener} verifies client certificates; set ssl.truststore.location to a PEM \
         file with the CA of the clients"
    )]
    NoTrustStore { listener: String },
    #[error(transparent)]
    ClientVerifier(tokio_rustls::rustls::server::VerifierBuilderError),
    #[error("no trusted certificates; set ssl.truststore.location to a PEM file ({source})")]
    NoTrustedCertificates { source: tokio_rustls::rustls::client::VerifierBuilderError },
    #[error("ssl.cipher.suites has no suite for ssl.enabled.protocols ({source})")]
    NoCipherSuiteForProtocols { source: tokio_rustls::rustls::Error },
}

/// Why SASL cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum SaslError {
    #[error("SASL mechanism {name} is not supported; use one of {supported}")]
    UnsupportedMechanism { name: String, supported: String },
    #[error(r#"expected {module} required username=".." password="..";"#)]
    InvalidJaas { module: &'static str },
    #[error(r#"expected {module} required username=".." password="..";, ending with a semicolon"#)]
    UnterminatedJaas { module: &'static str },
    #[error("{name} has no value")]
    EmptyJaasOption { name: String },
    #[error("{protocol} requires a SASL mechanism; set {setting}, for example to PLAIN")]
    NoMechanism { protocol: &'static str, setting: String },
    #[error(
        "{protocol} requires a user name and password; set {name}={module} required \
         username=\"..\" password=\"..\";"
    )]
    NoCredentials { protocol: &'static str, name: String, module: &'static str },
    #[error("listener {listener} uses SASL; set sasl.enabled.mechanisms, for example to PLAIN")]
    NoEnabledMechanism { listener: String },
    #[error("controller listeners do not support SCRAM; use PLAIN")]
    ScramOnController,
    #[error("SASL/PLAIN has no users; set {name}={module} required user_ann=\"password\";")]
    NoUsers { name: String, module: &'static str },
}
