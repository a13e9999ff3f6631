//! Copies a data directory without its empty pages, which are most of it.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

const EMPTY_PAGE: &[u8] = &[0; 16 << 10];

enum Content {
    Directory(Vec<Image>),
    File { size: u64, used: Vec<Range<u64>> },
}

/// A directory or a file that does not change any more.
pub struct Image {
    path: PathBuf,
    content: Content,
}

impl Image {
    pub fn scan(path: PathBuf) -> io::Result<Image> {
        let content = if path.is_dir() {
            let entries = fs::read_dir(&path)?.map(|entry| Image::scan(entry?.path()));
            Content::Directory(entries.collect::<io::Result<_>>()?)
        } else {
            scan_file(File::open(&path)?)?
        };
        Ok(Image { path, content })
    }

    pub fn copy_to(&self, target: &Path) -> io::Result<()> {
        match &self.content {
            Content::Directory(entries) => {
                fs::create_dir(target)?;
                entries.iter().try_for_each(|entry| {
                    entry.copy_to(&target.join(entry.path.file_name().unwrap_or_default()))
                })
            }
            Content::File { size, used } => {
                let mut source = File::open(&self.path)?;
                let mut copy = File::create_new(target)?;
                for range in used {
                    source.seek(SeekFrom::Start(range.start))?;
                    copy.seek(SeekFrom::Start(range.start))?;
                    io::copy(&mut (&source).take(range.end - range.start), &mut copy)?;
                }
                copy.set_len(*size)
            }
        }
    }
}

fn scan_file(mut file: File) -> io::Result<Content> {
    let mut page = EMPTY_PAGE.to_vec();
    let mut used: Vec<Range<u64>> = Vec::new();
    let mut size = 0;
    while let count @ 1.. = file.read(&mut page)? {
        let start = std::mem::replace(&mut size, file.stream_position()?);
        if page[..count] != EMPTY_PAGE[..count] {
            match used.last_mut() {
                Some(last) if last.end == start => last.end = size,
                _ => used.push(start..size),
            }
        }
    }
    Ok(Content::File { size, used })
}
