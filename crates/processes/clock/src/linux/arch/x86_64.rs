//! x86-64. Its counter is the time-stamp counter, which RDTSC reads.
#![expect(unsafe_code, reason = "it has assembly, and accesses registers with ptrace")]

use std::io;
use std::mem::zeroed;
use std::sync::LazyLock;
use std::time::Duration;

use libc::{c_long, user_regs_struct};

use super::{Access, Function, STUB_MARK, STUB_OFFSET, STUB_SIZE, Stopped, Tracker};
use crate::platform::call::{Call, ERESTARTNOHAND, failure};
use crate::platform::procfs::Memory;
use crate::platform::sys::check;
use crate::platform::time::{self, Nanos, SECOND, SIMULATED_CLOCKS};

pub const HIDES_CALL_IN_STOP: bool = false;
pub const BLOCKED_COUNTER: &str = "the RDTSC instruction while SIGSEGV is blocked";
pub const FUNCTIONS: &[Function] = &[
    Function { name: b"__vdso_clock_gettime\0", replacement: 0 },
    Function { name: b"__vdso_gettimeofday\0", replacement: STUB_GETTIMEOFDAY },
    Function { name: b"__vdso_time\0", replacement: STUB_TIME },
];

const STUB_GETTIMEOFDAY: u64 = 112;
const STUB_TIME: u64 = 192;
const SYSCALL_INSTRUCTION_SIZE: u64 = 2;
const RDTSC: &[u8] = &[0x0f, 0x31];
const RDTSCP: &[u8] = &[0x0f, 0x01, 0xf9];

// The replacements of `clock_gettime`, `gettimeofday` and `time`, followed by the offset that they
// add. To this process, they are only data.
std::arch::global_asm!(
    ".pushsection .rodata.seedlog_clock_stub, \"a\"",
    ".globl seedlog_clock_stub",
    "seedlog_clock_stub:",
    "2:  mov edx, {mark}",
    "    mov eax, {clock_gettime}",
    "    syscall",
    "    test eax, eax",
    "    jnz 3f",
    "    cmp edi, 31",
    "    ja 3f",
    "    mov ecx, {clocks}",
    "    bt ecx, edi",
    "    jnc 3f",
    "    mov rax, [rip + 7f]",
    "    add rax, [rsi + 8]",
    "    xor edx, edx",
    "    mov ecx, 1000000000",
    "    div rcx",
    "    add [rsi], rax",
    "    mov [rsi + 8], rdx",
    "    xor eax, eax",
    // A later direct system call must not find the mark in this register.
    "3:  xor edx, edx",
    "    ret",
    ".org {gettimeofday}",
    "    test rsi, rsi",
    "    jz 4f",
    "    mov qword ptr [rsi], 0",
    "4:  test rdi, rdi",
    "    jz 5f",
    "    mov rsi, rdi",
    "    xor edi, edi",
    "    call 2b",
    "    mov rax, [rsi + 8]",
    "    mov ecx, 1000",
    "    div rcx",
    "    mov [rsi + 8], rax",
    "5:  xor eax, eax",
    "    ret",
    ".org {time}",
    "    mov r8, rdi",
    "    sub rsp, 24",
    "    mov rsi, rsp",
    "    xor edi, edi",
    "    call 2b",
    "    mov rax, [rsp]",
    "    add rsp, 24",
    "    test r8, r8",
    "    jz 6f",
    "    mov [r8], rax",
    "6:  ret",
    ".org {offset}",
    "7:  .quad 0",
    ".org {size}",
    ".popsection",
    mark = const STUB_MARK,
    clock_gettime = const libc::SYS_clock_gettime,
    clocks = const SIMULATED_CLOCKS,
    gettimeofday = const STUB_GETTIMEOFDAY,
    time = const STUB_TIME,
    offset = const STUB_OFFSET,
    size = const STUB_SIZE,
);

// SAFETY: The assembly above defines this many read-only bytes.
unsafe extern "C" {
    #[link_name = "seedlog_clock_stub"]
    pub(super) safe static STUB: [u8; STUB_SIZE];
}

pub const fn can_trap_counter() -> bool {
    true
}

pub fn trap_counter_before_exec() -> io::Result<()> {
    // SAFETY: The arguments are numbers.
    check(unsafe { libc::prctl(libc::PR_SET_TSC, c_long::from(libc::PR_TSC_SIGSEGV)) }).map(drop)
}

/// Does nothing, because `execve` keeps the setting.
pub const fn trap_counter_after_exec(_thread: i32, _stub: u64) -> io::Result<()> {
    Ok(())
}

/// The registers show everything, so it has no state.
#[derive(Default)]
pub struct Cpu {}

