//! Lists the libraries of an application, which show the servers that it may use.
#![expect(clippy::disallowed_methods, reason = "it reads the environment of a real process")]

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};

use zip::ZipArchive;

use crate::text::regex;

/// Where Maven, Gradle and Quarkus put the libraries, from the directory of a jar or a script.
const JAR_DIRECTORIES: [&str; 3] = ["lib", "lib/main", "../lib"];
const EXECUTABLE_HEADER: &[u8] = b"\x7fELF";

/// The names of files, packages or modules, in lower case.
#[derive(Default)]
pub struct Libraries(String);

fn file_names(directory: &Path, ending: &str) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.filter(|name| name.ends_with(ending)).collect()
}

/// Returns the jars within a jar. If it has none, it may have the packages of its libraries.
fn in_jar(path: &Path) -> Option<Vec<String>> {
    let archive = ZipArchive::new(BufReader::new(File::open(path).ok()?)).ok()?;
    let entries = Vec::from_iter(archive.file_names().flatten());
    let jars = entries.iter().filter(|name| name.ends_with(".jar"));
    let mut names = Vec::from_iter(jars.map(ToString::to_string));
    if names.is_empty() && entries.iter().any(|name| name.starts_with("org/apache/kafka/")) {
        let packages = entries.iter().filter_map(|name| regex!(r"^\w+/\w+/").find(name));
        names.extend(packages.map(|package| package.as_str().to_owned()));
        names.dedup();
    }
    Some(names)
}

/// Returns the modules that Go's linker has recorded in a program.
fn in_go_program(path: &Path) -> Option<Vec<String>> {
    let mut file = BufReader::new(File::open(path).ok()?);
    let mut header = [0; EXECUTABLE_HEADER.len()];
    file.read_exact(&mut header).ok().filter(|()| header == EXECUTABLE_HEADER)?;
    let lines = file.split(b'\n').map_while(Result::ok).filter(|line| line.starts_with(b"dep\t"));
    Some(lines.filter_map(|line| String::from_utf8(line).ok()).collect())
}

/// Returns the packages of the virtual environment of Python that has a program.
fn in_virtual_environment(program: &Path) -> Option<Vec<String>> {
    let root = program.ancestors().nth(2).filter(|root| root.join("pyvenv.cfg").exists())?;
    let versions = fs::read_dir(root.join("lib")).ok()?.flatten();
    let directories = versions.map(|version| version.path().join("site-packages"));
    Some(directories.flat_map(|directory| file_names(&directory, ".dist-info")).collect())
}

/// Returns the libraries at a path of the command, which may be an entry of a class path.
fn at_path(path: &Path) -> Vec<String> {
    let directory = path.parent().unwrap_or(path);
    if path.ends_with("*") {
        return file_names(directory, ".jar");
    } else if !path.is_file() {
        return Vec::new();
    }
    let inside = in_virtual_environment(path).or_else(|| in_go_program(path));
    inside.unwrap_or_else(|| {
        let nested = in_jar(path).filter(|names| !names.is_empty());
        nested.unwrap_or_else(|| {
            let beside = JAR_DIRECTORIES.iter();
            beside.flat_map(|name| file_names(&directory.join(name), ".jar")).collect()
        })
    })
}

impl Libraries {
    /// Reads the programs that a command names. Returns `None` if they show no library.
    pub fn built(current: &Path, command: &[String]) -> Option<Libraries> {
        let words = command.iter().flat_map(|argument| argument.split([' ', ':', '\'', '"']));
        let mut paths = Vec::from_iter(words.clone().map(|word| current.join(word)));
        let activated = std::env::var_os("VIRTUAL_ENV").map(PathBuf::from);
        paths.extend(
            activated
                .zip(words.clone().next())
                .map(|(root, program)| root.join("bin").join(program)),
        );
        let mut names = Vec::from_iter(paths.iter().flat_map(|path| at_path(path)));
        // A class path may name each library by itself.
        let jars = Vec::from_iter(words.filter(|word| word.ends_with(".jar")));
        if jars.len() > 1 {
            names.extend(jars.into_iter().map(str::to_owned));
        }
        (!names.is_empty()).then(|| Libraries(names.join("\n").to_lowercase()))
    }

