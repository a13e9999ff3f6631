//! Gives the authority of a test to its application, in files and in environment variables.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

use crate::der::pem;
use crate::tls::Tls;
use crate::trust_store;

const CERTIFICATE: &str = "CERTIFICATE";
const BUNDLE: &str = "roots.pem";
/// Where systems keep their trusted roots.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
/// OpenSSL, Python, Go, Ruby and .NET read the first.
const BUNDLE_VARIABLES: [&str; 4] =
    ["SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"];
/// Names that services often choose.
const AUTHORITY_VARIABLES: [&str; 3] =
    ["KAFKA_SSL_CAFILE", "KAFKA_SSL_CA_LOCATION", "Kafka__SslCaLocation"];
/// The prefixes of the Java client's settings. Quarkus and Micronaut read the first.
const JAVA_PREFIXES: [&str; 8] = [
    "KAFKA",
    "SPRING_KAFKA_PROPERTIES",
    "SPRING_KAFKA_PRODUCER_PROPERTIES",
    "SPRING_KAFKA_CONSUMER_PROPERTIES",
    "SPRING_KAFKA_ADMIN_PROPERTIES",
    "SPRING_KAFKA_STREAMS_PROPERTIES",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_CONFIGURATION",
    "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_CONFIGURATION",
];
/// Unlike `JAVA_TOOL_OPTIONS`, it overrides the command line.
const JAVA_OPTIONS: &str = "_JAVA_OPTIONS";

/// What the commands of a trial get.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Trust {
    pub placeholders: BTreeMap<String, String>,
    /// It is empty unless [`Tls::is_used`], so other applications keep their own roots.
    pub variables: BTreeMap<String, String>,
    /// What an isolated command should find in each file with the system's roots. The prebuilt
    /// librdkafka reads only those, and no variable.
    pub replaced_files: BTreeMap<PathBuf, PathBuf>,
}

impl Trust {
    /// Returns the file with the roots of the test and of the system, if TLS is used.
    pub fn bundle(&self) -> Option<&Path> {
        self.variables.get(BUNDLE_VARIABLES[0]).map(Path::new)
    }

    /// Returns where systems keep their roots.
    pub fn system_bundles() -> impl Iterator<Item = &'static Path> {
        SYSTEM_BUNDLES.iter().map(Path::new)
    }

    /// Returns the variables for a command that inherits others than this process has.
    pub fn variables_over(&self, inherited: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let mut variables = self.variables.clone();
        if let Some(options) = variables.get_mut(JAVA_OPTIONS) {
            let own = env::var(JAVA_OPTIONS).unwrap_or_default();
            options
                .replace_range(..own.len(), inherited.get(JAVA_OPTIONS).map_or("", String::as_str));
        }
        variables
    }
}

impl Tls {
    /// Creates a directory with the files of a trial.
    pub fn write_files(&self, directory: &Path) -> io::Result<Trust> {
        fs::create_dir_all(directory)?;
        let root = &self.authority().certificate;
        let client = self.authority().issue(BTreeSet::new());
        let authority = write(directory, "ca.pem", pem(CERTIFICATE, root))?;
        let store = write(directory, "ca.p12", trust_store::encode(std::slice::from_ref(root)))?;
        let certificate = write(directory, "client.pem", pem(CERTIFICATE, &client.certificate))?;
        let key = write(directory, "client.key", pem("PRIVATE KEY", &client.key))?;
        let mut variables = BTreeMap::new();
        let mut replaced_files = BTreeMap::new();
        if self.is_used() {
            let bundles = SYSTEM_BUNDLES.iter().flat_map(fs::canonicalize);
            replaced_files.extend(bundles.map(|path| (path, directory.join(BUNDLE))));
            variables = default_roots(directory, root)?;
            variables.extend(AUTHORITY_VARIABLES.map(|name| (name.into(), authority.clone())));
            for prefix in JAVA_PREFIXES {
                variables.insert(format!("{prefix}_SSL_TRUSTSTORE_LOCATION"), store.clone());
                variables.insert(format!("{prefix}_SSL_TRUSTSTORE_TYPE"), "PKCS12".into());
            }
        }
        let placeholders = BTreeMap::from([
            ("tls-ca".into(), authority),
            ("tls-truststore".into(), store),
            ("tls-certificate".into(), certificate),
            ("tls-key".into(), key),
        ]);
        Ok(Trust { placeholders, variables, replaced_files })
    }
}

/// Returns the variables that add a root to those of each runtime.
fn default_roots(directory: &Path, root: &[u8]) -> io::Result<BTreeMap<String, String>> {
    let mut roots = vec![root.to_vec()];
    roots.extend(inherited_roots());
    let bundle = String::from_iter(roots.iter().map(|root| pem(CERTIFICATE, root)));
    let bundle = write(directory, BUNDLE, bundle)?;
    let store = write(directory, "roots.p12", trust_store::encode(&roots))?;
    let mut variables = BTreeMap::from(BUNDLE_VARIABLES.map(|name| (name.into(), bundle.clone())));
    let inherited = env::var(JAVA_OPTIONS).unwrap_or_default();
    let store = store.replace('"', "\"'\"'\"");
    variables
        .insert(JAVA_OPTIONS.into(), format!("{inherited} -Djavax.net.ssl.trustStore=\"{store}\""));
    Ok(variables)
}

fn inherited_roots() -> BTreeSet<Vec<u8>> {
    let system = SYSTEM_BUNDLES.iter().find_map(|path| fs::read(path).ok());
    let paths = BTreeSet::from_iter(BUNDLE_VARIABLES.iter().filter_map(env::var_os));
    let mut roots = BTreeSet::new();
    for bundle in paths.iter().flat_map(fs::read).chain(system) {
        roots.extend(CertificateDer::pem_slice_iter(&bundle).flatten().map(|root| root.to_vec()));
    }
    roots
}

/// Writes a file, and returns its path.
fn write(directory: &Path, name: &str, content: impl AsRef<[u8]>) -> io::Result<String> {
    let path = directory.join(name);
    fs::write(&path, content).map(|()| path.display().to_string())
}
