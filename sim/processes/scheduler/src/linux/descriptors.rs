//! Copies the descriptors of a thread, so that the tracer can tell whether a call would block.
//!
//! A copy lasts only as long as the call, so the tracer need not follow `close` and `dup`.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::fd::RawFd;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::os::unix::net::{SocketAddr, UnixDatagram};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::stat::{FileStat, fstat, stat};

use super::process::Substitute;
use super::state::{FileId, Tracer};
use super::sys::{self, from_int, from_size};
use super::thread::NewDescriptor;

/// The devices of `/dev/random` and `/dev/urandom`.
const ENTROPY_DEVICES: [u64; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];
/// The size that every file in `/sys` claims to have.
const SYSFS_SIZE: i64 = 4_096;
/// The positions of the parts that follow a `struct msghdr`.
const CONTROL: u64 = 56;
const ADDRESS: u64 = 80;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It never blocks.
    Regular,
    /// It may be in `/proc` or `/sys`.
    Generated,
    Entropy,
    Pipe,
    Socket,
    /// An eventfd, a terminal or the like.
    Other,
}

pub struct Opened {
    pub kind: Kind,
    pub id: FileId,
    /// Only a regular file may have none.
    pub copy: Option<File>,
}

/// The reading end of a new substitute, in the thread's process.
pub struct Substituted {
    pub number: i64,
    pub substitute: Substitute,
}

pub fn flags_of(file: &File) -> OFlag {
    OFlag::from_bits_retain(fcntl(file, FcntlArg::F_GETFL).unwrap_or(0))
}

/// Makes a substitute unreadable.
pub fn drain(mut file: &File) {
    while sys::unread_bytes(file) > 0 && file.read(&mut [0; 256]).is_ok() {}
}

/// Encodes the `struct sockaddr_un` of an abstract name.
fn abstract_address(name: &str) -> Vec<u8> {
    let family = u16::try_from(libc::AF_UNIX).expect("a family has 16 bits");
    [&family.to_ne_bytes()[..], &[0], name.as_bytes()].concat()
}

impl Tracer {
    /// Returns whether a descriptor connects the harness to the outside. The whole run waits for
    /// it.
    pub fn leads_to_parent(&self, id: i32, number: RawFd) -> bool {
        self.threads[&id].process == self.harness
            && [self.channel, libc::STDOUT_FILENO, libc::STDERR_FILENO].contains(&number)
    }

    fn describe(&self, status: &FileStat, copy: Option<File>) -> Opened {
        let is_generated = libc::major(status.st_dev) == 0
            && status.st_blocks == 0
            && matches!(status.st_size, 0 | SYSFS_SIZE);
        let kind = match status.st_mode & libc::S_IFMT {
            _ if status.st_dev == self.anonymous_device => Kind::Other,
            libc::S_IFSOCK => Kind::Socket,
            libc::S_IFIFO => Kind::Pipe,
            libc::S_IFCHR if ENTROPY_DEVICES.contains(&status.st_rdev) => Kind::Entropy,
            libc::S_IFREG if is_generated => Kind::Generated,
            libc::S_IFREG | libc::S_IFDIR | libc::S_IFBLK => Kind::Regular,
            _ => Kind::Other,
        };
        Opened { kind, id: FileId { device: status.st_dev, inode: status.st_ino }, copy }
    }

    pub fn open(&mut self, id: i32, number: RawFd) -> io::Result<Opened> {
        if self.process_of(id).handle.is_none()
            && let Ok(status) = stat(format!("/proc/{id}/fd/{number}").as_str())
            && let opened @ Opened { kind: Kind::Regular, .. } = self.describe(&status, None)
        {
            return Ok(opened);
        }
        let copy = self.copy(id, number)?;
        Ok(self.describe(&fstat(&copy)?, Some(copy)))
    }

    pub fn copy(&mut self, id: i32, number: RawFd) -> io::Result<File> {
        let handle = &mut self.process_of(id).handle;
        match handle.as_ref().map(|handle| sys::copy_descriptor(handle, number)) {
            Some(Err(error))
                if matches!(error.raw_os_error(), Some(libc::EPERM | libc::ENOSYS)) =>
            {
                *handle = None
            }
            Some(result) => return result.map(File::from),
            None => {}
        }
        self.copy_through_socket(id, number)
    }

