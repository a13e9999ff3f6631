//! The placeholders and the environment variables that a trial passes to its commands.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

/// The variables that get the address of the cluster. A more specific Spring property overrides a
/// general one, so all are set. The binders' `configuration` is missing because Spring Cloud Stream
/// refuses to start if it has `bootstrap.servers`.
const BOOTSTRAP_VARIABLES: [&str; 17] = [
    "KAFKA_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_PRODUCER_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_CONSUMER_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_ADMIN_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_STREAMS_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_PRODUCER_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_CONSUMER_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_ADMIN_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_STREAMS_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_BROKERS",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_PRODUCERPROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_CONSUMERPROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_BROKERS",
    "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_PRODUCERPROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_CONSUMERPROPERTIES_BOOTSTRAP_SERVERS",
];

/// What a command learns about its trial.
#[derive(Clone, Debug)]
pub struct Parameters {
    /// `{bootstrap}`.
    pub bootstrap: String,
    /// `{dir}`.
    pub directory: PathBuf,
    /// `{inputs}`.
    pub inputs: PathBuf,
    /// The trial's temporary directory. It exists, and is not inside `{dir}`.
    pub temporary: PathBuf,
    /// `{instance}`, which only the application has.
    pub instance: Option<usize>,
}

impl Parameters {
    /// Returns the value of the placeholder with this name.
    pub(super) fn value_of(&self, name: &str) -> Option<String> {
        match name {
            "bootstrap" => Some(self.bootstrap.clone()),
            "dir" => Some(self.directory.display().to_string()),
            "inputs" => Some(self.inputs.display().to_string()),
            "instance" => self.instance.map(|number| number.to_string()),
            _ => None,
        }
    }

    /// Sets the environment of a command.
    pub(super) fn export(&self, command: &mut Command) -> Result<(), String> {
        for (name, _) in std::env::vars_os() {
            if is_spring_alias(&name.to_string_lossy()) {
                command.env(name, &self.bootstrap);
            }
        }
        for name in BOOTSTRAP_VARIABLES {
            command.env(name, &self.bootstrap);
        }
        command.env("SEEDLOG_DIR", &self.directory).env("SEEDLOG_INPUTS", &self.inputs);
        if let Some(number) = self.instance {
            command.env("SEEDLOG_INSTANCE", number.to_string());
        }
        command.env("TMPDIR", &self.temporary).env("JAVA_TOOL_OPTIONS", self.java_options()?);
        Ok(())
    }

    /// Returns the options of a JVM, and creates its temporary directory. Each instance has its
    /// own, because the default `state.dir` of Kafka Streams is in it.
    fn java_options(&self) -> Result<OsString, String> {
        let mut directory = self.temporary.clone();
        if let Some(number) = self.instance {
            directory.push(format!("instance-{number}"));
            std::fs::create_dir_all(&directory)
                .map_err(|error| format!("cannot create {}: {error}", directory.display()))?;
        }
        let mut path = directory.display().to_string();
        if path.contains(|it: char| it.is_whitespace() || it == '"' || it == '\'') {
            path = format!("\"{}\"", path.replace('"', "\"'\"'\""));
        }
        let mut options =
            OsString::from(format!("-Djava.io.tmpdir={path} -XX:TieredStopAtLevel=1"));
        // The last occurrence of an option wins.
        if let Some(own) = std::env::var_os("JAVA_TOOL_OPTIONS") {
            options.push(" ");
            options.push(own);
        }
        Ok(options)
    }
}

/// Returns whether Spring binds a variable to the same property as one of [`BOOTSTRAP_VARIABLES`],
/// as it does with `SPRING_KAFKA_BOOTSTRAPSERVERS`.
fn is_spring_alias(name: &str) -> bool {
    let letters = |name: &str| name.replace(|it: char| !it.is_alphabetic(), "").to_uppercase();
    let name = letters(name);
    name.starts_with("SPRING") && BOOTSTRAP_VARIABLES.iter().any(|it| letters(it) == name)
}
