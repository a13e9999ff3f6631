//! Finds the runtime and the jar in the command of an application.

use std::fs::File;
use std::io::Read as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::shell::{self, Role};
use crate::spec::{Deployment, Fixtures, Test};

/// The first version of Node.js with `NODE_COMPILE_CACHE`.
const NODE_WITH_CACHE: [u32; 2] = [22, 1];
const MAX_SCRIPT_BYTES: u64 = 64 << 10;
/// These only start the command that follows. The last is the entrypoint of Temurin's images.
const WRAPPERS: [&str; 6] = ["exec", "env", "nice", "tini", "dumb-init", "__cacert_entrypoint.sh"];
/// Where distributions and the official images keep the standard library of Python.
const PYTHON_LIBRARIES: [&str; 2] = ["/usr/lib", "/usr/local/lib"];
/// With an agent, a JVM refuses to write an archive. With the others, the user controls sharing.
const CONFLICTING_OPTIONS: [&str; 7] = [
    "-javaagent",
    "-agentlib",
    "-agentpath",
    "-Xshare:off",
    "-Xshare:on",
    "-XX:SharedArchiveFile",
    "-XX:AOT",
];

/// A word as the shell splits it.
#[derive(Clone, Debug, Default)]
struct Word {
    text: String,
    /// Its bytes in the script, if it has no quotes and no expansions.
    source: Option<Range<usize>>,
}

fn split(script: &str) -> Vec<Word> {
    let characters = shell::characters(script, true);
    let parts = characters.split(|character| character.role == Role::Separator);
    let words = parts.filter_map(|part| {
        let text = String::from_iter(part.iter().map(|character| character.value));
        let source = part.first()?.source.start..part.last()?.source.end;
        let is_literal = script[source.clone()] == text
            && part.iter().all(|character| character.role == Role::Literal);
        Some(Word { text, source: is_literal.then_some(source) })
    });
    words.collect()
}

fn is_java(word: &str) -> bool {
    word == "java" || word.ends_with("/java")
}

/// Returns whether a word is a wrapper, one of its options or a variable. Those change no jar.
fn only_wraps(word: &str) -> bool {
    let name = word.rsplit('/').next().unwrap_or(word);
    word.starts_with('-') || word.contains('=') || WRAPPERS.contains(&name)
}

/// Returns whether the first program that some words start is a JVM.
fn starts_java<'a>(words: impl IntoIterator<Item = &'a String>) -> bool {
    words.into_iter().find(|word| !only_wraps(word)).is_some_and(|word| is_java(word))
}

/// Returns whether the last word is a shell, and the others only wrap it.
fn starts_shell(words: &[String]) -> bool {
    let Some((shell, others)) = words.split_last() else { return false };
    shell.ends_with("sh") && others.iter().all(|word| only_wraps(word))
}

/// Returns whether a script has an operator or a substitution before `-jar`.
fn has_earlier_command(script: &str) -> bool {
    let end = script.rfind("-jar").unwrap_or(script.len());
    let characters = shell::characters(script[..end].trim_start(), true);
    characters.iter().any(|it| it.role == Role::Separator && !matches!(it.value, ' ' | '\t'))
}

/// Where a command names its jar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JarArgument {
    index: usize,
    bytes: Range<usize>,
    is_in_script: bool,
}

impl JarArgument {
    /// Returns the only argument of `-jar`, unless that may be another file when the JVM starts.
    pub fn find(words: &[String]) -> Option<JarArgument> {
        let mut found = Vec::new();
        for (index, word) in words.iter().enumerate().skip(1) {
            if words[index - 1] == "-jar" && starts_java(&words[..index]) {
                found.push(Some(JarArgument { index, bytes: 0..word.len(), is_in_script: false }));
            } else if words[index - 1] == "-c" {
                let parts = split(word);
                let is_simple = starts_java(parts.iter().map(|part| &part.text))
                    && starts_shell(&words[..index - 1])
                    && !has_earlier_command(word);
                for [_, jar] in parts.array_windows().filter(|[option, _]| option.text == "-jar") {
                    let bytes = jar.source.clone().filter(|_| is_simple);
                    found.push(bytes.map(|bytes| JarArgument { index, bytes, is_in_script: true }));
                }
            }
        }
        found.pop().filter(|_| found.is_empty()).flatten()
    }

