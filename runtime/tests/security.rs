//! Listener security: TLS, SASL and timeouts.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use kafka_protocol::messages::AlterUserScramCredentialsRequest;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};
use ring::pbkdf2::{PBKDF2_HMAC_SHA256, PBKDF2_HMAC_SHA512, derive};

use crate::data::{Directory, seedlog};
use crate::protocol::{send_request, text};
use crate::support::{FAST_SETTINGS, TestProcess, capture, free_ports, kcat, python, run};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// The broker's listeners in port order, followed by the controller's listener.
const NAMES: [&str; 6] = ["INSIDE", "SASL_SSL", "SSL", "EXPIRED", "MISNAMED", "CONTROLLER"];

/// A broker with one listener of each kind, and the keys of the broker and its clients.
struct Secure {
    dir: Directory,
    port: u16,
    nodes: Vec<TestProcess>,
}

fn authority(name: &str) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::new([]).expect("the parameters should be valid");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("key generation should succeed");
    CertifiedIssuer::self_signed(params, key).expect("the value should be valid")
}

impl Secure {
    fn start(name: &str, settings: &str) -> Secure {
        let dir = Directory::create(name);
        let mut secure = Secure { dir, port: free_ports(6), nodes: Vec::new() };
        let trusted = authority("own");
        let other = authority("other");
        secure.write("ca.pem", &trusted.pem());
        secure.write("other.pem", &other.pem());
        secure.certify("server.pem", &trusted, |_| {});
        secure.certify("expired.pem", &trusted, |params| {
            params.not_after = rcgen::date_time_ymd(2020, 1, 1);
        });
        secure.certify("misnamed.pem", &trusted, |params| {
            params.subject_alt_names.retain(|name| matches!(name, SanType::DnsName(_)));
        });
        secure.certify("ann.pem", &trusted, |params| {
            params.distinguished_name.push(DnType::OrganizationName, "shop");
        });
        let all = NAMES[..5].iter().map(|name| format!("{name}://{}", secure.at(name)));
        let all = all.collect::<Vec<_>>().join(",");
        let controller = secure.at("CONTROLLER");
        let path = |name| secure.dir.0.join(name).display().to_string();
        let text = format!(
            "controller.quorum.voters=9@{controller}\n\
             listeners={all}\ninter.broker.listener.name=INSIDE\n\
             listener.security.protocol.map=INSIDE:PLAINTEXT,EXPIRED:SSL,MISNAMED:SSL\n\
             listener.name.expired.ssl.keystore.location={}\n\
             listener.name.misnamed.ssl.keystore.location={}\n\
             ssl.keystore.type=PEM\nssl.keystore.location={}\nssl.truststore.location={}\n\
             listener.name.ssl.ssl.client.auth=required\n\
             sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512\n\
             listener.name.sasl_ssl.plain.sasl.jaas.config={PLAIN} required user_ann=\"secret\";\n\
             offsets.topic.replication.factor=1\n{settings}\n{}\n",
            path("expired.pem"),
            path("misnamed.pem"),
            path("server.pem"),
            path("ca.pem"),
            FAST_SETTINGS.join("\n"),
        );
        let file = secure.write("server.properties", &text);
        for (kind, id, message) in
            [("controller", "9", "controller 9"), ("broker", "1", "bootstrap: ")]
        {
            let mut command = seedlog();
            command.args([kind, "--id", id, "--config"]).arg(&file);
            command.arg("--data").arg(secure.dir.0.join(id)).stderr(Stdio::null());
            let mut node = TestProcess::start(&mut command);
            let line = node.next();
            assert!(line.starts_with(message), "{line}");
            secure.nodes.push(node);
        }
        secure
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.0.join(name);
        std::fs::write(&path, text).expect("the write should succeed");
        path
    }

    /// Writes a key and a certificate for localhost.
    fn certify(
        &self,
        name: &str,
        by: &CertifiedIssuer<'static, KeyPair>,
        change: impl FnOnce(&mut CertificateParams),
    ) {
        let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        let mut params = CertificateParams::new(names).expect("the names should be valid");
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let key = KeyPair::generate().expect("key generation should succeed");
        let certificate = params.signed_by(&key, by).expect("the value should be valid");
        self.write(name, &format!("{}{}", key.serialize_pem(), certificate.pem()));
    }

    /// Returns the address of a listener.
    fn at(&self, name: &str) -> String {
        let at = NAMES.iter().position(|other| *other == name).expect("the listener should exist");
        format!("127.0.0.1:{}", self.port + u16::try_from(at).expect("the index should fit"))
    }