    pub fn declared(build_files: &str) -> Libraries {
        let unused = regex!(r"(?s:<dependencyManagement>.*?</dependencyManagement>|<!--.*?-->)");
        Libraries(unused.replace_all(build_files, "").to_lowercase())
    }

    /// Returns whether a library has one of these names, between characters that are no letters.
    pub fn has(&self, list: &str) -> bool {
        list.split(' ').any(|name| {
            self.0.match_indices(name).any(|(at, _)| {
                !self.0[..at].ends_with(char::is_alphabetic)
                    && !self.0[at + name.len()..].starts_with(char::is_alphabetic)
            })
        })
    }

    /// Returns whether there is a driver for the store with this key.
    pub fn has_driver(&self, store: &str) -> bool {
        self.has(match store {
            "postgres" => "postgresql postgres psycopg asyncpg pgx lib/pq pg",
            "mysql" => "mysql pymysql aiomysql asyncmy mysqlclient mariadb",
            "mongodb" => "mongodb pymongo motor mongo-driver mongoose",
            "redis" => "redis ioredis aioredis redigo jedis lettuce redisson",
            _ => return false,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Cursor, Write as _};

    use zip::ZipWriter;
    use zip::write::SimpleFileOptions;

    use super::*;

    fn jar(names: &str) -> Vec<u8> {
        let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
        for name in names.split(' ') {
            writer.start_file(name, SimpleFileOptions::DEFAULT).unwrap();
            writer.write_all(b"-").unwrap();
        }
        writer.finish().unwrap().into_inner()
    }

    fn stores(libraries: &Libraries) -> String {
        Vec::from_iter(
            ["postgres", "mysql", "mongodb", "redis"]
                .into_iter()
                .filter(|store| libraries.has_driver(store)),
        )
        .join(" ")
    }

    #[test]
    fn a_built_program_shows_its_drivers() {
        let root = std::env::temp_dir().join(format!("seedlog-libraries-{}", std::process::id()));
        for (path, content) in [
            ("boot.jar", jar("BOOT-INF/lib/postgresql-42.7.jar BOOT-INF/lib/bcpg-1.jar a/redis/A")),
            ("shaded.jar", jar("org/apache/kafka/A.class com/mysql/A.class a/b/redis/A.class")),
            ("thin.jar", jar("shop/Main.class")),
            ("broken.jar", b"PK".into()),
            ("app/quarkus-run.jar", jar("META-INF/MANIFEST.MF")),
            ("app/lib/main/org.mongodb.mongodb-driver-core-5.jar", Vec::new()),
            ("dist/bin/shop", b"#!/bin/sh".into()),
            ("dist/lib/jedis-5.jar", Vec::new()),
            ("worker", b"\x7fELF\xff mysql\ndep\tgithub.com/jackc/pgx/v5\tv5.7.1\n".into()),
            ("venv/pyvenv.cfg", Vec::new()),
            ("venv/bin/python", Vec::new()),
            ("venv/lib/python3.12/site-packages/PyMySQL-1.1.dist-info/RECORD", Vec::new()),
        ] {
            fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
            fs::write(root.join(path), content).unwrap();
        }
        for (command, expected) in [
            ("java -jar boot.jar", Some("postgres")),
            ("java -jar shaded.jar", Some("mysql")),
            ("java -jar app/quarkus-run.jar", Some("mongodb")),
            ("java -cp 'thin.jar:dist/lib/*' shop.Main", Some("redis")),
            ("java -cp thin.jar:dist/lib/jedis-5.jar shop.Main", Some("redis")),
            ("dist/bin/shop", Some("redis")),
            ("./worker", Some("postgres")),
            ("venv/bin/python -m shop", Some("mysql")),
            ("java -jar thin.jar", None),
            ("java -jar broken.jar", None),
        ] {
            let found = Libraries::built(&root, &[command.into()]);
            assert_eq!(found.as_ref().map(stores).as_deref(), expected, "{command}");
        }
        fs::remove_dir_all(root).unwrap();
    }
}