    pub fn path<'a>(&self, words: &'a [String]) -> &'a Path {
        Path::new(&words[self.index][self.bytes.clone()])
    }

    pub fn replace(&self, words: &mut [String], jar: &Path) {
        let word = &mut words[self.index];
        let mut path = jar.display().to_string();
        if self.is_in_script {
            let characters = shell::characters(word, true);
            let first = characters.iter().find(|it| it.source.start == self.bytes.start);
            path = shell::quoted(&path, first.expect("the jar is a word of the script").quote);
        }
        word.replace_range(self.bytes.clone(), &path);
    }
}

/// The command of a process, without the values of its placeholders.
pub struct Application<'a> {
    test: &'a Test,
    deployment: Option<&'a Deployment>,
    pub words: Vec<String>,
    /// The words of the command, of its start script and of its variables.
    all_words: Vec<String>,
}

impl<'a> Application<'a> {
    pub fn of(test: &'a Test, process: usize) -> Application<'a> {
        let process = &test.processes[process];
        let deployment = test.deployments.get(&process.name).map(|deployment| &**deployment);
        let mut words = process.command.clone();
        if let Some(deployment) = deployment {
            words = deployment.words(&words, str::to_owned).unwrap_or_default();
        } else if shell::is_script(&words, &test.application_directory) {
            words.splice(..0, ["/bin/sh".into(), "-c".into()]);
        }
        let texts = |text: &String| split(text).into_iter().map(|word| word.text);
        let all_words = words.iter().flat_map(texts).collect();
        let mut application = Application { test, deployment, words, all_words };
        let scripts = application.all_words.iter().filter_map(|word| application.read_script(word));
        let mut further = Vec::from_iter(scripts);
        further.extend(test.spec.env.iter().chain(&process.env).cloned());
        for name in ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "JAVA_OPTS"] {
            further.extend(application.variable(name));
        }
        application.all_words.extend(further.iter().flat_map(texts));
        application
    }

    fn variable(&self, name: &str) -> Option<String> {
        match self.deployment {
            Some(deployment) => deployment.variables.get(name).cloned(),
            None => std::env::var(name).ok().or(self.test.file_variables.get(name).cloned()),
        }
    }

    /// Returns where a file of the command is on this machine, unless the test may replace it.
    pub fn locate(&self, path: &Path) -> Option<PathBuf> {
        let Some(deployment) = self.deployment else {
            return Some(self.test.application_directory.join(path));
        };
        let path = deployment.working_directory.join(path);
        let is_in_volume = deployment.volumes.iter().any(|it| path.starts_with(&it.target));
        deployment.image.locate(&path).filter(|_| !is_in_volume)
    }

    /// Returns whether the trials see a file as it is, and not as the setup has built it.
    pub fn is_as_on_disk(&self, path: &Path) -> bool {
        let Fixtures { files, working_copy, .. } = &*self.test.fixtures;
        working_copy.is_none()
            && path.canonicalize().is_ok_and(|path| !files.changed().contains(&path))
    }

    fn read_script(&self, word: &str) -> Option<String> {
        let path = self.locate(Path::new(word)).filter(|path| path.is_file())?;
        let mut bytes = Vec::new();
        File::open(path).ok()?.take(MAX_SCRIPT_BYTES).read_to_end(&mut bytes).ok()?;
        bytes.starts_with(b"#!").then(|| String::from_utf8_lossy(&bytes).into_owned())
    }

    pub fn can_archive_classes(&self) -> bool {
        let conflicts = |word: &String| CONFLICTING_OPTIONS.iter().any(|it| word.contains(it));
        self.all_words.iter().any(|word| is_java(word)) && !self.all_words.iter().any(conflicts)
    }

    /// Returns whether an image has the bytecode of the standard library, which a cache would hide.
    fn is_precompiled(&self) -> bool {
        let parents = PYTHON_LIBRARIES.iter().filter_map(|path| self.locate(Path::new(path)));
        let mut entries = parents.flat_map(|path| path.read_dir().into_iter().flatten().flatten());
        entries.any(|entry| {
            entry.file_name().to_string_lossy().starts_with("python3")
                && entry.path().join("json/__pycache__").is_dir()
        })
    }

