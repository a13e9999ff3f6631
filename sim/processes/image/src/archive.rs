//! Opens the files of an image, in a directory or in a tar archive.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek as _, SeekFrom, Take};
use std::ops::Range;
use std::path::{Component, Path, PathBuf};

use flate2::bufread::MultiGzDecoder;

use crate::error::{Error, MAX_IMAGE_BYTES};
use crate::progress::Progress;

const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
const ZSTD_MAGIC: &[u8] = b"\x28\xb5\x2f\xfd";
const ARCHIVE_ENDINGS: [&str; 4] = [".tar", ".tgz", ".gz", ".zst"];
const BLOCK_BYTES: u64 = 512;
const BUFFER_BYTES: usize = 128 << 10;

/// Returns whether a reference is a path, and not the name of an image. A project often has a
/// directory or a program with that name.
pub fn is_path(reference: &str, directory: &Path) -> bool {
    reference.starts_with(['.', '/'])
        || ARCHIVE_ENDINGS.iter().any(|ending| reference.ends_with(ending))
        || directory.join(reference).join("oci-layout").exists()
}

/// Returns the plain bytes of a stream that may be compressed with gzip or zstd.
pub fn decompress<'a>(stream: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut stream = BufReader::with_capacity(BUFFER_BYTES, stream);
    let start = stream.fill_buf()?;
    Ok(if start.starts_with(GZIP_MAGIC) {
        Box::new(BufReader::with_capacity(BUFFER_BYTES, MultiGzDecoder::new(stream)))
    } else if start.starts_with(ZSTD_MAGIC) {
        Box::new(BufReader::with_capacity(BUFFER_BYTES, zstd::Decoder::with_buffer(stream)?))
    } else {
        Box::new(stream)
    })
}

/// Returns a relative path without `.`, unless it has `..`.
pub fn normalize(path: &Path) -> Option<PathBuf> {
    let parts = path.components();
    let parts = parts.filter(|part| !matches!(part, Component::RootDir | Component::CurDir));
    parts.map(|part| matches!(part, Component::Normal(_)).then_some(part)).collect()
}

pub enum Archive {
    Directory(PathBuf),
    Tar { path: PathBuf, members: BTreeMap<PathBuf, Range<u64>> },
}

fn is_compressed(path: &Path) -> io::Result<bool> {
    let mut start = Vec::new();
    File::open(path)?.take(4).read_to_end(&mut start)?;
    Ok(start.starts_with(GZIP_MAGIC) || start.starts_with(ZSTD_MAGIC))
}

fn write_plain(path: &Path, plain: &Path, progress: Progress<'_>) -> Result<(), Error> {
    let file = File::open(path).map_err(Error::Read)?;
    let size = file.metadata().map_err(Error::Read)?.len();
    let stream = decompress(progress.watch(file, size, "decompressing".into()));
    let mut stream = stream.map_err(Error::Read)?.take(MAX_IMAGE_BYTES + 1);
    let mut copy = File::create(plain).map_err(Error::writing(plain))?;
    match io::copy(&mut stream, &mut copy) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(Error::Truncated),
        Err(error) => Err(Error::Read(error)),
    }
}

/// Returns where the content of each file of a tar archive is.
fn list(path: &Path) -> Result<BTreeMap<PathBuf, Range<u64>>, Error> {
    let file = File::open(path).map_err(Error::Read)?;
    let size = file.metadata().map_err(Error::Read)?.len();
    if size > MAX_IMAGE_BYTES {
        return Err(Error::TooLarge);
    }
    let mut members = BTreeMap::new();
    let mut links = BTreeMap::new();
    let mut archive = tar::Archive::new(file);
    for (index, entry) in archive.entries_with_seek().map_err(Error::Read)?.enumerate() {
        let entry = entry.map_err(|_| if index == 0 { Error::Format } else { Error::Truncated })?;
        let Some(name) = entry.path().ok().and_then(|path| normalize(&path)) else { continue };
        let start = entry.raw_file_position();
        let end = start.checked_add(entry.size()).filter(|end| *end <= size);
        // `docker save` links a repeated layer to its first copy, as `../ID/layer.tar`.
        if let Ok(Some(target)) = entry.link_name() {
            links.insert(name, target.strip_prefix("..").unwrap_or(&target).to_owned());
        } else {
            members.insert(name, start..end.ok_or(Error::Truncated)?);
        }
    }
    // An archive ends with two empty blocks. Some programs write only one.
    let end = members.values().map(|range| range.end.next_multiple_of(BLOCK_BYTES)).max();
    if end.is_some_and(|end| end + BLOCK_BYTES > size) {
        return Err(Error::Truncated);
    }
    for (name, target) in links {
        if let Some(range) = members.get(&target).cloned() {
            members.insert(name, range);
        }
    }
    Ok(members)
}

impl Archive {
    /// A compressed archive is first written to `scratch`.
    pub fn open(path: &Path, scratch: &Path, progress: Progress<'_>) -> Result<Archive, Error> {
        let metadata = path.metadata().map_err(Error::Read)?;
        let mut path = path.to_owned();
        if metadata.is_dir() {
            return Ok(Archive::Directory(path));
        } else if !metadata.is_file() {
            return Err(Error::Format);
        } else if is_compressed(&path).map_err(Error::Read)? {
            write_plain(&path, scratch, progress)?;
            path = scratch.into();
        }
        Ok(Archive::Tar { members: list(&path)?, path })
    }

    pub fn has(&self, name: &str) -> bool {
        self.read(name).is_ok()
    }

    pub fn read(&self, name: &str) -> Result<Take<File>, Error> {
        let missing = || Error::Missing(name.into());
        let relative = normalize(Path::new(name)).ok_or_else(missing)?;
        match self {
            Archive::Directory(directory) => {
                let path = directory.join(relative);
                let metadata = path.metadata().ok().filter(std::fs::Metadata::is_file);
                let size = metadata.ok_or_else(missing)?.len();
                Ok(File::open(path).map_err(Error::Read)?.take(size))
            }
            Archive::Tar { path, members } => {
                let range = members.get(&relative).ok_or_else(missing)?;
                let mut file = File::open(path).map_err(Error::Read)?;
                file.seek(SeekFrom::Start(range.start)).map_err(Error::Read)?;
                Ok(file.take(range.end - range.start))
            }
        }
    }
}
