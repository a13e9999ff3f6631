//! x86-64. Its counter is the time-stamp counter, which RDTSC reads.

use std::arch::x86_64::__cpuid_count;
use std::io;
use std::mem::offset_of;

use libc::user_regs_struct;
use seedlog_ptrace::call::Call;
use seedlog_ptrace::procfs::Memory;
use seedlog_ptrace::sys::check;
use seedlog_ptrace::time::{Nanos, SIMULATED_CLOCKS};
use seedlog_ptrace::vdso::{Function, STUB_DATA, STUB_SIZE};

use super::{Registers, STUB_CALL, WALL_CLOCKS};

/// `int3`.
pub const BREAKPOINT: [u8; 1] = [0xcc];
pub const BLOCKED_COUNTER: &str = "the RDTSC or CPUID instruction while SIGSEGV is blocked";
pub const FUNCTIONS: &[Function] = &[
    Function { name: b"__vdso_clock_gettime\0", replacement: 0 },
    Function { name: b"__vdso_gettimeofday\0", replacement: STUB_GETTIMEOFDAY },
    Function { name: b"__vdso_time\0", replacement: STUB_TIME },
];
pub const OPTIONAL_FUNCTIONS: &[Function] = &[
    Function { name: b"__vdso_getcpu\0", replacement: STUB_GETCPU },
    Function { name: b"__vdso_getrandom\0", replacement: STUB_GETRANDOM },
];

const STUB_GETTIMEOFDAY: u64 = 88;
const STUB_TIME: u64 = 148;
const STUB_GETCPU: u64 = 188;
const STUB_GETRANDOM: u64 = 212;
const CALL_SIZE: u64 = 2;
const RDTSC: &[u8] = &[0x0f, 0x31];
const RDTSCP: &[u8] = &[0x0f, 0x01, 0xf9];
const CPUID: &[u8] = &[0x0f, 0xa2];
const ARCH_SET_CPUID: u64 = 0x1012;
/// The call that makes CPUID fault, until the next program. Older processors do not support it.
pub const TRAP_FEATURE_QUERIES: Option<(i64, [u64; 2])> =
    Some((libc::SYS_arch_prctl, [ARCH_SET_CPUID, 0]));
/// In ECX of leaf 1 of CPUID, and in EBX of leaf 7.
const HAS_RDRAND: u32 = 1 << 30;
const HAS_RDSEED: u32 = 1 << 18;
const CYCLES_PER_NANOSECOND: u64 = 2;

// The offsets in the clock page are those of `clock::Page`. To this process, the code is only data.
std::arch::global_asm!(
    ".pushsection .rodata.seedlog_scheduler_stub, \"a\"",
    ".globl seedlog_scheduler_stub",
    "seedlog_scheduler_stub:",
    "2:  cmp edi, 31",
    "    ja 4f",
    "    mov ecx, {clocks}",
    "    bt ecx, edi",
    "    jnc 4f",
    "    mov r8, [rip + 9f]",
    "    dec qword ptr [r8 + 32]",
    "    js 4f",
    "    mov ecx, {wall_clocks}",
    "    bt ecx, edi",
    "    jnc 3f",
    "    add r8, 16",
    "3:  mov rax, [r8]",
    "    add rax, [r8 + 8]",
    "    mov [r8], rax",
    "    xor edx, edx",
    "    mov ecx, 1000000000",
    "    div rcx",
    "    mov [rsi], rax",
    "    mov [rsi + 8], rdx",
    "    xor eax, eax",
    "    ret",
    "4:  mov eax, {clock_gettime}",
    "    syscall",
    "    ret",
    ".org {gettimeofday}",
    "    test rsi, rsi",
    "    jz 3f",
    "    mov qword ptr [rsi], 0",
    "3:  test rdi, rdi",
    "    jz 4f",
    "    mov rsi, rdi",
    "    xor edi, edi",
    "    call 2b",
    "    mov rax, [rsi + 8]",
    "    xor edx, edx",
    "    mov ecx, 1000",
    "    div rcx",
    "    mov [rsi + 8], rax",
    "4:  xor eax, eax",
    "    ret",
    ".org {time}",
    "    mov r9, rdi",
    "    sub rsp, 24",
    "    mov rsi, rsp",
    "    xor edi, edi",
    "    call 2b",
    "    mov rax, [rsp]",
    "    add rsp, 24",
    "    test r9, r9",
    "    jz 3f",
    "    mov [r9], rax",
    "3:  ret",
    ".org {getcpu}",
    "    xor eax, eax",
    "    test rdi, rdi",
    "    jz 3f",
    "    mov [rdi], eax",
    "3:  test rsi, rsi",
    "    jz 4f",
    "    mov [rsi], eax",
    "4:  ret",
    // A query for the parameters fails, and any other call goes to the kernel.
    ".org {getrandom}",
    "    mov eax, {getrandom_call}",
    "    cmp r8, -1",
    "    jne 8f",
    "    mov rax, -{absent}",
    "    ret",
    ".org {call}",
    "8:  syscall",
    "    ret",
    ".org {data}",
    "9:  .quad 0",
    ".org {size}",
    ".popsection",
    clocks = const SIMULATED_CLOCKS,
    wall_clocks = const WALL_CLOCKS,
    clock_gettime = const libc::SYS_clock_gettime,
    getrandom_call = const libc::SYS_getrandom,
    absent = const libc::ENOSYS,
    gettimeofday = const STUB_GETTIMEOFDAY,
    time = const STUB_TIME,
    getcpu = const STUB_GETCPU,
    getrandom = const STUB_GETRANDOM,
    call = const STUB_CALL,
    data = const STUB_DATA,
    size = const STUB_SIZE,
);

