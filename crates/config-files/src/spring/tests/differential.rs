//! Compares the reader with Spring Boot and the Kafka binder on generated sets of files.
//! `scripts/test-spring-config` runs it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use super::generate::{Application, COMPARED, generate};

/// Returns whether a line is not a default of Kafka that Spring repeats.
fn is_explicit(line: &impl AsRef<str>) -> bool {
    !["Producer batch.size=16384", "Consumer isolation.level=read_uncommitted"]
        .contains(&line.as_ref())
}

fn write(application: &Application, directory: &Path) {
    for (name, text) in &application.files {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let line = |(name, value)| format!("{name}={value}\n");
    let variables: Vec<String> = application.options.variables.iter().map(line).collect();
    fs::write(directory.join("variables.txt"), variables.concat()).unwrap();
}

#[test]
#[ignore = "needs Spring Boot"]
#[expect(clippy::disallowed_methods, reason = "the test runs another program on real files")]
fn the_reader_agrees_with_spring_boot() {
    let Ok(class_path) = env::var("SEEDLOG_SPRING_CLASS_PATH") else {
        let line = b"skipped: run scripts/test-spring-config\n";
        return std::io::Write::write_all(&mut std::io::stderr(), line).unwrap();
    };
    let number = |name| env::var(name).unwrap().parse::<u64>().unwrap();
    let first = number("SEEDLOG_SPRING_SEED");
    let count = number("SEEDLOG_SPRING_SETS");
    let root = env::temp_dir().join(format!("seedlog-spring-{}", std::process::id()));
    let generate = |seed| if seed % 3 == 0 { super::edited(seed) } else { generate(seed) };
    let sets: BTreeMap<_, _> =
        (first..first + count).map(|seed| (root.join(seed.to_string()), generate(seed))).collect();
    for (directory, application) in &sets {
        write(application, directory);
    }
    let arguments = ["-XX:TieredStopAtLevel=1", "-cp", &class_path, "Effective"];
    assert!(Command::new("java").args(arguments).args(sets.keys()).status().unwrap().success());
    let mut values = 0;
    let mut different = 0;
    for (directory, application) in &sets {
        let real = fs::read_to_string(directory.join("effective.txt")).unwrap();
        let is_refused = real.starts_with("refused");
        let ours = application.read().map(|files| {
            let line = |(scope, name): &(_, &str)| {
                Some(format!("{scope:?} {name}={}", super::effective(&files, scope, name)?))
            };
            COMPARED.iter().filter_map(line).filter(is_explicit).collect::<BTreeSet<_>>()
        });
        let line = |(scope, name): &(_, &str)| {
            real.lines().find(|it| it.starts_with(&format!("{scope:?} {name}="))).map(String::from)
        };
        let mut expected: BTreeSet<_> =
            COMPARED.iter().filter_map(line).filter(is_explicit).collect();
        // The listener container applies this default after the consumer factory is configured.
        if !real.contains("Consumer enable.auto.commit") {
            expected.insert("Consumer enable.auto.commit=false".to_owned());
        }
        let difference = match ours {
            Ok(ours) if !is_refused && ours == expected => {
                values += ours.len();
                continue;
            }
            Ok(_) if is_refused => real,
            Ok(ours) => format!("{:?}, but Spring has {:?}", &ours - &expected, &expected - &ours),
            Err(error) => error.message,
        };
        different += 1;
        println!("{}: {difference}", directory.display());
    }
    println!("{count} sets: {values} equal values, {different} differ");
    assert_eq!(different, 0);
    fs::remove_dir_all(root).unwrap();
}
