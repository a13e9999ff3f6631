//! Broker settings for authentication, authorization and TLS.

/// The settings that the driver uses to open listeners. The core has no sockets.
pub(super) const OF_LISTENERS: [&str; 33] = [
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
    "authorizer.class.name" String("") Any, ReadOnly, "The class that decides who may do what.";
    "connection.failed.authentication.delay.ms" Int("100") From(0), ReadOnly,
        "How long a connection stays open after its authentication failed.";
    "connections.max.idle.ms" Long("600000") Any, ReadOnly,
        "After that silence a connection is closed.";
    "connections.max.reauth.ms" Long("0") Any, ReadOnly,
        "How long a client may go on without proving itself again.";
    "delegation.token.expiry.check.interval.ms" Long("3600000") From(1), ReadOnly,
        "How often expired tokens are removed.";
    "delegation.token.expiry.time.ms" Long("86400000") From(1), ReadOnly,
        "How long a token holds before it must be renewed.";
    "delegation.token.max.lifetime.ms" Long("604800000") From(1), ReadOnly,
        "How long a token can be renewed.";
    "delegation.token.secret.key" Password() Any, ReadOnly,
        "The key by which tokens are made and checked.";
    "principal.builder.class"
        Class("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder")
        Any, PerBroker,
        "The class that tells who a client is.";
    "sasl.client.callback.handler.class" Class() Any, ReadOnly,
        "The class that answers for this server when it logs in elsewhere.";
    "sasl.enabled.mechanisms" List("GSSAPI") Any, PerBroker,
        "The SASL mechanisms that clients may use.";
    "sasl.jaas.config" Password() Any, PerBroker, "Who this server logs in as.";
    "sasl.kerberos.kinit.cmd" String("/usr/bin/kinit") Any, PerBroker,
        "The command that gets a Kerberos ticket.";
    "sasl.kerberos.min.time.before.relogin" Long("60000") Any, PerBroker,
        "The shortest time between two Kerberos logins.";
    "sasl.kerberos.principal.to.local.rules" List("DEFAULT") Any, PerBroker,
        "How Kerberos names become short names.";
    "sasl.kerberos.service.name" String() Any, PerBroker,
        "The Kerberos name that the brokers run under.";
    "sasl.kerberos.ticket.renew.jitter" Double("0.05") Any, PerBroker,
        "How much the time of a ticket's renewal varies.";
    "sasl.kerberos.ticket.renew.window.factor" Double("0.8") Any, PerBroker,
        "The part of a ticket's life after which it is renewed.";
    "sasl.login.callback.handler.class" Class() Any, ReadOnly,
        "The class that answers questions of a login.";
    "sasl.login.class" Class() Any, ReadOnly, "The class that logs in.";
    "sasl.login.connect.timeout.ms" Int() Any, ReadOnly,
        "How long a connection to the identity provider may take.";
    "sasl.login.read.timeout.ms" Int() Any, ReadOnly,
        "How long the identity provider may take to answer.";
    "sasl.login.refresh.buffer.seconds" Short("300") Any, PerBroker,
        "The time that should be left of a credential when it is refreshed.";
    "sasl.login.refresh.min.period.seconds" Short("60") Any, PerBroker,
        "The shortest time between two refreshes of a credential.";
    "sasl.login.refresh.window.factor" Double("0.8") Any, PerBroker,
        "The part of a credential's life after which it is refreshed.";
    "sasl.login.refresh.window.jitter" Double("0.05") Any, PerBroker,
        "How much the time of that refresh varies.";
    "sasl.login.retry.backoff.max.ms" Long("10000") Any, ReadOnly,
        "The longest rest after a failed login.";
    "sasl.login.retry.backoff.ms" Long("100") Any, ReadOnly, "The rest after a failed login.";
    "sasl.mechanism.controller.protocol" String("GSSAPI") Any, ReadOnly,
        "The SASL mechanism towards controllers.";
    "sasl.mechanism.inter.broker.protocol" String("GSSAPI") Any, PerBroker,
        "The SASL mechanism between brokers.";
    "sasl.oauthbearer.assertion.algorithm" String("RS256") Any, ReadOnly,
        "How the assertion for an access token is signed.";
    "sasl.oauthbearer.assertion.claim.aud" String() Any, ReadOnly, "Whom the assertion is for.";
    "sasl.oauthbearer.assertion.claim.exp.seconds" Int("300") Within(0, 86400), ReadOnly,
        "How long the assertion holds.";
    "sasl.oauthbearer.assertion.claim.iss" String() Any, ReadOnly, "Who makes the assertion.";
    "sasl.oauthbearer.assertion.claim.jti.include" Boolean("false") Any, ReadOnly,
        "Whether each assertion has an id of its own.";
    "sasl.oauthbearer.assertion.claim.nbf.seconds" Int("60") Within(0, 3600), ReadOnly,
        "How long before now the assertion begins to hold.";
    "sasl.oauthbearer.assertion.claim.sub" String() Any, ReadOnly, "Whom the assertion is about.";
    "sasl.oauthbearer.assertion.file" String() Any, ReadOnly, "A file with a finished assertion.";
    "sasl.oauthbearer.assertion.private.key.file" String() Any, ReadOnly,
        "The file with the key that signs assertions.";
    "sasl.oauthbearer.assertion.private.key.passphrase" Password() Any, ReadOnly,
        "The passphrase of that key.";
    "sasl.oauthbearer.assertion.template.file" String() Any, ReadOnly,
        "A file with more headers and claims for assertions.";
    "sasl.oauthbearer.client.credentials.client.id" String() Any, ReadOnly,
        "The id by which an access token is asked for.";
    "sasl.oauthbearer.client.credentials.client.secret" Password() Any, ReadOnly,
        "The secret by which an access token is asked for.";
    "sasl.oauthbearer.clock.skew.seconds" Int("30") Any, ReadOnly,
        "How far the clocks of broker and identity provider may differ.";
    "sasl.oauthbearer.expected.audience" List("") Any, ReadOnly,
        "Whom access tokens have to be for.";
    "sasl.oauthbearer.expected.issuer" String() Any, ReadOnly,
        "Who has to have made access tokens.";
    "sasl.oauthbearer.jwks.endpoint.refresh.ms" Long("3600000") Any, ReadOnly,
        "How often the identity provider's keys are read again.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms" Long("10000") Any, ReadOnly,
        "The longest rest after a failed read of those keys.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms" Long("100") Any, ReadOnly,
        "The rest after a failed read of those keys.";
    "sasl.oauthbearer.jwks.endpoint.url" String() Any, ReadOnly,
        "Where the identity provider's keys are.";
    "sasl.oauthbearer.jwt.retriever.class"
        Class("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever")
        Any, ReadOnly,
        "The class that gets access tokens.";
    "sasl.oauthbearer.jwt.validator.class"
        Class("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator")
        Any, ReadOnly,
        "The class that checks access tokens.";
    "sasl.oauthbearer.scope" String() Any, ReadOnly, "What an access token is to allow.";
    "sasl.oauthbearer.scope.claim.name" String("scope") Any, ReadOnly,
        "The claim that says what a token allows.";
    "sasl.oauthbearer.sub.claim.name" String("sub") Any, ReadOnly,
        "The claim that says whom a token is about.";
    "sasl.oauthbearer.token.endpoint.url" String() Any, ReadOnly,
        "Where access tokens are given out.";
    "sasl.server.callback.handler.class" Class() Any, ReadOnly,
        "The class that checks what clients log in with.";
    "sasl.server.max.receive.size" Int("524288") Any, ReadOnly,
        "The largest message of a client that logs in.";
    "security.inter.broker.protocol" String("PLAINTEXT")
        OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), ReadOnly,
        "The security protocol between brokers.";
    "security.providers" String() Any, ReadOnly, "Classes that bring security algorithms.";
    "ssl.allow.dn.changes" Boolean("false") Any, ReadOnly,
        "Whether a new certificate may have another subject.";
    "ssl.allow.san.changes" Boolean("false") Any, ReadOnly,
        "Whether a new certificate may have fewer host names.";
    "ssl.cipher.suites" List("") Any, PerBroker,
        "The cipher suites that are allowed; none given allows all.";
    "ssl.client.auth" String("none") OneOf(&["required", "requested", "none"]), PerBroker,
        "Whether clients have to show a certificate.";
    "ssl.enabled.protocols" List("TLSv1.2,TLSv1.3") Any, PerBroker,
        "The TLS versions that are allowed.";
    "ssl.endpoint.identification.algorithm" String("https") Any, PerBroker,
        "How a server's name is checked against its certificate.";
    "ssl.engine.factory.class" Class() Any, PerBroker, "The class that sets up TLS.";
    "ssl.key.password" Password() Any, PerBroker, "The password of the private key.";
    "ssl.keymanager.algorithm" String("SunX509") Any, PerBroker, "How private keys are managed.";
    "ssl.keystore.certificate.chain" Password() Any, PerBroker,
        "The server's certificates, as text.";
    "ssl.keystore.key" Password() Any, PerBroker, "The server's private key, as text.";
    "ssl.keystore.location" String() Any, PerBroker,
        "The file with the server's key and certificates.";
    "ssl.keystore.password" Password() Any, PerBroker, "The password of that file.";
    "ssl.keystore.type" String("JKS") Any, PerBroker, "The format of that file.";
    "ssl.principal.mapping.rules" String("DEFAULT") Any, ReadOnly,
        "How the subject of a certificate becomes a user's name.";
    "ssl.protocol" String("TLSv1.3") Any, PerBroker,
        "The TLS version that is used unless the other end wants another.";
    "ssl.provider" String() Any, PerBroker, "Who brings the TLS algorithms.";
    "ssl.secure.random.implementation" String() Any, PerBroker, "Where TLS gets its randomness.";
    "ssl.trustmanager.algorithm" String("PKIX") Any, PerBroker,
        "How trusted certificates are managed.";
    "ssl.truststore.certificates" Password() Any, PerBroker, "The trusted certificates, as text.";
    "ssl.truststore.location" String() Any, PerBroker, "The file with the trusted certificates.";
    "ssl.truststore.password" Password() Any, PerBroker, "The password of that file.";
    "ssl.truststore.type" String("JKS") Any, PerBroker, "The format of that file.";
}
