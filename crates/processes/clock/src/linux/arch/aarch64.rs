//! 64-bit Arm. Its counter is the register `cntvct_el0`, which Linux can trap since version 6.12.
//!
//! The kernel differs from that of x86-64 in three ways:
//!
//! - The result of a call overwrites its first argument, which a tracer cannot read afterward.
//! - Before a stop for a signal, the kernel forgets the call. If the call may start again, it also
//!   moves the thread back to the `svc` instruction.
//! - `execve` ends the trapping of the counter.
#![expect(unsafe_code, reason = "it has assembly, and accesses registers with ptrace")]

use std::io;
use std::mem::{take, zeroed};

use libc::{c_int, c_long, user_regs_struct};

use super::{Access, Function, STUB_MARK, STUB_OFFSET, STUB_SIZE, Stop, Stopped, Tracker};
use crate::platform::call::{Call, ERESTARTNOHAND, failure};
use crate::platform::procfs::{self, Memory};
use crate::platform::sys::check;
use crate::platform::time::{Nanos, SECOND, SIMULATED_CLOCKS};

/// During a stop for a signal, `/proc` does not show the call, and a register may no longer have
/// its first argument.
pub const HIDES_CALL_IN_STOP: bool = true;
pub const BLOCKED_COUNTER: &str = "the counter cntvct_el0 while SIGSEGV is blocked";
pub const FUNCTIONS: &[Function] = &[
    Function { name: b"__kernel_clock_gettime\0", replacement: 0 },
    Function { name: b"__kernel_gettimeofday\0", replacement: STUB_GETTIMEOFDAY },
];

const STUB_GETTIMEOFDAY: u64 = 112;
const STUB_START: u64 = 176;
const NO_CALL: i64 = -1;
const NT_ARM_SYSTEM_CALL: c_int = 0x404;
const CALL_REGISTER: usize = 8;
/// Where the start of the stub expects the entry point of the program.
const ENTRY_REGISTER: usize = 17;

const INSTRUCTION_SIZE: u64 = 4;
const SVC: u32 = 0xd400_0001;
/// `brk #0x5eed`.
const FAILED_TRAP: u32 = 0xd420_0000 | 0x5eed << 5;
/// The bits of `mrs` that name its destination, and its forms without them.
const DESTINATION: u32 = 0b1_1111;
const MRS_CNTFRQ: u32 = 0xd53b_e000;
const MRS_CNTVCT: u32 = 0xd53b_e040;
const MRS_CNTVCTSS: u32 = 0xd53b_e0c0;

// The replacements of `clock_gettime` and `gettimeofday`, the code with which a program starts, and
// the offset. To this process, they are only data.
std::arch::global_asm!(
    ".pushsection .rodata.seedlog_clock_stub, \"a\"",
    ".balign 8",
    ".globl seedlog_clock_stub",
    "seedlog_clock_stub:",
    "2:  mov w3, w0",
    "    mov w2, #{mark_low}",
    "    movk w2, #{mark_high}, lsl #16",
    "    mov x8, #{clock_gettime}",
    "    svc #0",
    // A later direct system call must not find the mark in this register.
    "    mov x2, xzr",
    "    cbnz x0, 3f",
    "    cmp w3, #31",
    "    b.hi 3f",
    "    mov w4, #{clocks}",
    "    lsr w4, w4, w3",
    "    tbz w4, #0, 3f",
    "    ldp x4, x5, [x1]",
    "    ldr x6, 8f",
    "    add x5, x5, x6",
    "    mov x6, #{second_low}",
    "    movk x6, #{second_high}, lsl #16",
    "    udiv x7, x5, x6",
    "    add x4, x4, x7",
    "    msub x5, x7, x6, x5",
    "    stp x4, x5, [x1]",
    "3:  ret",
    ".org {gettimeofday}",
    "    cbz x1, 4f",
    "    str xzr, [x1]",
    "4:  cbz x0, 5f",
    "    mov x9, x30",
    "    mov x1, x0",
    "    mov x0, xzr",
    "    bl 2b",
    "    mov x30, x9",
    "    ldr x4, [x1, #8]",
    "    mov x5, #1000",
    "    udiv x4, x4, x5",
    "    str x4, [x1, #8]",
    "5:  ret",
    ".org {start}",
    "    mov x0, #{set_tsc}",
    "    mov x1, #{sigsegv}",
    "    mov x8, #{prctl}",
    "    svc #0",
    "    cbz x0, 6f",
    "    .inst {failed_trap}",
    "6:  mov x0, xzr",
    "    mov x1, xzr",
    "    mov x8, xzr",
    // Unlike `br`, this needs no `bti` instruction at the entry point.
    "    ret x{entry}",
    ".org {offset}",
    "8:  .quad 0",
    ".org {size}",
    ".popsection",
    mark_low = const STUB_MARK & 0xffff,
    mark_high = const STUB_MARK >> 16,
    second_low = const SECOND & 0xffff,
    second_high = const SECOND >> 16,
    clock_gettime = const libc::SYS_clock_gettime,
    clocks = const SIMULATED_CLOCKS,
    gettimeofday = const STUB_GETTIMEOFDAY,
    start = const STUB_START,
    set_tsc = const libc::PR_SET_TSC,
    sigsegv = const libc::PR_TSC_SIGSEGV,
    prctl = const libc::SYS_prctl,
    failed_trap = const FAILED_TRAP,
    entry = const ENTRY_REGISTER,
    offset = const STUB_OFFSET,
    size = const STUB_SIZE,
);

