//! Stock clients get the same results from `seedlog up` as from Apache Kafka.
//!
//! `peers/confluent.txt` and `peers/java.txt` hold the results from Apache Kafka. An ignored test
//! checks them again, using the downloaded jars or the cluster in `SEEDLOG_TEST_KAFKA`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::SystemTime;
use std::{fs, thread};

use crate::kafka::Kafka;
use crate::support::{
    FAST_SETTINGS, TestProcess, cluster_of, python, run, skipped_without, succeeds, test_tool,
};
use crate::web_consoles::{PAGES, TOOLS};

const CONFLUENT: &str = include_str!("peers/confluent.txt");
const JAVA: &str = include_str!("peers/java.txt");

fn sources_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/peers")
}

/// Returns the directory for compiled classes and the files of test programs.
pub fn scratch_dir() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("peers")
}

/// Returns the class path of the Apache Kafka jars, or reports that they or the JDK are missing.
pub fn jars() -> Option<&'static str> {
    static JARS: OnceLock<Result<String, &str>> = OnceLock::new();
    let find = || {
        if !succeeds("javac", &["-version"]) {
            return Err("a JDK");
        }
        // The install script copies pom.xml there after a complete download of that version.
        let jars = test_tool("jars");
        let installed = fs::read_to_string(jars.join("pom.xml")).ok();
        if installed.as_deref() != Some(include_str!("peers/pom.xml")) {
            return Err("Apache Kafka");
        }
        Ok(format!("{}/*", jars.display()))
    };
    JARS.get_or_init(find).as_deref().inspect_err(|tool| skipped_without(tool)).ok()
}

/// Compiles the Java programs once, and returns the class path.
fn classes(jars: &str) -> String {
    let classes = scratch_dir().join("classes").display().to_string();
    let files = fs::read_dir(sources_dir())
        .expect("it should exist")
        .map(|file| file.expect("read").path());
    let sources = files.filter(|file| file.extension().is_some_and(|ending| ending == "java"));
    let sources: Vec<String> = sources.map(|file| file.display().to_string()).collect();
    let sources: Vec<&str> = sources.iter().map(String::as_str).collect();
    let classpath = format!("{classes}:{jars}");
    static ONCE: OnceLock<()> = OnceLock::new();
    ONCE.get_or_init(|| {
        run("javac", &[&["-d", &classes, "-cp", jars][..], &sources].concat(), "");
    });
    classpath
}

/// A test program in `peers/` that uses a stock client.
pub struct ClientProgram {
    program: String,
    args: Vec<String>,
}

impl ClientProgram {
    /// Returns a Python program that uses confluent-kafka, or `None` if that is not installed.
    pub fn confluent(script: &str) -> Option<ClientProgram> {
        let script = sources_dir().join(script).display().to_string();
        // -B keeps Python from writing bytecode into the source tree.
        Some(ClientProgram { program: python()?, args: vec!["-B".to_owned(), script] })
    }

    /// Returns a Java program, or `None` if the JDK or the jars are not installed.
    pub fn java(class: &str) -> Option<ClientProgram> {
        let quiet = "-Dorg.apache.logging.log4j.level=OFF";
        let args = ["-Xmx256m", "-XX:TieredStopAtLevel=1", quiet, "-cp", &classes(jars()?), class];
        Some(ClientProgram { program: "java".to_owned(), args: args.map(str::to_owned).to_vec() })
    }

    /// Runs the program, and returns the name and result in each line of its output.
    fn results(&self, bootstrap: &str) -> Vec<(String, String)> {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
        let prefix = format!("answers-{}-", now.as_micros());
        let args: Vec<&str> = self.args.iter().map(String::as_str).collect();
        lines(&run(&self.program, &[&args[..], &[bootstrap, &prefix]].concat(), ""))
    }

    /// Runs the program, and asserts that it succeeds.
    pub fn assert_succeeds(&self, bootstrap: &str, prefix: &str, more: &[&str]) {
        let ended = self.start(bootstrap, prefix, more).wait();
        assert!(ended.success(), "{:?} {more:?}", self.args.last());
    }

    /// Starts the program. `prefix` keeps its topics and groups apart from those of other programs.
    pub fn start(&self, bootstrap: &str, prefix: &str, more: &[&str]) -> TestProcess {
        let mut command = Command::new(&self.program);
        TestProcess::start(command.args(&self.args).args([bootstrap, prefix]).args(more))
    }
}

fn lines(text: &str) -> Vec<(String, String)> {
    let line = |line: &str| {
        let (name, response) = line.split_once(": ").expect("a line should be `name: result`");
        (name.to_owned(), response.to_owned())
    };
    text.lines().map(line).collect()
}

fn assert_same(theirs: &[(String, String)], ours: &[(String, String)]) {
    let differ: Vec<_> = theirs.iter().zip(ours).filter(|(theirs, ours)| theirs != ours).collect();
    assert!(differ.is_empty(), "{differ:#?}");
    assert_eq!(theirs.len(), ours.len());
}

/// Asserts that a seedlog cluster gives the results that were recorded from Apache Kafka.
pub fn assert_matches_kafka(brokers: u16, program: &ClientProgram, expected: &str) {
    let (_cluster, bootstrap) = cluster_of(brokers, &[], FAST_SETTINGS, Stdio::inherit());
    assert_same(&lines(expected), &program.results(&bootstrap));
}

#[test]
fn confluent_kafka_gets_the_same_results_as_from_kafka() {
    let Some(program) = ClientProgram::confluent("answers.py") else { return };
    assert_matches_kafka(3, &program, CONFLUENT);
}

#[test]
fn the_java_client_gets_the_same_results_as_from_kafka() {
    let Some(program) = ClientProgram::java("Answers") else { return };
    assert_matches_kafka(3, &program, JAVA);
}

#[test]
#[ignore = "takes a minute and tests only Apache Kafka; run it after changing tests/peers"]
fn apache_kafka_still_gives_the_recorded_results() {
    let Some(kafka) = Kafka::find() else { return };
    thread::scope(|scope| {
        for (program, expected) in [
            (ClientProgram::confluent("answers.py"), CONFLUENT),
            (ClientProgram::java("Answers"), JAVA),
            (ClientProgram::java("Consoles"), PAGES),
            (ClientProgram::java("Tools"), TOOLS),
        ] {
            let bootstrap = &kafka.bootstrap;
            scope.spawn(move || {
                program.map(|program| assert_same(&lines(expected), &program.results(bootstrap)))
            });
        }
    });
}
