//! Unpacks a Spring Boot jar into a plain jar and its libraries, as `-Djarmode=tools extract` does.
//!
//! The class path keeps its order: the application comes first, and then each library.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

const MANIFEST: &str = "META-INF/MANIFEST.MF";
const CLASSES: &str = "BOOT-INF/classes/";
const LIBRARIES: &str = "BOOT-INF/lib/";
/// The other launchers take their class path from settings.
const LAUNCHERS: [&str; 2] = [
    "org.springframework.boot.loader.JarLauncher",
    "org.springframework.boot.loader.launch.JarLauncher",
];
/// It names a class of the launcher.
const LAUNCHER_SERVICE: &str = "META-INF/services/java.nio.file.spi.FileSystemProvider";
const URL_SPECIAL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
/// A line of a manifest has at most 72 bytes, including the space that continues the last.
const MAX_LINE: usize = 70;
const MAX_MANIFEST_BYTES: u64 = 1 << 20;
/// Every test gives the files this time, so that trials repeat.
const FILE_TIME: Duration = Duration::from_hours(30 * 365 * 24);

type Archive = ZipArchive<BufReader<File>>;

/// Returns the main section of a manifest, with one attribute in each line.
fn read_attributes(archive: &mut Archive) -> io::Result<Vec<String>> {
    let mut bytes = Vec::new();
    archive.by_name(MANIFEST)?.take(MAX_MANIFEST_BYTES).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes).replace("\r\n", "\n").replace("\n ", "");
    Ok(text.lines().take_while(|line| !line.is_empty()).map(String::from).collect())
}

fn value_of<'a>(attributes: &'a [String], name: &str) -> Option<&'a str> {
    attributes.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

fn format_manifest(attributes: &[String]) -> String {
    let mut text = String::new();
    for attribute in attributes {
        let mut rest = attribute.as_str();
        while rest.len() > MAX_LINE {
            let (line, later) = rest.split_at(rest.floor_char_boundary(MAX_LINE));
            text.extend([line, "\r\n "]);
            rest = later;
        }
        text.extend([rest, "\r\n"]);
    }
    text + "\r\n"
}

/// Returns whether the launcher would do more with an entry than a plain class loader.
fn is_unusual(name: &str) -> bool {
    let is_signature = name.starts_with("META-INF/") && name.ends_with(".SF");
    let is_nested = |library: &str| library.contains('/') || library.starts_with('.');
    is_signature || name.strip_prefix(LIBRARIES).is_some_and(is_nested)
}

/// Returns the name that an entry has in the plain jar, if it belongs there.
fn plain_name(name: &str) -> Option<&str> {
    let is_kept = name.starts_with("META-INF/") && name != LAUNCHER_SERVICE;
    let plain = if is_kept { name } else { name.strip_prefix(CLASSES)? };
    (!plain.is_empty() && plain != MANIFEST).then_some(plain)
}

/// Writes the libraries, and returns their URLs.
fn write_libraries(
    archive: &mut Archive,
    names: &[String],
    directory: &Path,
) -> io::Result<Vec<String>> {
    fs::create_dir_all(directory)?;
    let mut urls = Vec::new();
    for name in names {
        let Some(library) = name.strip_prefix(LIBRARIES).filter(|it| !it.is_empty()) else {
            continue;
        };
        let mut file = File::create(directory.join(library))?;
        io::copy(&mut archive.by_name(name)?, &mut file)?;
        file.set_modified(SystemTime::UNIX_EPOCH + FILE_TIME)?;
        urls.push(format!("lib/{}", utf8_percent_encode(library, URL_SPECIAL)));
    }
    Ok(urls)
}

