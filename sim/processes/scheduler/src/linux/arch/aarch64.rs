//! 64-bit Arm. Its counter is the register `cntvct_el0`, which Linux can trap since version 6.12.

use std::io;

use libc::{c_int, user_regs_struct};
use seedlog_ptrace::call::Call;
use seedlog_ptrace::procfs::Memory;
use seedlog_ptrace::time::{Nanos, SECOND, SIMULATED_CLOCKS};
use seedlog_ptrace::vdso::{Function, STUB_DATA, STUB_SIZE};

use super::{Registers, STUB_CALL, WALL_CLOCKS, write_set};

/// `brk #0`.
pub const BREAKPOINT: [u8; 4] = 0xd420_0000_u32.to_le_bytes();
pub const BLOCKED_COUNTER: &str = "the counter cntvct_el0 while SIGSEGV is blocked";
/// Arm has no such call.
pub const TRAP_FEATURE_QUERIES: Option<(i64, [u64; 2])> = None;
pub const FUNCTIONS: &[Function] = &[
    Function { name: b"__kernel_clock_gettime\0", replacement: 0 },
    Function { name: b"__kernel_gettimeofday\0", replacement: STUB_GETTIMEOFDAY },
];
pub const OPTIONAL_FUNCTIONS: &[Function] =
    &[Function { name: b"__kernel_getrandom\0", replacement: STUB_GETRANDOM }];

const STUB_GETTIMEOFDAY: u64 = 128;
const STUB_GETRANDOM: u64 = 200;
const NO_CALL: c_int = -1;
const NT_ARM_SYSTEM_CALL: c_int = 0x404;
const CALL_REGISTER: usize = 8;
const INSTRUCTION_SIZE: u64 = 4;
/// The bits of `mrs` that name its destination, and its forms without them.
const DESTINATION: u32 = 0b1_1111;
const MRS_CNTFRQ: u32 = 0xd53b_e000;
const MRS_CNTVCT: u32 = 0xd53b_e040;
const MRS_CNTVCTSS: u32 = 0xd53b_e0c0;

// The offsets in the clock page are those of `clock::Page`. To this process, the code is only data.
std::arch::global_asm!(
    ".pushsection .rodata.seedlog_scheduler_stub, \"a\"",
    ".balign 8",
    ".globl seedlog_scheduler_stub",
    "seedlog_scheduler_stub:",
    "2:  mov x8, #{clock_gettime}",
    "    cmp w0, #31",
    "    b.hi 8f",
    "    mov w4, #{clocks}",
    "    lsr w4, w4, w0",
    "    tbz w4, #0, 8f",
    "    ldr x3, 9f",
    "    ldr x4, [x3, #32]",
    "    subs x4, x4, #1",
    "    str x4, [x3, #32]",
    "    b.mi 8f",
    "    mov w4, #{wall_clocks}",
    "    lsr w4, w4, w0",
    "    tbz w4, #0, 3f",
    "    add x3, x3, #16",
    "3:  ldp x4, x5, [x3]",
    "    add x5, x4, x5",
    "    str x5, [x3]",
    "    mov x6, #{second_low}",
    "    movk x6, #{second_high}, lsl #16",
    "    udiv x4, x5, x6",
    "    msub x5, x4, x6, x5",
    "    stp x4, x5, [x1]",
    "    mov x0, xzr",
    "    ret",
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
    // A query for the parameters fails, and any other call goes to the kernel.
    ".org {getrandom}",
    "    mov x8, #{getrandom_call}",
    "    cmn x4, #1",
    "    b.ne 8f",
    "    mov x0, #-{absent}",
    "    ret",
    ".org {call}",
    "8:  svc #0",
    "    ret",
    ".org {data}",
    "9:  .quad 0",
    ".org {size}",
    ".popsection",
    clocks = const SIMULATED_CLOCKS,
    wall_clocks = const WALL_CLOCKS,
    second_low = const SECOND & 0xffff,
    second_high = const SECOND >> 16,
    clock_gettime = const libc::SYS_clock_gettime,
    getrandom_call = const libc::SYS_getrandom,
    absent = const libc::ENOSYS,
    gettimeofday = const STUB_GETTIMEOFDAY,
    getrandom = const STUB_GETRANDOM,
    call = const STUB_CALL,
    data = const STUB_DATA,
    size = const STUB_SIZE,
);

impl Registers {
    /// Returns the call at whose entry they were read.
    pub fn call(&self) -> Call {
        // The kernel ignores the upper half of the number.
        let number = (self.0.regs[CALL_REGISTER] & u64::from(u32::MAX)).cast_signed();
        Call { number, arguments: std::array::from_fn(|index| self.0.regs[index]) }
    }

    pub const fn result(&self) -> i64 {
        self.0.regs[0].cast_signed()
    }

    pub fn with_call(&self, call: Call) -> Registers {
        let mut values = self.0;
        values.regs[..call.arguments.len()].copy_from_slice(&call.arguments);
        values.regs[CALL_REGISTER] = call.number.cast_unsigned();
        Registers(values)
    }

    /// Returns them as they would be if the instruction at an address had made the call.
    pub const fn with_call_site(&self, address: u64) -> Registers {
        Registers(user_regs_struct { pc: address + INSTRUCTION_SIZE, ..self.0 })
    }

    pub const fn before_call(&self) -> Registers {
        Registers(user_regs_struct { pc: self.0.pc - INSTRUCTION_SIZE, ..self.0 })
    }

    pub const fn instruction_address(&self) -> u64 {
        self.0.pc
    }

    /// A breakpoint stops a thread at its instruction.
    pub const fn before_breakpoint(&self) -> Registers {
        *self
    }

    /// Replaces the call that a thread is about to begin.
    pub fn write_call(&self, thread: i32, call: Call) -> io::Result<()> {
        self.with_call(call).write(thread)?;
        write_set(thread, NT_ARM_SYSTEM_CALL, &c_int::try_from(call.number).unwrap_or(NO_CALL))
    }

    /// Ends a call that has not begun.
    pub fn skip_call(&self, thread: i32, result: i64) -> io::Result<()> {
        self.write_result(thread, result)
    }

    /// Ends the call of a thread, whether it has run or not.
    pub fn write_result(&self, thread: i32, result: i64) -> io::Result<()> {
        let mut values = self.0;
        values.regs[0] = result.cast_unsigned();
        write_set(thread, NT_ARM_SYSTEM_CALL, &NO_CALL)?;
        Registers(values).write(thread)
    }

    pub const fn after_feature_query(&self, _: &Memory) -> Option<Registers> {
        None
    }

    /// Returns them after the current instruction, if that reads the counter or its frequency. The
    /// simulated counter counts nanoseconds.
    pub fn after_counter(&self, memory: &Memory, now: Nanos) -> Option<Registers> {
        let mut values = self.0;
        let mut bytes = [0; 4];
        memory.read(values.pc, &mut bytes)?;
        let instruction = u32::from_le_bytes(bytes);
        let value = match instruction & !DESTINATION {
            MRS_CNTFRQ => SECOND,
            MRS_CNTVCT | MRS_CNTVCTSS => now,
            _ => return None,
        };
        // The destination 31 discards the value.
        let destination = usize::try_from(instruction & DESTINATION).ok()?;
        if let Some(register) = values.regs.get_mut(destination) {
            *register = value.cast_unsigned();
        }
        values.pc += INSTRUCTION_SIZE;
        Some(Registers(values))
    }
}
