//! Reads and writes.
//!
//! The tracer itself writes to pipes and to stream sockets, because the kernel could block in the
//! middle of a long write.

use std::fs::File;
use std::io::{self, Write as _};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use seedlog_ptrace::call::Call;
use seedlog_ptrace::procfs::Memory;
use seedlog_ptrace::time::{Nanos, from_duration};
use socket2::{SockRef, Type};

use super::wait::Waiting;
use super::{Handled, Outcome, fail, invalid_argument, read_bytes, read_words};
use crate::platform::descriptors::{Kind, Opened, flags_of};
use crate::platform::state::Tracer;
use crate::platform::sys::{self, from_size, to_size};
use crate::platform::thread::Watch;
use crate::policy::{Class, Work};

/// The most bytes that the tracer copies at once.
const MAX_CHUNK: u64 = 1 << 18;
const MAX_BUFFERS: u64 = 1_024;

struct Buffer {
    address: u64,
    length: u64,
}

fn message_flags(call: &Call) -> i32 {
    match (call.number, call.ints()) {
        (libc::SYS_recvfrom | libc::SYS_sendto, [_socket, _buffer, _length, flags, ..]) => flags,
        (libc::SYS_recvmmsg, [_socket, _messages, _count, flags, ..]) => flags,
        (libc::SYS_recvmsg | libc::SYS_sendmsg, [_socket, _message, flags, ..]) => flags,
        _ => 0,
    }
}

/// Returns where a call reads, unless that is the position of its file.
fn offset_of(call: &Call) -> Option<u64> {
    let has_offset =
        matches!(call.number, libc::SYS_pread64 | libc::SYS_preadv | libc::SYS_preadv2);
    let [_file, _buffer, _length, offset, ..] = call.arguments;
    Some(offset).filter(|offset| has_offset && *offset != u64::MAX)
}

/// Returns the number of bytes for which a call with `MSG_WAITALL` waits.
fn awaited_length(memory: &Memory, call: &Call) -> io::Result<u64> {
    match (call.number, call.arguments) {
        _ if message_flags(call) & libc::MSG_WAITALL == 0 => Ok(0),
        (libc::SYS_recvfrom, [_socket, _buffer, length, ..]) => Ok(length),
        (_, [_socket, message, ..]) => {
            let [_, _, vector, count] = read_words(memory, message)?;
            let buffers = read_vector(memory, vector.cast_unsigned(), count.cast_unsigned())?;
            Ok(buffers.iter().fold(0, |sum, buffer| buffer.length.saturating_add(sum)))
        }
    }
}

fn may_block(file: &File, call: &Call) -> bool {
    let forbids_waiting = match (call.number, call.ints()) {
        (libc::SYS_preadv2 | libc::SYS_pwritev2, [.., flags]) => flags & libc::RWF_NOWAIT != 0,
        (libc::SYS_splice, [.., flags]) | (libc::SYS_tee, [_, _, _, flags, ..]) => {
            flags.cast_unsigned() & libc::SPLICE_F_NONBLOCK != 0
        }
        _ => message_flags(call) & libc::MSG_DONTWAIT != 0,
    };
    !forbids_waiting && !flags_of(file).contains(OFlag::O_NONBLOCK)
}

fn is_stream(file: &File) -> bool {
    SockRef::from(file).r#type().is_ok_and(|kind| kind == Type::STREAM)
}

fn read_vector(memory: &Memory, address: u64, count: u64) -> io::Result<Vec<Buffer>> {
    if count > MAX_BUFFERS {
        return Err(invalid_argument());
    }
    let bytes = read_bytes(memory, address, to_size(count) * 16)?;
    let entries = bytes.as_chunks::<8>().0.as_chunks::<2>().0.iter();
    let words = entries.map(|entry| entry.map(u64::from_ne_bytes));
    Ok(words.map(|[address, length]| Buffer { address, length }).collect())
}