// SAFETY: The assembly above defines this many read-only bytes.
unsafe extern "C" {
    #[link_name = "seedlog_clock_stub"]
    pub(super) safe static STUB: [u8; STUB_SIZE];
}

pub fn can_trap_counter() -> bool {
    let mut mode: c_int = 0;
    // SAFETY: The call writes one int.
    unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) == 0 }
}

/// Does nothing, because `execve` would undo it.
pub const fn trap_counter_before_exec() -> io::Result<()> {
    Ok(())
}

/// Makes a thread call `prctl` in the stub, before the first instruction of its program.
pub fn trap_counter_after_exec(thread: i32, stub: u64) -> io::Result<()> {
    let mut values = read_values(thread)?;
    values.regs[ENTRY_REGISTER] = values.pc;
    values.pc = stub + STUB_START;
    write_set(thread, libc::NT_PRSTATUS, &values)
}

fn counter_frequency() -> u64 {
    let frequency;
    // SAFETY: Linux lets a process read this register, and the instruction has no other effect.
    unsafe { std::arch::asm!("mrs {}, cntfrq_el0", out(reg) frequency, options(nomem, nostack)) };
    frequency
}

fn read_values(thread: i32) -> io::Result<user_regs_struct> {
    let set = c_long::from(libc::NT_PRSTATUS);
    // SAFETY: The struct consists of integers, and the request writes at most its size.
    unsafe {
        let mut values: user_regs_struct = zeroed();
        let iov_len = size_of_val(&values);
        let mut buffer = libc::iovec { iov_base: (&raw mut values).cast(), iov_len };
        check(libc::ptrace(libc::PTRACE_GETREGSET, thread, set, &raw mut buffer))?;
        Ok(values)
    }
}

fn write_set<T>(thread: i32, set: c_int, values: &T) -> io::Result<()> {
    let iov_base = std::ptr::from_ref(values).cast_mut().cast();
    let mut buffer = libc::iovec { iov_base, iov_len: size_of::<T>() };
    let set = c_long::from(set);
    // SAFETY: The request only reads the values, and at most their size.
    check(unsafe { libc::ptrace(libc::PTRACE_SETREGSET, thread, set, &raw mut buffer) }).map(drop)
}

/// Sets the number of the call that the kernel takes a thread to be in.
fn write_call_number(thread: i32, number: i64) -> io::Result<()> {
    write_set(thread, NT_ARM_SYSTEM_CALL, &c_int::try_from(number).map_err(io::Error::other)?)
}

fn instruction_at(memory: &Memory, address: u64) -> Option<u32> {
    let mut bytes = [0; 4];
    memory.read(address, &mut bytes)?;
    Some(u32::from_le_bytes(bytes))
}

/// An `svc` instruction, and the stack pointer with which a thread executes it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Site {
    address: u64,
    stack: u64,
}

#[derive(Default)]
pub struct Cpu {
    /// The registers at the last stop for the entry of a call, unless a signal handler has run
    /// since. The return from a handler looks like a new interruption of the call.
    entered: Option<Registers>,
    /// Whether the tracer has moved the thread back to repeat that call.
    is_restarted: bool,
}

impl Cpu {
    /// Returns the call that has just failed with `EINTR`, if its first argument is known.
    fn failed_call(&self, registers: &Registers, stopped: &Stopped<'_>) -> Option<Call> {
        if registers.result != failure(libc::EINTR)
            || instruction_at(stopped.memory, registers.site.address) != Some(SVC)
        {
            return None;
        }
        let entered = self.entered.filter(|entered| entered.site == registers.site);
        let mut known = entered.map(|entered| entered.call).into_iter().chain(stopped.interrupted);
        known.find(|call| {
            call.number == registers.call.number
                && call.arguments[1..] == registers.call.arguments[1..]
        })
    }
}

