//! A system call that waits for a response, as in seccomp_unotify(2).

use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use seedlog_ptrace::network::{Address, MAX_ADDRESS_SIZE};
use seedlog_ptrace::procfs::{self, read_path};
use socket2::Socket;

use super::sys::{self, Access};

const FLAG_CONTINUE: u32 = 1;
/// Makes a new descriptor the result of its call.
const FLAG_SEND: u32 = 2;

#[derive(Clone, Copy)]
pub enum Response {
    /// The kernel runs the call.
    Continue,
    Return(i64),
    Fail(i32),
}

impl Response {
    pub const SUCCESS: Response = Response::Return(0);

    /// Returns what a call that was made in the place of a command has returned.
    pub fn of(result: io::Result<()>) -> Response {
        result.map_or_else(|error| Response::Fail(number_of(&error)), |()| Response::SUCCESS)
    }
}

pub fn number_of(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or(libc::EIO)
}

/// Some bytes in the memory of the caller.
#[derive(Clone, Copy)]
pub struct Buffer {
    pub address: u64,
    pub length: usize,
}

impl Buffer {
    pub fn new(address: u64, length: u64) -> Buffer {
        Buffer { address, length: length.try_into().unwrap_or(usize::MAX) }
    }
}

pub struct Call {
    listener: Arc<OwnedFd>,
    notification: libc::seccomp_notif,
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

    pub const fn argument(&self, index: usize) -> u64 {
        self.notification.data.args[index]
    }

    pub fn int(&self, index: usize) -> i32 {
        let low = self.argument(index) & u64::from(u32::MAX);
        u32::try_from(low).expect("it has 32 bits").cast_signed()
    }

    pub const fn thread(&self) -> u32 {
        self.notification.pid
    }

    pub fn process(&self) -> io::Result<u32> {
        procfs::field(&format!("/proc/{}/status", self.thread()), "Tgid")
    }

    /// Returns what the descriptor in an argument refers to, such as `socket:[8712]`.
    pub fn target(&self, index: usize) -> io::Result<PathBuf> {
        let link = fs::read_link(format!("/proc/{}/fd/{}", self.thread(), self.int(index)));
        link.map_err(|error| match error.raw_os_error() {
            Some(libc::ENOENT) => io::Error::from_raw_os_error(libc::EBADF),
            _ => error,
        })
    }

    /// Once a call has ended, its memory and its thread ID may be used for something else.
    fn ensure_pending(&self) -> io::Result<()> {
        let is_pending = sys::is_pending(&self.listener, self.notification.id);
        if is_pending { Ok(()) } else { Err(io::Error::from_raw_os_error(libc::ESRCH)) }
    }

    pub fn read(&self, address: u64, bytes: &mut [u8]) -> io::Result<()> {
        sys::copy_memory(Access::Read, self.thread(), address, bytes)
    }

    pub fn write(&self, address: u64, bytes: &[u8]) -> io::Result<()> {
        self.ensure_pending()?;
        sys::copy_memory(Access::Write, self.thread(), address, &mut bytes.to_vec())
    }

    pub fn words<const N: usize>(&self, address: u64) -> io::Result<[u64; N]> {
        let mut bytes = [[0; 8]; N];
        self.read(address, bytes.as_flattened_mut())?;
        Ok(bytes.map(u64::from_ne_bytes))
    }

    /// Reads the path in an argument. A null pointer gives an empty one.
    pub fn path(&self, index: usize) -> io::Result<PathBuf> {
        if self.argument(index) == 0 {
            return Ok(PathBuf::new());
        }
        let path = read_path(self.argument(index), |address, bytes| self.read(address, bytes).ok());
        path.ok_or(io::Error::from_raw_os_error(libc::EFAULT))
    }

    /// Returns the place of the address in an argument. The next one is its length.
    pub fn address_argument(&self, index: usize) -> Buffer {
        Buffer::new(self.argument(index), self.int(index + 1).cast_unsigned().into())
    }

    /// Returns `None` if there is no address, or one of another family.
    pub fn read_address(&self, buffer: Buffer) -> io::Result<Option<Address>> {
        if buffer.address == 0 {
            return Ok(None);
        }
        let mut bytes = vec![0; buffer.length.min(MAX_ADDRESS_SIZE)];
        self.read(buffer.address, &mut bytes)?;
        Ok(Address::decode(&bytes))
    }

    /// Writes an address as `getpeername` does. At `length` is the capacity, which gets the length.
    pub fn write_address(&self, place: u64, length: u64, address: SocketAddr) -> io::Result<()> {
        let mut capacity = [0; 4];
        self.read(length, &mut capacity)?;
        let mut bytes = encode(address);
        let full_length = u32::try_from(bytes.len()).expect("an address is short");
        bytes.truncate(usize::try_from(i32::from_ne_bytes(capacity)).unwrap_or(0));
        self.write(place, &bytes)?;
        self.write(length, &full_length.to_ne_bytes())
    }

    /// Duplicates the socket in the first argument with `pidfd_getfd`, if it is a TCP socket.
    pub fn tcp_socket(&self) -> io::Result<Option<Socket>> {
        // The flag needs Linux 6.9.
        let descriptor = sys::duplicate(self.thread(), libc::PIDFD_THREAD, self.int(0))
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
            Response::Return(value) => encoded.val = value,
            Response::Fail(error) => encoded.error = -error,
        }
        sys::respond(&self.listener, encoded).is_ok()
    }

    /// Makes the call return a copy of a socket.
    pub fn respond_with(&self, socket: &Socket, open_flags: u32) -> io::Result<()> {
        let id = self.notification.id;
        match sys::add_descriptor(&self.listener, id, socket, FLAG_SEND, open_flags) {
            // The flag needs Linux 5.14.
            Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {
                let number = sys::add_descriptor(&self.listener, id, socket, 0, open_flags)?;
                self.respond(Response::Return(number));
                Ok(())
            }
            result => result.map(drop),
        }
    }

    /// Fails the call. Returns the error unless the caller has caused it, or is gone.
    pub fn fail(&self, error: io::Error) -> io::Result<()> {
        let number = number_of(&error);
        let was_waiting = self.respond(Response::Fail(number));
        let is_by_caller = matches!(
            number,
            libc::EBADF | libc::ENOTSOCK | libc::EFAULT | libc::ELOOP | libc::EMSGSIZE
        );
        if was_waiting && !is_by_caller { Err(error) } else { Ok(()) }
    }
}