/// Returns what a call writes, unless it has more than bytes.
fn buffers_of(memory: &Memory, call: &Call) -> io::Result<Option<Vec<Buffer>>> {
    let [_, address, length, _, destination, _] = call.arguments;
    match call.number {
        libc::SYS_sendto if destination != 0 => Ok(None),
        libc::SYS_write | libc::SYS_sendto => Ok(Some(vec![Buffer { address, length }])),
        libc::SYS_writev => read_vector(memory, address, length).map(Some),
        libc::SYS_sendmsg => match read_words(memory, address)?.map(i64::cast_unsigned) {
            [0, _, vector, count, _, 0] => read_vector(memory, vector, count).map(Some),
            _ => Ok(None),
        },
        _ => Ok(None),
    }
}

/// Returns the next bytes after some that are written.
fn next_chunk(memory: &Memory, buffers: &[Buffer], mut written: u64) -> io::Result<Vec<u8>> {
    let mut chunk = Vec::new();
    for Buffer { address, length } in buffers {
        let start = written.min(*length);
        written -= start;
        let count = (length - start).min(MAX_CHUNK - from_size(chunk.len()));
        chunk.extend(read_bytes(memory, address + start, to_size(count))?);
    }
    Ok(chunk)
}

fn write_without_blocking(
    mut file: &File,
    kind: Kind,
    bytes: &[u8],
    flags: i32,
) -> io::Result<usize> {
    if kind == Kind::Socket {
        let flags = flags & !libc::MSG_MORE | libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
        return SockRef::from(file).send_with_flags(bytes, flags);
    }
    let original = flags_of(file);
    fcntl(file, FcntlArg::F_SETFL(original | OFlag::O_NONBLOCK))?;
    let result = file.write(bytes);
    fcntl(file, FcntlArg::F_SETFL(original))?;
    result
}

impl Tracer {
    fn socket_deadline(&self, id: i32, file: &File, events: i16) -> Option<Nanos> {
        let socket = SockRef::from(file);
        let timeout =
            if events == libc::POLLIN { socket.read_timeout() } else { socket.write_timeout() };
        self.deadline_after(id, from_duration(timeout.ok()??))
    }

    /// Leaves a call to the kernel once it will not block.
    pub(super) fn run_when_ready(
        &mut self,
        id: i32,
        call: Call,
        file: File,
        events: i16,
    ) -> Handled {
        if !may_block(&file, &call) {
            return Ok(Outcome::Run);
        }
        let deadline = self.socket_deadline(id, &file, events);
        Ok(match self.watch(id, vec![Watch { file, events }], deadline)? {
            None | Some(Waiting::Interrupted) => Outcome::Run,
            Some(Waiting::Begun) => Outcome::Wait,
            Some(Waiting::TimedOut) => fail(libc::EAGAIN),
        })
    }

    pub(super) fn read(&mut self, id: i32, call: Call) -> Handled {
        if self.leads_to_parent(id, call.descriptor())
            || message_flags(&call) & libc::MSG_DONTWAIT != 0
        {
            return Ok(Outcome::Run);
        }
        let Opened { kind, id: file_id, copy: Some(file) } = self.open(id, call.descriptor())?
        else {
            return Ok(Outcome::Run);
        };
        let [_, address, length, ..] = call.arguments;
        let mut buffer = Buffer { address, length };
        let has_vector =
            matches!(call.number, libc::SYS_readv | libc::SYS_preadv | libc::SYS_preadv2);
        if has_vector && kind != Kind::Socket {
            let vector = read_vector(&self.memory(id), buffer.address, buffer.length)?;
            let Some(first) = vector.into_iter().find(|part| part.length > 0) else {
                return Ok(Outcome::Run);
            };
            buffer = first;
        }
        let Buffer { address, length } = buffer;
        let offset = offset_of(&call);
        let awaited = awaited_length(&self.memory(id), &call)?;
        match kind {
            _ if call.number == libc::SYS_read && length == 0 => Ok(Outcome::Run),
            Kind::Entropy => self.read_entropy(id, address, length),
            Kind::Generated if self.thread(id).class != Class::Harness => {
                self.read_generated(id, &file, address, length, offset)
            }
            Kind::Regular | Kind::Generated => Ok(Outcome::Run),
            // The kernel rejects an offset for the other kinds.
            _ if offset.is_some() => Ok(Outcome::Run),
            Kind::Pipe
                if let Some(outcome) = self.read_timer_file(id, file_id.inode, &file, address) =>
            {
                Ok(outcome)
            }
            Kind::Pipe
                if let Some(outcome) =
                    self.read_signal_file(id, file_id.inode, &file, address)? =>
            {
                Ok(outcome)
            }
            Kind::Socket
                if awaited > 1 && lacks_bytes(&file, awaited) && may_block(&file, &call) =>
            {
                let deadline = self.socket_deadline(id, &file, libc::POLLIN);
                Ok(self.back_off(id, deadline, libc::EAGAIN))
            }
            Kind::Pipe | Kind::Socket | Kind::Other => {
                self.run_when_ready(id, call, file, libc::POLLIN)
            }
        }
    }