impl Registers {
    /// Returns the call at whose entry they were read.
    pub const fn call(&self) -> Call {
        let user_regs_struct { orig_rax, rdi, rsi, rdx, r10, r8, r9, .. } = self.0;
        Call { number: orig_rax.cast_signed(), arguments: [rdi, rsi, rdx, r10, r8, r9] }
    }

    pub const fn result(&self) -> i64 {
        self.0.rax.cast_signed()
    }

    pub const fn with_call(&self, call: Call) -> Registers {
        let orig_rax = call.number.cast_unsigned();
        let [rdi, rsi, rdx, r10, r8, r9] = call.arguments;
        Registers(user_regs_struct { orig_rax, rdi, rsi, rdx, r10, r8, r9, ..self.0 })
    }

    /// Returns them as they would be if the instruction at an address had made the call.
    pub const fn with_call_site(&self, address: u64) -> Registers {
        Registers(user_regs_struct { rip: address + CALL_SIZE, ..self.0 })
    }

    pub const fn before_call(&self) -> Registers {
        Registers(user_regs_struct { rip: self.0.rip - CALL_SIZE, rax: self.0.orig_rax, ..self.0 })
    }

    pub const fn instruction_address(&self) -> u64 {
        self.0.rip
    }

    /// A breakpoint stops a thread after its instruction.
    pub const fn before_breakpoint(&self) -> Registers {
        Registers(user_regs_struct { rip: self.0.rip - 1, ..self.0 })
    }

    /// Replaces the call that a thread is about to begin.
    pub fn write_call(&self, thread: i32, call: Call) -> io::Result<()> {
        self.with_call(call).write(thread)
    }

    /// Ends a call that has not begun. The kernel writes two registers much faster than all.
    pub fn skip_call(&self, thread: i32, result: i64) -> io::Result<()> {
        let changes = [
            (offset_of!(user_regs_struct, orig_rax), -1),
            (offset_of!(user_regs_struct, rax), result),
        ];
        changes.into_iter().try_for_each(|(offset, value)| {
            // SAFETY: The arguments are numbers.
            check(unsafe { libc::ptrace(libc::PTRACE_POKEUSER, thread, offset, value) }).map(drop)
        })
    }

    /// Ends the call of a thread, whether it has run or not.
    pub fn write_result(&self, thread: i32, result: i64) -> io::Result<()> {
        let rax = result.cast_unsigned();
        Registers(user_regs_struct { orig_rax: u64::MAX, rax, ..self.0 }).write(thread)
    }

    /// Returns them after the current instruction, if that reads the counter.
    pub fn after_counter(&self, memory: &Memory, now: Nanos) -> Option<Registers> {
        let mut values = self.0;
        let mut code = [0; 3];
        memory.read(values.rip, &mut code)?;
        let instruction = [RDTSC, RDTSCP].into_iter().find(|known| code.starts_with(known))?;
        let cycles = now.cast_unsigned() * CYCLES_PER_NANOSECOND;
        values.rax = cycles & u64::from(u32::MAX);
        values.rdx = cycles >> 32;
        if instruction == RDTSCP {
            // The number of the CPU.
            values.rcx = 0;
        }
        values.rip += u64::try_from(instruction.len()).ok()?;
        Some(Registers(values))
    }

    /// Returns them after the current instruction, if that is CPUID. The result hides the
    /// processor's random numbers, so that a library asks the kernel for them.
    pub fn after_feature_query(&self, memory: &Memory) -> Option<Registers> {
        let mut code = [0; 2];
        memory.read(self.0.rip, &mut code).filter(|()| code == CPUID)?;
        let [leaf, subleaf] = [self.0.rax, self.0.rcx].map(|it| it & u64::from(u32::MAX));
        let mut features = __cpuid_count(leaf.try_into().ok()?, subleaf.try_into().ok()?);
        match (leaf, subleaf) {
            (1, _) => features.ecx &= !HAS_RDRAND,
            (7, 0) => features.ebx &= !HAS_RDSEED,
            _ => {}
        }
        let [rax, rbx, rcx, rdx] =
            [features.eax, features.ebx, features.ecx, features.edx].map(u64::from);
        let rip = self.0.rip + u64::try_from(CPUID.len()).ok()?;
        Some(Registers(user_regs_struct { rax, rbx, rcx, rdx, rip, ..self.0 }))
    }
}
