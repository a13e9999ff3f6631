//! Decides on Unix sockets. A network namespace confines only those with abstract names.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use seedlog_clock::lock;
use socket2::{Domain, SockAddr, Socket, Type};

use super::call::{Call, Response};
use super::changes::{self, Change};
use super::context::Context;
use super::overlay::USER_DATABASES;
use super::paths::{Last, Resolver};

/// These would resolve names outside. The C library falls back to DNS if they do not exist.
const RESOLVERS: [&str; 4] =
    ["/var/run/nscd", "/run/nscd", "/run/systemd/resolve", "/run/avahi-daemon"];

pub fn connect_to_path(context: &Context, call: &Call, path: &Path) -> io::Result<Response> {
    let path = Resolver::new(&context.files, call).resolve(None, path, Last::Follow)?;
    if RESOLVERS.iter().any(|prefix| path.starts_with(prefix)) {
        return Ok(Response::Fail(libc::ENOENT));
    } else if USER_DATABASES.iter().any(|prefix| path.starts_with(prefix))
        || context.files.has_socket(&path)
        || context.router.allows_socket(&path)
    {
        return Ok(Response::Continue);
    }
    Ok(Response::Fail(if path.exists() { libc::ECONNREFUSED } else { libc::ENOENT }))
}

pub fn connect_to_name(context: &Context, name: &Path) -> Response {
    let is_own = lock(&context.abstract_names).contains(name);
    if is_own || context.router.allows_socket(name) {
        return Response::Continue;
    }
    Response::Fail(libc::ECONNREFUSED)
}

pub fn bind_path(context: &Context, call: &Call, path: &Path) -> io::Result<Response> {
    let path = Resolver::new(&context.files, call).resolve(None, path, Last::Keep)?;
    // The call fails then, and must not make the socket of another program reachable.
    if context.files.exists(&path) {
        return Ok(Response::Fail(libc::EADDRINUSE));
    } else if let Some(error) = changes::refuse(context, &path, Change::Create) {
        return Ok(Response::Fail(error));
    }
    context.router.bound_socket(&path);
    context.files.add_socket(path);
    Ok(Response::Continue)
}

/// Returns whether a socket of this process's network namespace has an abstract name.
fn is_taken(name: &[u8]) -> bool {
    let Ok(address) = SockAddr::unix(OsStr::from_bytes(name)) else { return true };
    let bind = |kind| Socket::new(Domain::UNIX, kind, None)?.bind(&address);
    [Type::STREAM, Type::DGRAM, Type::SEQPACKET].into_iter().any(|kind| bind(kind).is_err())
}

pub fn bind_name(context: &Context, call: &Call, name: PathBuf) -> io::Result<Response> {
    let place = call.address_argument(1);
    let mut address = vec![0; place.length.min(size_of::<libc::sockaddr_un>())];
    call.read(place.address, &mut address)?;
    if context.loopback.is_none() || !is_taken(&address[size_of::<libc::sa_family_t>()..]) {
        context.router.bound_socket(&name);
        lock(&context.abstract_names).insert(name);
    }
    Ok(Response::Continue)
}
