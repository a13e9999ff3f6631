//! The start cache of a JVM, and a search that continues another.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::chains::{FAILED_SEND, replay};
use super::determinism::{project, report};
use super::verdicts::{expect, run};
use super::{sim, stop};

/// It records how it was started, and runs the Python service.
const APP: &str = r#"
public class App {
    public static void main(String[] words) throws Exception {
        boolean isPacked = System.getProperty("packed") != null;
        if (!isPacked && System.getenv("NEEDS_LAUNCHER") != null) System.exit(1);
        boolean isShared = System.getenv("JAVA_TOOL_OPTIONS").contains("SharedArchiveFile");
        System.out.println("packed: " + isPacked + ", archive: " + isShared);
        System.exit(new ProcessBuilder(words).inheritIO().start().waitFor());
    }
}"#;
const LAUNCHER: &str = r#"
package org.springframework.boot.loader.launch;

public class JarLauncher {
    public static void main(String[] words) throws Exception {
        System.setProperty("packed", "");
        Class.forName("App").getMethod("main", String[].class).invoke(null, (Object) words);
    }
}"#;
const BUILD: &str = "javac -d . App.java JarLauncher.java && mkdir -p BOOT-INF/classes &&
    cp App.class BOOT-INF/classes && jar cfm service.jar manifest App.class org BOOT-INF";

/// Returns a project whose command is a jar with the layout of Spring Boot.
fn boot_project(name: &str, mode: &str) -> Option<PathBuf> {
    let directory = project(name, mode)?;
    if Command::new("javac").arg("--version").output().is_err() {
        writeln!(std::io::stderr(), "skipped: javac is not installed").expect("it prints");
        return None;
    }
    let test = fs::read_to_string(directory.join("test.toml")).expect("the file exists");
    let manifest =
        "Main-Class: org.springframework.boot.loader.launch.JarLauncher\nStart-Class: App\n";
    for (file, text) in [
        ("App.java", APP),
        ("JarLauncher.java", LAUNCHER),
        ("manifest", manifest),
        ("test.toml", &test.replace("command = [", "command = ['java', '-jar', 'service.jar', ")),
    ] {
        fs::write(directory.join(file), text).expect("the file is writable");
    }
    let build = Command::new("sh").args(["-c", BUILD]).current_dir(&directory).status();
    assert!(build.is_ok_and(|status| status.success()));
    Some(directory)
}

fn log(directory: &Path, number: usize) -> String {
    fs::read_to_string(directory.join(format!("service-{number}.log"))).expect("there is a log")
}

#[test]
fn a_boot_jar_starts_unpacked_and_with_an_archive_unless_the_user_forbids_it() {
    let Some(directory) = &boot_project("boot-jar", "drops") else { return };
    expect(replay(directory, &[FAILED_SEND], &[]), 1, "never reached invoices");
    assert!(log(directory, 1).contains("packed: false, archive: true"), "{}", log(directory, 1));
    expect(replay(directory, &[FAILED_SEND], &["--plain-start"]), 1, "never reached invoices");
    assert!(log(directory, 2).contains("packed: true, archive: false"), "{}", log(directory, 2));
}