impl Tracker for Cpu {
    fn registers(&mut self, stopped: &Stopped<'_>) -> io::Result<Registers> {
        let thread = stopped.thread;
        // SAFETY: The struct consists of integers, and the request fills exactly this type.
        unsafe {
            let mut values: user_regs_struct = zeroed();
            check(libc::ptrace(libc::PTRACE_GETREGS, thread, 0_u64, &raw mut values))?;
            Ok(Registers { thread, values })
        }
    }

    fn restart_call(&mut self, registers: &Registers) -> io::Result<()> {
        registers.set_result(failure(ERESTARTNOHAND))
    }

    fn prepare_signal(&mut self, _: &Registers, _: i32) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Clone, Copy)]
pub struct Registers {
    thread: i32,
    values: user_regs_struct,
}

impl Registers {
    fn write(&self, values: user_regs_struct) -> io::Result<()> {
        // SAFETY: The request reads exactly this type.
        check(unsafe { libc::ptrace(libc::PTRACE_SETREGS, self.thread, 0_u64, &raw const values) })
            .map(drop)
    }

    /// Returns the values after the current instruction, if that reads the counter.
    fn after_counter(&self, memory: &Memory, now: Nanos) -> Option<user_regs_struct> {
        let mut values = self.values;
        let mut code = [0; 3];
        memory.read(values.rip, &mut code)?;
        let instruction = [RDTSC, RDTSCP].into_iter().find(|known| code.starts_with(known))?;
        let cycles =
            u64::try_from(i128::from(now) * *CYCLES_PER_SECOND / i128::from(SECOND)).ok()?;
        values.rax = cycles & u64::from(u32::MAX);
        values.rdx = cycles >> 32;
        if instruction == RDTSCP {
            // The number of the CPU.
            values.rcx = 0;
        }
        values.rip += u64::try_from(instruction.len()).ok()?;
        Some(values)
    }
}

impl Access for Registers {
    fn call(&self) -> Call {
        let user_regs_struct { orig_rax, rdi, rsi, rdx, r10, r8, r9, .. } = self.values;
        Call { number: orig_rax.cast_signed(), arguments: [rdi, rsi, rdx, r10, r8, r9] }
    }

    fn result(&self) -> i64 {
        self.values.rax.cast_signed()
    }

    fn set_result(&self, result: i64) -> io::Result<()> {
        self.write(user_regs_struct { rax: result.cast_unsigned(), ..self.values })
    }

    fn skip_call(&self, result: i64) -> io::Result<()> {
        let rax = result.cast_unsigned();
        self.write(user_regs_struct { orig_rax: u64::MAX, rax, ..self.values })
    }

    fn replace_call(&self, call: Call) -> io::Result<()> {
        let orig_rax = call.number.cast_unsigned();
        let [rdi, rsi, rdx, r10, r8, r9] = call.arguments;
        self.write(user_regs_struct { orig_rax, rdi, rsi, rdx, r10, r8, r9, ..self.values })
    }

    fn repeat_call(&self) -> io::Result<()> {
        let rip = self.values.rip - SYSCALL_INSTRUCTION_SIZE;
        self.write(user_regs_struct { rip, rax: self.values.orig_rax, ..self.values })
    }

    fn emulate_counter(&self, memory: &Memory, now: Nanos) -> io::Result<bool> {
        let Some(values) = self.after_counter(memory, now) else { return Ok(false) };
        self.write(values).map(|()| true)
    }

    fn skip_failed_trap(&self, _: &Memory) -> io::Result<bool> {
        Ok(false)
    }
}

fn read_cycles() -> u64 {
    // SAFETY: Every x86-64 processor has this instruction.
    unsafe { std::arch::x86_64::_rdtsc() }
}

/// The time-stamp counter and the monotonic clock at the same moment.
struct Sample {
    cycles: u64,
    time: Nanos,
    uncertainty: u64,
}

impl Sample {
    fn take() -> Sample {
        let attempts = (0..8).map(|_| {
            let cycles = read_cycles();
            let time = time::read(libc::CLOCK_MONOTONIC);
            Sample { cycles, time, uncertainty: read_cycles().wrapping_sub(cycles) }
        });
        attempts.min_by_key(|sample| sample.uncertainty).expect("there are attempts")
    }
}

static CYCLES_PER_SECOND: LazyLock<i128> = LazyLock::new(|| {
    let first = Sample::take();
    std::thread::sleep(Duration::from_millis(2));
    let last = Sample::take();
    let cycles = i128::from(last.cycles.wrapping_sub(first.cycles));
    cycles * i128::from(SECOND) / i128::from(last.time - first.time)
});