    /// Returns whether the Kafka client in the virtual environment of a program has no bytecode, as
    /// after an installation with uv. Trials cannot add it.
    fn has_uncompiled_client(&self, program: &str) -> bool {
        let search_path = self.variable("PATH").unwrap_or_default();
        let directories = std::env::split_paths(&search_path).filter(|_| !program.contains('/'));
        let candidates = directories.map(|directory| directory.join(program));
        let found = candidates.chain(self.locate(Path::new(program))).find(|path| path.is_file());
        let entries = |path: PathBuf| path.read_dir().into_iter().flatten().flatten();
        let libraries = found.and_then(|path| Some(path.parent()?.with_file_name("lib")));
        let versions = libraries.into_iter().flat_map(entries);
        let packages = versions.flat_map(|version| entries(version.path().join("site-packages")));
        let clients =
            packages.filter(|package| package.file_name().to_string_lossy().contains("kafka"));
        let clients =
            clients.map(|client| client.path()).filter(|path| path.join("__init__.py").exists());
        let are_compiled = Vec::from_iter(clients.map(|path| path.join("__pycache__").exists()));
        !are_compiled.is_empty() && !are_compiled.contains(&true)
    }

    /// Returns whether Python compiles its modules again in each trial, or at each start.
    pub fn loses_bytecode(&self) -> bool {
        let is_python =
            |word: &&String| word.rsplit('/').take(1).any(|it| it.starts_with("python"));
        let program = self.all_words.iter().find(is_python);
        if self.deployment.is_none() {
            return self.test.is_isolated()
                && program.is_some_and(|program| self.has_uncompiled_client(program));
        }
        (program.is_some() || self.variable("PYTHON_VERSION").is_some()) && !self.is_precompiled()
    }

    pub fn has_node_cache(&self) -> bool {
        let is_node = |word: &&String| *word == "node" || word.ends_with("/node");
        let is_runner = |word: &String| ["npm", "npx", "pnpm", "yarn"].contains(&word.as_str());
        let named = self.all_words.iter().find(is_node).map(String::as_str);
        let Some(program) = named.or(self.all_words.iter().any(is_runner).then_some("node")) else {
            return false;
        };
        let version = match self.deployment {
            Some(_) => self.variable("NODE_VERSION"),
            // A path that ends in `node` may be a script of the application, so it is not run.
            None if program == "node" => version_of_node(),
            None => None,
        };
        version.is_none_or(|version| {
            let numbers =
                version.trim_start_matches('v').split('.').map_while(|it| it.parse::<u32>().ok());
            numbers.ge(NODE_WITH_CACHE)
        })
    }
}

fn version_of_node() -> Option<String> {
    let output = Command::new("node").arg("--version").stdin(Stdio::null()).output().ok()?;
    String::from_utf8(output.stdout).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replaced(words: &[&str]) -> Option<String> {
        let mut words = Vec::from_iter(words.iter().map(ToString::to_string));
        JarArgument::find(&words)?.replace(&mut words, Path::new("/a b/x.jar"));
        Some(words.join("|"))
    }

    #[test]
    fn only_the_jar_of_a_command_changes() {
        assert_eq!(
            replaced(&["/jdk/bin/java", "-Xmx1g", "-jar", "shop.jar", "--a=1"]).unwrap(),
            "/jdk/bin/java|-Xmx1g|-jar|/a b/x.jar|--a=1"
        );
        assert_eq!(
            replaced(&["sh", "-c", "exec java $OPTS -jar \\\n shop.jar --a=1"]).unwrap(),
            "sh|-c|exec java $OPTS -jar \\\n '/a b/x.jar' --a=1"
        );
        assert_eq!(
            replaced(&["sh", "-c", "java -jar \"shop.jar\""]).unwrap(),
            "sh|-c|java -jar \"/a b/x.jar\""
        );
    }

    #[test]
    fn a_jar_that_may_be_another_file_is_not_replaced() {
        assert_eq!(replaced(&["./build-and-run", "java", "-jar", "shop.jar"]), None);
        assert!(
            replaced(&["/sbin/tini", "--", "env", "A=1", "java", "-jar", "shop.jar"]).is_some()
        );
        for script in [
            "cd other && java -jar shop.jar",
            "mvn package && java -jar shop.jar",
            "java Build.java; java -jar shop.jar",
            "A=$(make) java -jar shop.jar",
            "./build-and-run java -jar shop.jar",
            "java -jar $APP.jar",
            "java -jar migrate.jar && java -jar shop.jar",
            "launcher -jar shop.jar",
        ] {
            assert_eq!(replaced(&["sh", "-c", script]), None, "{script}");
        }
    }
}
