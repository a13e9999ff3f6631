//! Carries the changes in one overlay over to others.
//!
//! They are copied. An upper layer cannot become a lower one if it is inside the directory that its
//! overlay covers, as one in `/tmp` is.

use std::fs;
use std::io;
use std::path::Path;

use super::overlay::Overlay;
use crate::SavedFiles;
use crate::copy::{copy_entry, remove};
use crate::files::below;

/// Adds the changes below a directory, whose copy in the upper layer is `upper`.
fn save_directory(
    overlay: &Overlay,
    directory: &Path,
    upper: &Path,
    saved: &mut SavedFiles,
) -> io::Result<()> {
    let mut entries = fs::read_dir(upper)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let path = directory.join(entry.file_name());
        let kind = entry.file_type()?;
        if overlay.empty.contains(&path) {
            continue;
        } else if !(kind.is_dir() || kind.is_file() || kind.is_symlink()) {
            // A device marks a removed file. A socket or a pipe is of no use without its process.
            saved.removed.push(path);
            continue;
        }
        copy_entry(&entry.path(), &below(&saved.directory, &path))?;
        saved.changed.push(path.clone());
        if kind.is_dir() {
            // A directory that was removed and created again has no such marks.
            let originals = fs::read_dir(&path).into_iter().flatten().flatten();
            let is_gone = |path: &Path| below(&overlay.root, path).symlink_metadata().is_err();
            let originals = originals.map(|original| original.path());
            saved.removed.extend(originals.filter(|path| is_gone(path)));
            save_directory(overlay, &path, &entry.path(), saved)?;
        }
    }
    Ok(())
}

pub fn save(overlay: &Overlay, directory: &Path) -> io::Result<SavedFiles> {
    let mut saved = SavedFiles { directory: directory.into(), ..SavedFiles::default() };
    for layer in &overlay.layers {
        fs::create_dir_all(below(directory, &layer.target))?;
        save_directory(overlay, &layer.target, &layer.directory.join("upper"), &mut saved)?;
    }
    Ok(saved)
}

pub fn restore(overlay: &Overlay, saved: &SavedFiles) -> io::Result<()> {
    saved.removed.iter().try_for_each(|path| remove(&below(&overlay.root, path)))?;
    for path in &saved.changed {
        copy_entry(&below(&saved.directory, path), &below(&overlay.root, path))?;
    }
    Ok(())
}
