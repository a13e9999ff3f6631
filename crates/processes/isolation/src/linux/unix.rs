//! Decides on Unix sockets in the file system, which a network namespace does not confine.

use std::path::Path;
use std::{fs, io};

use super::call::{Call, Response};
use super::context::Context;

/// These would resolve names outside. The C library falls back to DNS if they do not exist.
const RESOLVERS: [&str; 4] =
    ["/var/run/nscd", "/run/nscd", "/run/systemd/resolve", "/run/avahi-daemon"];
/// The C library looks up users and groups there.
const USER_DATABASES: [&str; 4] =
    ["/run/systemd/userdb", "/var/lib/sss/pipes/nss", "/var/run/nslcd", "/run/nslcd"];

pub fn decide(context: &Context, call: &Call, path: &Path) -> io::Result<Response> {
    if RESOLVERS.iter().any(|prefix| path.starts_with(prefix)) {
        return Ok(Response::Fail(libc::ENOENT));
    }
    let link = call.proc_path("cwd");
    let directory = fs::read_link(&link).unwrap_or(link);
    let path = match path.strip_prefix("/proc/self") {
        Ok(rest) => call.proc_path("").join(rest),
        Err(_) => directory.join(path),
    };
    if USER_DATABASES.iter().any(|prefix| path.starts_with(prefix))
        || context.sockets.is_bound(&path, &directory)?
        || context.router.allows_socket(&path)
    {
        return Ok(Response::Continue);
    }
    Ok(Response::Fail(if path.exists() { libc::ECONNREFUSED } else { libc::ENOENT }))
}
