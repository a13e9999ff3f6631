//! Keeps the open files of this process from its children.
#![expect(unsafe_code, reason = "the standard library cannot change a descriptor by its number")]

/// Makes every open file besides the standard streams close when a child starts its program.
///
/// Rust opens its own files that way, but a parent such as `time -o FILE` may have passed others.
/// They stay open in this process, because they may hold a lock, or be named as `/dev/fd/N`.
pub fn close_files_on_exec() {
    let listing = std::fs::read_dir("/proc/self/fd").or_else(|_| std::fs::read_dir("/dev/fd"));
    let entries = listing.into_iter().flatten().flatten();
    let numbers = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    for number in numbers.filter(|number| *number > libc::STDERR_FILENO) {
        // SAFETY: The call takes only numbers. It fails if the descriptor has been closed.
        unsafe { libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC) };
    }
}