    fn socket_name(&self, purpose: &str) -> String {
        format!("seedlog-{purpose}-{}-{}", self.harness, self.real_start)
    }

    /// Writes a `struct msghdr` of seven words to a thread's process, then a `struct cmsghdr` of
    /// three for a descriptor, and then an address. Returns where the first one is.
    fn write_message(&self, id: i32, number: RawFd, address: &[u8]) -> io::Result<u64> {
        let start = self.scratch(id);
        let message = [start + ADDRESS, from_size(address.len()), 0, 0, start + CONTROL, 24, 0];
        let words = message.into_iter().chain(sys::rights_message(number));
        let bytes = words.flat_map(u64::to_ne_bytes).chain(address.iter().copied());
        self.memory(id).write(start, &Vec::from_iter(bytes)).map(|()| start)
    }

    /// Makes a thread send a descriptor. Docker's default profile allows no other way.
    fn copy_through_socket(&mut self, id: i32, number: RawFd) -> io::Result<File> {
        let link = fs::read_link(format!("/proc/{id}/fd/{number}"));
        if link.is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            return Err(io::Error::from_raw_os_error(libc::EBADF));
        }
        let name = self.socket_name("tracer");
        if self.receiver.is_none() {
            self.receiver = Some(UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name)?)?);
        }
        let message = self.write_message(id, number, &abstract_address(&name))?;
        let tracee = &mut self.thread(id).tracee;
        let socket =
            tracee.require(libc::SYS_socket, &[libc::AF_UNIX, libc::SOCK_DGRAM].map(from_int))?;
        let sent = tracee.require(libc::SYS_sendmsg, &[socket, message]);
        tracee.require(libc::SYS_close, &[socket])?;
        sent?;
        sys::receive_descriptor(self.receiver.as_ref().expect("it was bound")).map(File::from)
    }

    /// Makes a thread receive a descriptor, under the lowest free number. Returns that number.
    pub fn add_descriptor(&mut self, id: i32, new: &NewDescriptor) -> io::Result<u64> {
        let name = self.socket_name("command");
        let address = abstract_address(&name);
        let message = self.write_message(id, 0, &address)?;
        let memory = self.memory(id);
        let tracee = &mut self.thread(id).tracee;
        let socket =
            tracee.require(libc::SYS_socket, &[libc::AF_UNIX, libc::SOCK_DGRAM].map(from_int))?;
        tracee.require(libc::SYS_bind, &[socket, message + ADDRESS, from_size(address.len())])?;
        let sender = UnixDatagram::unbound()?;
        sender.connect_addr(&SocketAddr::from_abstract_name(&name)?)?;
        sys::send_descriptor(&sender, &new.file)?;
        tracee.require(libc::SYS_recvmsg, &[socket, message, from_int(libc::MSG_DONTWAIT)])?;
        let [length, _, received] =
            memory.words(message + CONTROL).ok_or(io::ErrorKind::InvalidData)?;
        // The kernel passes no descriptor to a process that is at its limit.
        let [_, _, _, _, _, control_length] =
            memory.words(message).ok_or(io::ErrorKind::InvalidData)?;
        if control_length < length {
            tracee.require(libc::SYS_close, &[socket])?;
            return Err(io::Error::from_raw_os_error(libc::EMFILE));
        }
        let received = received.cast_unsigned();
        tracee.require(libc::SYS_dup3, &[received, socket, from_int(new.flags)])?;
        tracee.require(libc::SYS_close, &[received]).map(|_| socket)
    }

    /// Makes a thread create a pipe, and takes its writing end. `flags` are those of `pipe2`.
    pub fn create_substitute(&mut self, id: i32, flags: i32) -> io::Result<Substituted> {
        let scratch = self.scratch(id);
        self.thread(id).tracee.require(libc::SYS_pipe2, &[scratch, from_int(flags)])?;
        let [ends] = self.memory(id).words(scratch).ok_or(io::ErrorKind::InvalidData)?;
        let number = ends & i64::from(u32::MAX);
        let other_end = (ends >> 32).cast_unsigned();
        let path = format!("/proc/{id}/fd/{other_end}");
        let writer = File::options().write(true).custom_flags(libc::O_NONBLOCK).open(path)?;
        self.thread(id).tracee.require(libc::SYS_close, &[other_end])?;
        Ok(Substituted {
            number,
            substitute: Substitute { inode: writer.metadata()?.ino(), writer },
        })
    }
}