/// Returns the path of the plain jar, relative to the directory. Returns `None` for any other jar
/// than a usual one of Spring Boot.
pub fn unpack(jar: &Path, directory: &Path) -> io::Result<Option<PathBuf>> {
    let mut archive = ZipArchive::new(BufReader::new(File::open(jar)?))?;
    let mut attributes = read_attributes(&mut archive)?;
    let mut names = Vec::new();
    for index in 0..archive.len() {
        names.push(archive.by_index_raw(index)?.name()?.into_owned());
    }
    let mut plain_names = Vec::from_iter(names.iter().filter_map(|name| plain_name(name)));
    plain_names.retain(|name| !name.ends_with('/'));
    plain_names.sort_unstable();
    let is_usual = value_of(&attributes, "Main-Class").is_some_and(|it| LAUNCHERS.contains(&it))
        && value_of(&attributes, "Class-Path").is_none()
        && !names.iter().any(|name| is_unusual(name))
        && plain_names.array_windows().all(|[one, next]| one != next);
    let start_class = value_of(&attributes, "Start-Class").filter(|_| is_usual);
    let Some(main_class) = start_class.map(|class| format!("Main-Class: {class}")) else {
        return Ok(None);
    };
    let urls = write_libraries(&mut archive, &names, &directory.join("lib"))?;
    attributes.retain(|line| !line.starts_with("Main-Class: "));
    attributes.extend([main_class, format!("Class-Path: {}", urls.join(" "))]);

    let name = PathBuf::from(jar.file_name().unwrap_or_default());
    let mut plain = ZipWriter::new(BufWriter::new(File::create(directory.join(&name))?));
    let stored = SimpleFileOptions::DEFAULT.compression_method(CompressionMethod::Stored);
    plain.start_file(MANIFEST, stored)?;
    plain.write_all(format_manifest(&attributes).as_bytes())?;
    let mut written = std::collections::BTreeSet::new();
    for name in &names {
        // Spring needs the entries of directories to scan a package.
        if let Some(new_name) = plain_name(name).filter(|new_name| written.insert(*new_name)) {
            plain.raw_copy_file_rename(archive.by_name(name)?, new_name)?;
        }
    }
    plain.finish()?.into_inner()?.set_modified(SystemTime::UNIX_EPOCH + FILE_TIME)?;
    Ok(Some(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::Workspace;

    const BOOT_MANIFEST: &str = "Main-Class: org.springframework.boot.loader.launch.Jar\r\n \
        Launcher\r\nStart-Class: shop.App\r\nAdd-Opens: java.base/java.lang\r\n\r\n";

    fn unpacked(workspace: &Workspace, manifest: &str, names: &[&str]) -> Option<Archive> {
        let jar = workspace.directory.join("shop.jar");
        let mut writer = ZipWriter::new(File::create(&jar).unwrap());
        for name in [MANIFEST].iter().chain(names) {
            writer.start_file(*name, SimpleFileOptions::DEFAULT).unwrap();
            writer.write_all(if *name == MANIFEST { manifest } else { name }.as_bytes()).unwrap();
        }
        writer.finish().unwrap();
        let directory = workspace.directory.join("plain");
        let plain = directory.join(unpack(&jar, &directory).unwrap()?);
        Some(ZipArchive::new(BufReader::new(File::open(plain).unwrap())).unwrap())
    }

    #[test]
    fn the_plain_jar_keeps_the_order_of_the_libraries_and_the_attributes() {
        let workspace = Workspace::new(|| false).unwrap();
        let long = format!("{LIBRARIES}{}.jar", "a".repeat(90));
        let names = [
            "BOOT-INF/lib/z b.jar",
            &long,
            "BOOT-INF/classes/shop/App.class",
            "META-INF/spring.factories",
            "org/springframework/boot/loader/launch/JarLauncher.class",
            LAUNCHER_SERVICE,
        ];
        let mut plain = unpacked(&workspace, BOOT_MANIFEST, &names).unwrap();
        let attributes = read_attributes(&mut plain).unwrap();
        let class_path = format!("lib/z%20b.jar lib/{}.jar", "a".repeat(90));
        assert_eq!(value_of(&attributes, "Class-Path"), Some(&*class_path));
        assert_eq!(value_of(&attributes, "Main-Class"), Some("shop.App"));
        assert_eq!(value_of(&attributes, "Add-Opens"), Some("java.base/java.lang"));
        assert!(format_manifest(&attributes).lines().all(|line| line.len() <= 72));
        assert_eq!(plain.len(), 3);
        assert_eq!(io::read_to_string(plain.by_name("shop/App.class").unwrap()).unwrap(), names[2]);
        assert!(workspace.directory.join("plain/lib/z b.jar").is_file());
    }

    #[test]
    fn an_unusual_jar_stays_packed() {
        let workspace = Workspace::new(|| false).unwrap();
        let other_launcher = BOOT_MANIFEST.replace("Jar\r\n ", "Properties");
        assert!(unpacked(&workspace, &other_launcher, &[]).is_none());
        for names in [
            &["META-INF/SHOP.SF"][..],
            &["BOOT-INF/lib/../../outside.jar"],
            &["META-INF/beans.xml", "BOOT-INF/classes/META-INF/beans.xml"],
        ] {
            assert!(unpacked(&workspace, BOOT_MANIFEST, names).is_none(), "{names:?}");
        }
    }
}