    /// Waits until the source of `splice` or `tee` has bytes, and its destination has room.
    pub(super) fn splice(&mut self, id: i32, call: Call) -> Handled {
        let source = self.copy(id, call.descriptor())?;
        if !sys::is_ready(&source, libc::POLLIN, 0) {
            return self.run_when_ready(id, call, source, libc::POLLIN);
        }
        let destination = match (call.number, call.ints()) {
            (libc::SYS_splice, [_source, _offset, destination, ..]) => destination,
            (_, [_source, destination, ..]) => destination,
        };
        let destination = self.copy(id, destination)?;
        self.run_when_ready(id, call, destination, libc::POLLOUT)
    }

    /// Returns whether a thread now waits before it sends or connects.
    pub(super) fn delays_send(&mut self, id: i32) -> bool {
        !std::mem::replace(&mut self.thread(id).progress.is_charged, true)
            && self.policy.charge(id, Work::Send)
    }

    pub(super) fn write(&mut self, id: i32, call: Call) -> Handled {
        if self.leads_to_parent(id, call.descriptor()) {
            return Ok(Outcome::Run);
        }
        // These calls work only on sockets, so the delay needs no copy of the descriptor.
        if matches!(call.number, libc::SYS_sendto | libc::SYS_sendmsg) && self.delays_send(id) {
            return Ok(Outcome::Wait);
        }
        let Opened { kind, id: file_id, copy } = self.open(id, call.descriptor())?;
        let Some(file) = copy.filter(|_| matches!(kind, Kind::Pipe | Kind::Socket | Kind::Other))
        else {
            self.file_times.insert(file_id, self.wall_time());
            return Ok(Outcome::Run);
        };
        if kind == Kind::Socket && self.delays_send(id) {
            return Ok(Outcome::Wait);
        }
        let memory = self.memory(id);
        let has_only_bytes = kind == Kind::Pipe || (kind == Kind::Socket && is_stream(&file));
        let Some(buffers) = buffers_of(&memory, &call)?.filter(|_| has_only_bytes) else {
            return self.run_when_ready(id, call, file, libc::POLLOUT);
        };
        if kind == Kind::Socket && self.thread(id).class == Class::Application {
            self.sockets.last_sender = id;
        }
        loop {
            let written = self.thread(id).progress.written;
            let so_far = Outcome::Return(written.cast_signed());
            let chunk = next_chunk(&memory, &buffers, written)?;
            if chunk.is_empty() {
                return Ok(so_far);
            }
            let error = match write_without_blocking(&file, kind, &chunk, message_flags(&call)) {
                Ok(count) => {
                    self.thread(id).progress.written += from_size(count);
                    if kind == Kind::Socket {
                        self.flush_socket(file_id.inode, &file)?;
                    }
                    continue;
                }
                Err(error) => error.raw_os_error().unwrap_or(libc::EIO),
            };
            let outcome = match error {
                libc::EAGAIN if may_block(&file, &call) => {
                    self.run_when_ready(id, call, file, libc::POLLOUT)?
                }
                // The kernel also raises SIGPIPE.
                libc::EPIPE => Outcome::Run,
                _ => fail(error),
            };
            return Ok(if written == 0 || matches!(outcome, Outcome::Wait) {
                outcome
            } else {
                so_far
            });
        }
    }
}

/// Returns whether an open stream has some bytes, but fewer than a read waits for.
fn lacks_bytes(socket: &File, wanted: u64) -> bool {
    (1..wanted).contains(&sys::unread_bytes(socket))
        && is_stream(socket)
        && !sys::is_ready(socket, libc::POLLRDHUP, 0)
}