    /// Writes a client settings file. `@` stands for the directory with the keys.
    fn client(&self, name: &str, settings: &[&str]) -> String {
        let keys = format!("{}/", self.dir.0.display());
        let path = self.write(name, &settings.join("\n").replace('@', &keys));
        path.display().to_string()
    }

    /// Creates a SCRAM credential, as `kafka-configs.sh` does. `mechanism` is Kafka's code.
    fn add_user(&self, name: &str, password: &str, mechanism: i8) {
        const ROUNDS: i32 = 4_096;
        let (algorithm, length) = match mechanism {
            1 => (PBKDF2_HMAC_SHA256, 32),
            _ => (PBKDF2_HMAC_SHA512, 64),
        };
        let salt = b"its own salt";
        let mut salted = vec![0; length];
        let rounds = ROUNDS.unsigned_abs().try_into().expect("it is not zero");
        derive(algorithm, rounds, salt, password.as_bytes(), &mut salted);
        let user = ScramCredentialUpsertion::default()
            .with_name(text(name))
            .with_mechanism(mechanism)
            .with_iterations(ROUNDS)
            .with_salt(salt.to_vec().into())
            .with_salted_password(salted.into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]);
        let response = send_request(&self.at("INSIDE"), 0, &request);
        assert!(response.results.iter().all(|result| result.error_code == 0), "{response:?}");
    }

    /// Runs `seedlog topic list`, and returns its exit code and output.
    fn tool(&self, listener: &str, config: &str) -> (Option<i32>, String) {
        let at = self.at(listener);
        let timeout = ["--timeout", "3"];
        let args = ["topic", "list", "--bootstrap", &at, "--config", config];
        let (code, stdout, stderr) = capture(seedlog().args(args).args(timeout));
        (code, stdout + &stderr)
    }
}

const TRUST: &str = "ssl.truststore.location=@ca.pem";
const SASL_SSL: &str = "security.protocol=SASL_SSL";
const BY_PLAIN: &str = "sasl.mechanism=PLAIN";

fn jaas(user: &str, password: &str) -> String {
    format!("sasl.jaas.config={PLAIN} required username=\"{user}\" password=\"{password}\";")
}

/// Returns the client settings for SCRAM.
fn scram(mechanism: &str, user: &str, password: &str) -> Vec<String> {
    let module = PLAIN.replace("plain.Plain", "scram.Scram");
    let jaas = jaas(user, password).replace(PLAIN, &module);
    [SASL_SSL, TRUST, &format!("sasl.mechanism={mechanism}"), &jaas].map(str::to_owned).into()
}

#[test]
fn only_valid_passwords_and_certificates_authenticate() {
    let secure = Secure::start("secure", "");
    (1..3).for_each(|mechanism| secure.add_user("bob", "top secret", mechanism));
    let right = jaas("ann", "secret");
    let wrong = jaas("ann", "guessed");
    let unproved = Some("invalid credentials with SASL mechanism SCRAM");
    let mutual = ["security.protocol=SSL", TRUST, "ssl.keystore.location=@ann.pem"];
    let by = |settings: &[&str]| -> Vec<String> {
        settings.iter().map(|setting| (*setting).to_owned()).collect()
    };
    // Each row has the listener, the client's settings, and the expected error.
    let table = [
        ("SASL_SSL", by(&[SASL_SSL, BY_PLAIN, TRUST, &right]), None),
        ("SSL", by(&mutual), None),
        ("INSIDE", by(&[]), None),
        ("SASL_SSL", scram("SCRAM-SHA-256", "bob", "top secret"), None),
        ("SASL_SSL", scram("SCRAM-SHA-512", "bob", "top secret"), None),
        ("SASL_SSL", scram("SCRAM-SHA-256", "bob", "guessed"), unproved),
        ("SASL_SSL", scram("SCRAM-SHA-512", "eve", "top secret"), unproved),
        (
            "SASL_SSL",
            by(&[SASL_SSL, BY_PLAIN, TRUST, &wrong]),
            Some("Invalid username or password"),
        ),
        (
            "SASL_SSL",
            by(&[SASL_SSL, BY_PLAIN, "ssl.truststore.location=@other.pem", &right]),
            Some("certificate is not signed by a trusted CA"),
        ),
        (
            "SASL_SSL",
            by(&["sasl.mechanism=PLAIN"]),
            Some("the connection was closed at the first request"),
        ),
        ("INSIDE", by(&[SASL_SSL, BY_PLAIN, TRUST, &right]), Some("check that it uses TLS")),
        ("EXPIRED", by(&mutual[..2]), Some("certificate expired")),
        ("MISNAMED", by(&mutual[..2]), Some("not valid for name")),
        ("MISNAMED", by(&[mutual[0], TRUST, "ssl.endpoint.identification.algorithm="]), None),
        ("SSL", by(&mutual[..2]), Some("the connection was closed at the first request")),
    ];
    thread::scope(|scope| {
        for (number, (listener, settings, message)) in table.iter().enumerate() {
            let secure = &secure;
            scope.spawn(move || {
                let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
                let config = secure.client(&format!("{number}.properties"), &settings);
                let (code, output) = secure.tool(listener, &config);
                assert_eq!(code, Some(i32::from(message.is_some())), "{number}: {output}");
                let is_reported = message.is_none_or(|message| output.contains(message));
                assert!(is_reported && !output.contains("secret"), "{number}: {output}");
            });
        }
    });
}

