//! A system call that waits for a response, as in seccomp_unotify(2).

use std::ffi::OsStr;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use socket2::Socket;

use super::sys::{self, Access};

const MAX_ADDRESS_SIZE: usize = size_of::<libc::sockaddr_storage>();
const FLAG_CONTINUE: u32 = 1;

pub enum Address {
    Internet(SocketAddr),
    Path(PathBuf),
    Other,
}

#[derive(Clone, Copy)]
pub enum Response {
    /// The kernel runs the call.
    Continue,
    Succeed,
    Fail(i32),
}

#[derive(Clone)]
pub struct Call {
    listener: Arc<OwnedFd>,
    notification: libc::seccomp_notif,
}

fn decode(bytes: &[u8]) -> Option<Address> {
    let (family, rest) = bytes.split_first_chunk()?;
    let host = match i32::from(u16::from_ne_bytes(*family)) {
        libc::AF_INET => IpAddr::from(*rest.get(2..)?.first_chunk::<4>()?),
        libc::AF_INET6 => IpAddr::from(*rest.get(6..)?.first_chunk::<16>()?),
        libc::AF_UNIX => {
            // An abstract name starts with a zero, and belongs to the network namespace.
            let path = rest.split(|byte| *byte == 0).next().filter(|path| !path.is_empty())?;
            return Some(Address::Path(OsStr::from_bytes(path).into()));
        }
        _ => return None,
    };
    Some(Address::Internet(SocketAddr::new(host, u16::from_be_bytes(*rest.first_chunk()?))))
}

fn encode(address: SocketAddr) -> Vec<u8> {
    let family = socket2::SockAddr::from(address).family().to_ne_bytes();
    let port = address.port().to_be_bytes();
    match address.ip() {
        IpAddr::V4(host) => [&family[..], &port, &host.octets(), &[0; 8]].concat(),
        IpAddr::V6(host) => [&family[..], &port, &[0; 4], &host.octets(), &[0; 4]].concat(),
    }
}

impl Call {
    /// Returns `None` if a signal has ended the call.
    pub fn receive(listener: &Arc<OwnedFd>) -> io::Result<Option<Call>> {
        match sys::receive_notification(listener) {
            Ok(notification) => Ok(Some(Call { listener: listener.clone(), notification })),
            Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::EINTR)) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    pub fn number(&self) -> i64 {
        self.notification.data.nr.into()
    }

    pub fn int(&self, index: usize) -> i32 {
        let low = self.notification.data.args[index] & u64::from(u32::MAX);
        u32::try_from(low).expect("it has 32 bits").cast_signed()
    }

    /// Returns the path of a file about the calling thread in `/proc`.
    pub fn proc_path(&self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.notification.pid).into()
    }

    /// Once a call has ended, its memory and its thread ID may be used for something else.
    fn ensure_pending(&self) -> io::Result<()> {
        let is_pending = sys::is_pending(&self.listener, self.notification.id);
        if is_pending { Ok(()) } else { Err(io::Error::from_raw_os_error(libc::ESRCH)) }
    }

    fn copy(&self, access: Access, index: usize, bytes: &mut [u8]) -> io::Result<()> {
        self.ensure_pending()?;
        sys::copy_memory(access, self.notification.pid, self.notification.data.args[index], bytes)
    }

    /// Reads the address in an argument. The next one is its length.
    pub fn address(&self, index: usize) -> io::Result<Address> {
        if self.notification.data.args[index] == 0 {
            return Ok(Address::Other);
        }
        let length = usize::try_from(self.int(index + 1)).unwrap_or(0);
        let mut bytes = vec![0; length.min(MAX_ADDRESS_SIZE)];
        self.copy(Access::Read, index, &mut bytes)?;
        Ok(decode(&bytes).unwrap_or(Address::Other))
    }

    /// Writes the results of `getpeername`.
    pub fn write_peer(&self, address: SocketAddr) -> io::Result<()> {
        let mut capacity = [0; 4];
        self.copy(Access::Read, 2, &mut capacity)?;
        let mut bytes = encode(address);
        let length = u32::try_from(bytes.len()).expect("an address is short");
        bytes.truncate(usize::try_from(i32::from_ne_bytes(capacity)).unwrap_or(0));
        self.copy(Access::Write, 1, &mut bytes)?;
        self.copy(Access::Write, 2, &mut length.to_ne_bytes())
    }

    fn process(&self) -> io::Result<u32> {
        let status = fs::read(self.proc_path("status"))?;
        let status = String::from_utf8_lossy(&status);
        let id = status.lines().find_map(|line| line.strip_prefix("Tgid:")?.trim().parse().ok());
        id.ok_or(io::ErrorKind::InvalidData.into())
    }

    /// Duplicates the socket in the first argument, if it is a TCP socket.
    pub fn tcp_socket(&self) -> io::Result<Option<Socket>> {
        // The flag needs Linux 6.9.
        let descriptor = sys::duplicate(self.notification.pid, libc::PIDFD_THREAD, self.int(0))
            .or_else(|_| sys::duplicate(self.process()?, 0, self.int(0)))?;
        self.ensure_pending()?;
        let socket = Socket::from(descriptor);
        let is_tcp = matches!(socket.domain()?.into(), libc::AF_INET | libc::AF_INET6)
            && socket.r#type()? == socket2::Type::STREAM;
        Ok(is_tcp.then_some(socket))
    }

    /// Returns whether the call was still waiting.
    pub fn respond(&self, response: Response) -> bool {
        let id = self.notification.id;
        let mut encoded = libc::seccomp_notif_resp { id, val: 0, error: 0, flags: 0 };
        match response {
            Response::Continue => encoded.flags = FLAG_CONTINUE,
            Response::Succeed => {}
            Response::Fail(error) => encoded.error = -error,
        }
        sys::respond(&self.listener, encoded).is_ok()
    }

    /// Fails the call. Returns the error unless the caller has caused it, or is gone.
    pub fn fail(&self, error: io::Error) -> io::Result<()> {
        let number = error.raw_os_error().unwrap_or(libc::EIO);
        let was_waiting = self.respond(Response::Fail(number));
        let is_by_caller = matches!(number, libc::EBADF | libc::ENOTSOCK | libc::EFAULT);
        if was_waiting && !is_by_caller { Err(error) } else { Ok(()) }
    }
}