impl Tracker for Cpu {
    fn registers(&mut self, stopped: &Stopped<'_>) -> io::Result<Registers> {
        let mut registers = Registers::read(stopped.thread)?;
        if stopped.stop == Stop::Entry {
            self.entered = Some(registers);
            self.is_restarted = false;
        } else if stopped.stop == Stop::Exit {
            registers.call = self.entered.ok_or(io::ErrorKind::NotFound)?.call;
        } else if let Some(call) = self.failed_call(&registers, stopped) {
            registers.call = call;
        } else if instruction_at(stopped.memory, registers.values.pc) == Some(SVC) {
            registers.site.address = registers.values.pc;
            registers.result = failure(ERESTARTNOHAND);
        } else {
            registers.call.number = NO_CALL;
        }
        Ok(registers)
    }

    fn restart_call(&mut self, registers: &Registers) -> io::Result<()> {
        self.is_restarted = self.entered.is_some_and(|entered| entered.call == registers.call);
        registers.repeat_call()
    }

    fn prepare_signal(&mut self, registers: &Registers, signal: i32) -> io::Result<()> {
        let is_in_call = |entered: Registers| entered.site == registers.site;
        if !self.entered.is_some_and(is_in_call) || !procfs::handles(registers.thread, signal)? {
            return Ok(());
        }
        self.entered = None;
        // Before a handler, the kernel cancels only the restarts that it has prepared itself.
        if take(&mut self.is_restarted) && registers.result == failure(ERESTARTNOHAND) {
            registers.set_result(failure(libc::EINTR))?;
        }
        Ok(())
    }
}

#[derive(Clone, Copy)]
pub struct Registers {
    thread: i32,
    values: user_regs_struct,
    call: Call,
    site: Site,
    result: i64,
}

impl Registers {
    /// Reads the registers as those of a thread whose last instruction was `svc`.
    fn read(thread: i32) -> io::Result<Registers> {
        let values = read_values(thread)?;
        // The kernel ignores the upper half of the number.
        let number = (values.regs[CALL_REGISTER] & u64::from(u32::MAX)).cast_signed();
        Ok(Registers {
            thread,
            values,
            call: Call { number, arguments: std::array::from_fn(|index| values.regs[index]) },
            site: Site { address: values.pc.wrapping_sub(INSTRUCTION_SIZE), stack: values.sp },
            result: values.regs[0].cast_signed(),
        })
    }

    fn write(&self, values: &user_regs_struct) -> io::Result<()> {
        write_set(self.thread, libc::NT_PRSTATUS, values)
    }

    const fn after_instruction(&self) -> user_regs_struct {
        user_regs_struct { pc: self.values.pc + INSTRUCTION_SIZE, ..self.values }
    }

    /// Returns the values after the current instruction, if that reads the counter or its
    /// frequency. The kernel traps both.
    fn after_counter(&self, memory: &Memory, now: Nanos) -> Option<user_regs_struct> {
        let instruction = instruction_at(memory, self.values.pc)?;
        let value = match instruction & !DESTINATION {
            MRS_CNTFRQ => counter_frequency(),
            MRS_CNTVCT | MRS_CNTVCTSS => {
                let ticks = i128::from(now) * i128::from(counter_frequency()) / i128::from(SECOND);
                u64::try_from(ticks).ok()?
            }
            _ => return None,
        };
        let mut values = self.after_instruction();
        // The destination 31 discards the value.
        if let Some(register) =
            values.regs.get_mut(usize::try_from(instruction & DESTINATION).ok()?)
        {
            *register = value;
        }
        Some(values)
    }
}

impl Access for Registers {
    fn call(&self) -> Call {
        self.call
    }

    fn result(&self) -> i64 {
        self.result
    }

    fn set_result(&self, result: i64) -> io::Result<()> {
        let mut values = self.values;
        values.regs[0] = result.cast_unsigned();
        values.pc = self.site.address + INSTRUCTION_SIZE;
        self.write(&values)
    }

    fn skip_call(&self, result: i64) -> io::Result<()> {
        write_call_number(self.thread, NO_CALL)?;
        self.set_result(result)
    }

    fn replace_call(&self, call: Call) -> io::Result<()> {
        let mut values = self.values;
        values.regs[..call.arguments.len()].copy_from_slice(&call.arguments);
        self.write(&values)?;
        write_call_number(self.thread, call.number)
    }

    fn repeat_call(&self) -> io::Result<()> {
        let mut values = self.values;
        values.regs[0] = self.call.arguments[0];
        values.pc = self.site.address;
        self.write(&values)
    }

    fn emulate_counter(&self, memory: &Memory, now: Nanos) -> io::Result<bool> {
        let Some(values) = self.after_counter(memory, now) else { return Ok(false) };
        self.write(&values).map(|()| true)
    }

    fn skip_failed_trap(&self, memory: &Memory) -> io::Result<bool> {
        if instruction_at(memory, self.values.pc) != Some(FAILED_TRAP) {
            return Ok(false);
        }
        self.write(&self.after_instruction()).map(|()| true)
    }
}