#[test]
fn kcat_gets_the_address_of_the_listener_that_it_uses() {
    let Some(kcat) = kcat() else { return };
    let secure = Secure::start("kcat", "");
    let at = secure.at("SASL_SSL");
    let ca = secure.dir.0.join("ca.pem").display().to_string();
    let ca = format!("ssl.ca.location={ca}");
    let login = [SASL_SSL, &ca, BY_PLAIN, "sasl.username=ann"].map(|it| ["-X", it]).concat();
    let run_kcat = |args: &[&str], input: &str| {
        run(kcat, &[args, &login, &["-X", "sasl.password=secret", "-b", &at]].concat(), input)
    };
    run_kcat(&["-P", "-t", "orders"], "apple\npear\n");
    let read = run_kcat(&["-C", "-t", "orders", "-o", "beginning", "-e", "-q"], "");
    assert_eq!(read, "apple\npear\n");
    assert!(run_kcat(&["-L"], "").contains(&format!("broker 1 at {at}")));
    let inside = secure.at("INSIDE");
    let listed = run(kcat, &["-L", "-b", &inside], "");
    assert!(listed.contains(&format!("broker 1 at {inside}")), "{listed}");
    let args = ["-L", "-m", "1", "-b", &at, "-X", "sasl.password=guessed"];
    let (code, _, stderr) = capture(Command::new(kcat).args(args).args(&login));
    assert!(code != Some(0) && stderr.contains("Invalid username or password"), "{stderr}");
}

/// This test cannot use kcat. Debian's build has a librdkafka before 2.6.1, whose SCRAM exchange
/// Apache Kafka also rejects.
#[test]
fn confluent_kafka_authenticates_with_scram() {
    const SCRIPT: &str = "import sys\n\
        from confluent_kafka.admin import AdminClient\n\
        client = AdminClient(dict(setting.split('=', 1) for setting in sys.argv[1:]))\n\
        print(len(client.list_topics(timeout=10).brokers))";
    let Some(python) = python() else { return };
    let secure = Secure::start("confluent", "");
    for (number, mechanism) in (1..).zip(["SCRAM-SHA-256", "SCRAM-SHA-512"]) {
        secure.add_user("bob", "top secret", number);
        let at = format!("bootstrap.servers={}", secure.at("SASL_SSL"));
        let ca = format!("ssl.ca.location={}", secure.dir.0.join("ca.pem").display());
        let mechanism = format!("sasl.mechanism={mechanism}");
        let credentials = ["sasl.username=bob", "sasl.password=top secret"];
        let settings = [&["-c", SCRIPT, SASL_SSL, &at, &ca, &mechanism][..], &credentials].concat();
        assert_eq!(run(&python, &settings, ""), "1\n");
    }
}

/// Returns whether the server closes the connection within the given time.
fn is_closed(stream: &mut TcpStream, within: Duration) -> bool {
    stream.set_read_timeout(Some(within)).expect("setting a timeout should succeed");
    let mut rest = Vec::new();
    let read = stream.read_to_end(&mut rest);
    read.is_ok() || stream.take_error().is_ok_and(|error| error.is_some())
}

#[test]
fn stalled_handshakes_time_out_without_blocking_other_clients() {
    let secure = Secure::start("handshake", "connections.max.idle.ms=1500");
    let hello = [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3];
    let mut half: Vec<TcpStream> = (0..50)
        .map(|number| {
            let listener = NAMES[number % 3];
            let mut stream =
                TcpStream::connect(secure.at(listener)).expect("the connection should be open");
            let bytes = if listener == "INSIDE" { &[0, 0][..] } else { &hello };
            stream.write_all(bytes).expect("I/O should succeed");
            stream
        })
        .collect();
    let config =
        secure.client("a.properties", &[SASL_SSL, BY_PLAIN, TRUST, &jaas("ann", "secret")]);
    assert_eq!(secure.tool("SASL_SSL", &config).0, Some(0));
    // Without the setting, the connections would stay open for ten minutes.
    let timeout = Duration::from_secs(100);
    assert!(half.iter_mut().all(|stream| is_closed(stream, timeout)));
}