#[test]
#[ignore = "slow"]
fn a_kept_start_cache_is_used_only_for_the_same_jar_and_while_it_is_intact() {
    let Some(directory) = &boot_project("kept-cache", "drops") else { return };
    let archives = || {
        let caches = fs::read_dir(directory.join(".cache/starts")).expect("a cache is kept");
        let paths = caches.flatten().map(|cache| cache.path().join("files/0/classes.jsa"));
        Vec::from_iter(paths.map(|path| (fs::metadata(&path).expect("it exists").ino(), path)))
    };
    let finds_loss = || expect(replay(directory, &[FAILED_SEND], &[]), 1, "never reached invoices");
    finds_loss();
    let first = archives();
    finds_loss();
    assert_eq!(archives(), first);
    assert!(log(directory, 2).contains("packed: false, archive: true"), "{}", log(directory, 2));

    fs::remove_file(&first[0].1).expect("the archive can be removed");
    fs::write(&first[0].1, "damaged").expect("the file is writable");
    finds_loss();
    assert!(fs::metadata(&first[0].1).is_ok_and(|archive| archive.len() > 1_000));

    // The class keeps its size.
    fs::write(directory.join("App.java"), APP.replace("packed: ", "PACKED: ")).expect("it writes");
    let build = Command::new("sh").args(["-c", BUILD]).current_dir(directory).status();
    assert!(build.is_ok_and(|status| status.success()));
    finds_loss();
    assert!(log(directory, 4).contains("PACKED: false, archive: true"), "{}", log(directory, 4));
    assert_eq!(archives().len(), 2);
}

#[test]
#[ignore = "slow"]
fn a_jar_that_needs_its_launcher_has_the_same_finding() {
    let Some(directory) = &boot_project("needs-launcher", "drops") else { return };
    let options = ["test.toml", "--faults", "errors", "--env", "NEEDS_LAUNCHER=1"];
    assert_eq!(report(directory, &options)["verdict"], "violated");
    assert!(log(directory, 1).contains("packed: true"), "{}", log(directory, 1));
}

#[test]
#[ignore = "slow"]
fn a_jar_whose_outputs_depend_on_its_launcher_keeps_the_plain_command_in_its_replay_file() {
    let Some(directory) = &boot_project("other-outputs", "drops") else { return };
    let source = APP
        .replace("System.exit(new", "if (!isPacked) words[2] = \"sends-twice\"; System.exit(new");
    fs::write(directory.join("App.java"), source).expect("the file is writable");
    let build = Command::new("sh").args(["-c", BUILD]).current_dir(directory).status();
    assert!(build.is_ok_and(|status| status.success()));
    let search = run(directory, &["test", "test.toml", "--faults", "errors"]);
    expect(search, 1, "using --plain-start");
    let file = fs::read_to_string(directory.join("service-1.toml")).expect("there is a file");
    assert!(file.contains("plain-start = true"), "{file}");
}

/// Interrupts a search after its first trial, and runs the command that it prints.
fn resume(directory: &Path, classes: &str, meanwhile: impl FnOnce()) -> (Option<i32>, String) {
    let options = ["test.toml", "--faults", classes, "--budget", "essential", "--jobs", "1", "-v"];
    let mut search = sim(directory).arg("test").args(options).spawn().expect("sim starts");
    let mut progress = BufReader::new(search.stderr.take().expect("it is a pipe")).lines();
    assert!(progress.any(|line| line.is_ok_and(|line| line.contains(" round 1: "))));
    let output = expect(stop(search, "-INT"), 130, "sim test --resume ");
    let command = output.lines().find_map(|line| line.strip_prefix("resume:")).expect("a row");
    let words = Vec::from_iter(command.split_whitespace().skip(1).map(|it| it.trim_matches('\'')));
    assert_eq!(words[3..], options);
    meanwhile();
    run(directory, &words)
}

#[test]
fn an_interrupted_search_prints_the_command_that_continues_it() {
    let Some(directory) = &project("resume", "exits") else { return };
    expect(resume(directory, "errors", || {}), 0, "before --resume");
}

#[test]
fn a_search_starts_again_if_a_file_of_the_application_has_changed() {
    let Some(directory) = &project("resume-changed", "exits") else { return };
    let edit = || fs::write(directory.join("rates.txt"), "1.19").expect("the file is writable");
    let output = expect(resume(directory, "deploys", edit), 0, "the search starts again");
    assert!(!output.contains("before --resume"), "{output}");
}

#[test]
#[ignore = "slow"]
fn a_class_without_faults_keeps_a_continued_search_from_holding() {
    let Some(directory) = &project("resume-races", "exits") else { return };
    expect(resume(directory, "errors,races", || {}), 3, "races");
}
