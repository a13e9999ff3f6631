//! Keys and certificates as OpenSSL writes them.

use std::fs;
use std::process::{Command, Stdio};

use crate::data::{Directory, seedlog};
use crate::support::{TestProcess, free_ports, skipped_without, succeeds};

/// Creates a CA, certificates for 127.0.0.1, and one key in each encoding.
const SCRIPT: &str = "set -e
new() { name=$1; shift; openssl req -x509 -nodes -subj /CN=$name -keyout $name.key -out $name.crt \
    -addext subjectAltName=IP:127.0.0.1 -newkey \"$@\"; cat $name.key $name.crt > $name.pem; }
new own rsa:2048
new other ec -pkeyopt ec_paramgen_curve:P-256
new p521 ec -pkeyopt ec_paramgen_curve:P-521
encrypt() { name=$1; shift; openssl pkcs8 -topk8 -in own.key -passout pass:secret \"$@\" \
    | cat - own.crt > $name.pem; }
encrypt aes256
encrypt aes128 -v2 aes-128-cbc -v2prf hmacWithSHA1
encrypt des3 -v2 des3 -v2prf hmacWithSHA512
encrypt pkcs12 -v1 PBE-SHA1-3DES
encrypt md5 -v1 PBE-MD5-DES -provider legacy -provider default
encrypt scrypt -scrypt
openssl rsa -in own.key -traditional | cat - own.crt | sed 's/$/\r/' > windows.pem
cat other.key own.crt > mismatched.pem";

/// Starts a broker and connects to it. Returns the error of the one that fails.
fn connect(dir: &Directory, server: &str, client: &str) -> Result<(), String> {
    let port = free_ports(1).to_string();
    let client = format!("security.protocol=SSL\nssl.truststore.location=own.crt\n{client}");
    let server = format!("listeners=SSL://127.0.0.1:{port}\nssl.key.password=secret\n{server}");
    for (name, text) in [("client.properties", client), ("server.properties", server)] {
        fs::write(dir.0.join(name), text).expect("the write should succeed");
    }
    let mut command = seedlog();
    command.args(["up", "--brokers", "1", "--port", &port, "--config", "server.properties"]);
    let mut cluster = TestProcess::start(command.current_dir(&dir.0).stderr(Stdio::piped()));
    let is_up = cluster.stdout.as_mut().and_then(Iterator::next).is_some();
    let mut tool = seedlog();
    tool.args(["topic", "list", "--timeout", "2", "--config", "client.properties", "--bootstrap"]);
    tool.arg(format!("127.0.0.1:{port}")).current_dir(&dir.0);
    if is_up && tool.output().expect("the process should start").status.success() {
        return Ok(());
    }
    drop(cluster.stdin.take());
    Err(cluster.read_stderr())
}

#[test]
fn keys_that_kafka_accepts_work_or_the_error_names_an_alternative() {
    if !succeeds("openssl", &["version"]) {
        return skipped_without("openssl");
    }
    let dir = Directory::create("keys");
    let created = Command::new("sh").args(["-c", SCRIPT]).current_dir(&dir.0).output();
    assert!(created.as_ref().is_ok_and(|output| output.status.success()), "{created:?}");
    let store = |name: &str| format!("ssl.keystore.location={name}.pem\n");
    let folded =
        |name| fs::read_to_string(dir.0.join(name)).expect("a file").trim().replace('\n', " \\\n");
    let inline = format!(
        "ssl.keystore.key={}\nssl.keystore.certificate.chain={}",
        folded("pkcs12.pem"),
        folded("own.crt")
    );
    let mutual = store("own") + "ssl.client.auth=required\nssl.truststore.location=other.crt";
    let limited = store("own")
        + "ssl.enabled.protocols=TLSv1.1,TLSv1.3\nssl.cipher.suites=TLS_AES_128_GCM_SHA256";
    let stores = ["aes256", "aes128", "des3", "pkcs12", "md5", "windows"].map(store);
    for server in stores.iter().chain([&inline, &limited]) {
        assert_eq!(connect(&dir, server, ""), Ok(()), "{server}");
    }
    assert_eq!(
        connect(&dir, &mutual, &store("other")),
        Ok(()),
        "a trusted self-signed certificate"
    );
    for (server, client, message) in [
        (mutual, store("own"), "is a CA certificate; add it to ssl.truststore.location"),
        (limited, "ssl.cipher.suites=TLS_AES_256_GCM_SHA384".into(), "NoCipherSuitesInCommon"),
        (store("aes256") + "ssl.key.password=wrong", String::new(), "does not decrypt the key"),
        (store("scrypt"), String::new(), "encrypt it again with `openssl pkcs8"),
        (store("p521"), String::new(), "Create a key with `openssl genpkey"),
        (store("mismatched"), String::new(), "does not belong to the private key"),
    ] {
        let error = connect(&dir, &server, &client).expect_err(message);
        assert!(error.contains(message), "{error}");
    }
}
