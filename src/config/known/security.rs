//! Broker settings for authentication, authorization and TLS.

/// The settings that the driver uses to open listeners. The core has no sockets.
pub(super) const OF_LISTENERS: [&str; 34] = [
    "advertised.listeners",
    "connection.failed.authentication.delay.ms",
    "connections.max.idle.ms",
    "connections.max.reauth.ms",
    "controller.listener.names",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "max.connections",
    "max.connections.per.ip",
    "max.connections.per.ip.overrides",
    "queued.max.request.bytes",
    "sasl.enabled.mechanisms",
    "sasl.jaas.config",
    "sasl.mechanism.controller.protocol",
    "sasl.mechanism.inter.broker.protocol",
    "sasl.server.max.receive.size",
    "security.inter.broker.protocol",
    "socket.request.max.bytes",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.principal.mapping.rules",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

known! { SECURITY:
    "authorizer.class.name" String("") Any, ReadOnly, "The class that authorizes requests.";
    "connection.failed.authentication.delay.ms" Int("100") From(0), ReadOnly,
        "How long a connection stays open after its authentication failed.";
    "connections.max.idle.ms" Long("600000") Any, ReadOnly,
        "A connection is closed after it has been idle for this long.";
    "connections.max.reauth.ms" Long("0") Any, ReadOnly,
        "How long a session lasts before the client must reauthenticate.";
    "delegation.token.expiry.check.interval.ms" Long("3600000") From(1), ReadOnly,
        "How often expired tokens are removed.";
    "delegation.token.expiry.time.ms" Long("86400000") From(1), ReadOnly,
        "How long a delegation token is valid before it must be renewed.";
    "delegation.token.max.lifetime.ms" Long("604800000") From(1), ReadOnly,
        "The maximum lifetime of a delegation token, including renewals.";
    "delegation.token.secret.key" Password() Any, ReadOnly,
        "The key used to generate and verify delegation tokens.";
    "principal.builder.class"
        Class("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder")
        Any, PerBroker,
        "The class that determines a client's principal.";
    "sasl.client.callback.handler.class" Class() Any, ReadOnly,
        "The SASL callback handler class for outbound connections.";
    "sasl.enabled.mechanisms" List("GSSAPI") Any, PerBroker,
        "The SASL mechanisms that clients may use.";
    "sasl.jaas.config" Password() Any, PerBroker, "The JAAS login configuration for SASL.";
    "sasl.kerberos.kinit.cmd" String("/usr/bin/kinit") Any, PerBroker,
        "The command that gets a Kerberos ticket.";
    "sasl.kerberos.min.time.before.relogin" Long("60000") Any, PerBroker,
        "The shortest time between two Kerberos logins.";
    "sasl.kerberos.principal.to.local.rules" List("DEFAULT") Any, PerBroker,
        "The rules that map Kerberos principals to short names.";
    "sasl.kerberos.service.name" String() Any, PerBroker,
        "The Kerberos name that the brokers run under.";
    "sasl.kerberos.ticket.renew.jitter" Double("0.05") Any, PerBroker,
        "The random jitter added to the renewal time of a Kerberos ticket.";
    "sasl.kerberos.ticket.renew.window.factor" Double("0.8") Any, PerBroker,
        "The fraction of a Kerberos ticket's lifetime after which it is renewed.";
    "sasl.login.callback.handler.class" Class() Any, ReadOnly,
        "The SASL login callback handler class.";
    "sasl.login.class" Class() Any, ReadOnly, "The class that performs the SASL login.";
    "sasl.login.connect.timeout.ms" Int() Any, ReadOnly,
        "The timeout for connecting to the identity provider.";
    "sasl.login.read.timeout.ms" Int() Any, ReadOnly,
        "The timeout for responses from the identity provider.";
    "sasl.login.refresh.buffer.seconds" Short("300") Any, PerBroker,
        "The minimum time before expiry at which a credential is refreshed.";
    "sasl.login.refresh.min.period.seconds" Short("60") Any, PerBroker,
        "The shortest time between two refreshes of a credential.";
    "sasl.login.refresh.window.factor" Double("0.8") Any, PerBroker,
        "The fraction of a credential's lifetime after which it is refreshed.";
    "sasl.login.refresh.window.jitter" Double("0.05") Any, PerBroker,
        "The random jitter added to the refresh time of a credential.";
    "sasl.login.retry.backoff.max.ms" Long("10000") Any, ReadOnly,
        "The maximum retry backoff after a failed login.";
    "sasl.login.retry.backoff.ms" Long("100") Any, ReadOnly,
        "The retry backoff after a failed login.";
    "sasl.mechanism.controller.protocol" String("GSSAPI") Any, ReadOnly,
        "The SASL mechanism for connections to controllers.";
    "sasl.mechanism.inter.broker.protocol" String("GSSAPI") Any, PerBroker,
        "The SASL mechanism between brokers.";
    "sasl.oauthbearer.assertion.algorithm" String("RS256") Any, ReadOnly,
        "The algorithm that signs the JWT assertion.";
    "sasl.oauthbearer.assertion.claim.aud" String() Any, ReadOnly,
        "The audience (`aud`) of the JWT assertion.";
    "sasl.oauthbearer.assertion.claim.exp.seconds" Int("300") Within(0, 86400), ReadOnly,
        "How long the JWT assertion is valid.";
    "sasl.oauthbearer.assertion.claim.iss" String() Any, ReadOnly,
        "The issuer (`iss`) of the JWT assertion.";
    "sasl.oauthbearer.assertion.claim.jti.include" Boolean("false") Any, ReadOnly,
        "Whether each JWT assertion has a unique id (`jti`).";
    "sasl.oauthbearer.assertion.claim.nbf.seconds" Int("60") Within(0, 3600), ReadOnly,
        "How far in the past the validity of the JWT assertion starts (`nbf`).";
    "sasl.oauthbearer.assertion.claim.sub" String() Any, ReadOnly,
        "The subject (`sub`) of the JWT assertion.";
    "sasl.oauthbearer.assertion.file" String() Any, ReadOnly,
        "A file that contains a signed JWT assertion.";
    "sasl.oauthbearer.assertion.private.key.file" String() Any, ReadOnly,
        "The file with the key that signs assertions.";
    "sasl.oauthbearer.assertion.private.key.passphrase" Password() Any, ReadOnly,
        "The passphrase of the key that signs assertions.";
    "sasl.oauthbearer.assertion.template.file" String() Any, ReadOnly,
        "A file with more headers and claims for assertions.";
    "sasl.oauthbearer.client.credentials.client.id" String() Any, ReadOnly,
        "The OAuth client id used to request access tokens.";
    "sasl.oauthbearer.client.credentials.client.secret" Password() Any, ReadOnly,
        "The OAuth client secret used to request access tokens.";
    "sasl.oauthbearer.clock.skew.seconds" Int("30") Any, ReadOnly,
        "How far the clocks of broker and identity provider may differ.";
    "sasl.oauthbearer.expected.audience" List("") Any, ReadOnly,
        "The accepted audiences (`aud`) of access tokens.";
    "sasl.oauthbearer.expected.issuer" String() Any, ReadOnly,
        "The required issuer (`iss`) of access tokens.";
    "sasl.oauthbearer.jwks.endpoint.refresh.ms" Long("3600000") Any, ReadOnly,
        "How often the identity provider's keys are read again.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms" Long("10000") Any, ReadOnly,
        "The maximum retry backoff for fetching the identity provider's keys.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms" Long("100") Any, ReadOnly,
        "The retry backoff for fetching the identity provider's keys.";
    "sasl.oauthbearer.jwks.endpoint.url" String() Any, ReadOnly,
        "The URL of the identity provider's key set (JWKS).";
    "sasl.oauthbearer.jwt.retriever.class"
        Class("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever")
        Any, ReadOnly,
        "The class that gets access tokens.";
    "sasl.oauthbearer.jwt.validator.class"
        Class("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator")
        Any, ReadOnly,
        "The class that checks access tokens.";
    "sasl.oauthbearer.scope" String() Any, ReadOnly, "The scope to request for access tokens.";
    "sasl.oauthbearer.scope.claim.name" String("scope") Any, ReadOnly,
        "The name of the claim that contains a token's scope.";
    "sasl.oauthbearer.sub.claim.name" String("sub") Any, ReadOnly,
        "The name of the claim that contains a token's subject.";
    "sasl.oauthbearer.token.endpoint.url" String() Any, ReadOnly,
        "The URL of the identity provider's token endpoint.";
    "sasl.server.callback.handler.class" Class() Any, ReadOnly,
        "The SASL callback handler class that verifies client credentials.";
    "sasl.server.max.receive.size" Int("524288") Any, ReadOnly,
        "The maximum size of a request before authentication completes.";
    "security.inter.broker.protocol" String("PLAINTEXT")
        OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), ReadOnly,
        "The security protocol between brokers.";
    "security.providers" String() Any, ReadOnly, "The classes that provide security algorithms.";
    "ssl.allow.dn.changes" Boolean("false") Any, ReadOnly,
        "Whether a replacement certificate can have a different subject.";
    "ssl.allow.san.changes" Boolean("false") Any, ReadOnly,
        "Whether a replacement certificate can drop subject alternative names.";
    "ssl.cipher.suites" List("") Any, PerBroker,
        "The allowed cipher suites. An empty list allows all.";
    "ssl.client.auth" String("none") OneOf(&["required", "requested", "none"]), PerBroker,
        "Whether clients must present a certificate.";
    "ssl.enabled.protocols" List("TLSv1.2,TLSv1.3") Any, PerBroker,
        "The TLS versions that are allowed.";
    "ssl.endpoint.identification.algorithm" String("https") Any, PerBroker,
        "How a server's name is checked against its certificate.";
    "ssl.engine.factory.class" Class() Any, PerBroker, "The class that sets up TLS.";
    "ssl.key.password" Password() Any, PerBroker, "The password of the private key.";
    "ssl.keymanager.algorithm" String("SunX509") Any, PerBroker,
        "The algorithm of the TLS key manager.";
    "ssl.keystore.certificate.chain" Password() Any, PerBroker,
        "The server's certificates, as text.";
    "ssl.keystore.key" Password() Any, PerBroker, "The server's private key, as text.";
    "ssl.keystore.location" String() Any, PerBroker,
        "The file with the server's key and certificates.";
    "ssl.keystore.password" Password() Any, PerBroker, "The password of the keystore file.";
    "ssl.keystore.type" String("JKS") Any, PerBroker, "The format of the keystore file.";
    "ssl.principal.mapping.rules" String("DEFAULT") Any, ReadOnly,
        "The rules that map a certificate's subject to a principal name.";
    "ssl.protocol" String("TLSv1.3") Any, PerBroker, "The preferred TLS version.";
    "ssl.provider" String() Any, PerBroker, "The security provider for TLS.";
    "ssl.secure.random.implementation" String() Any, PerBroker,
        "The random number generator for TLS.";
    "ssl.trustmanager.algorithm" String("PKIX") Any, PerBroker,
        "The algorithm of the TLS trust manager.";
    "ssl.truststore.certificates" Password() Any, PerBroker, "The trusted certificates, as text.";
    "ssl.truststore.location" String() Any, PerBroker, "The file with the trusted certificates.";
    "ssl.truststore.password" Password() Any, PerBroker, "The password of the truststore file.";
    "ssl.truststore.type" String("JKS") Any, PerBroker, "The format of the truststore file.";
}
