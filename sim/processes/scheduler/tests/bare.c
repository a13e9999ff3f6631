/* Sleeps for an hour without a C library, and fails unless the processor's counter shows that. */
#include <asm/unistd.h>

#include "counter.h"

static void call(long number, const void *argument) {
#ifdef __x86_64__
    __asm__ volatile("syscall" : "+a"(number) : "D"(argument), "S"(0L) : "rcx", "r11", "memory");
#else
    register const void *first __asm__("x0") = argument;
    register long second __asm__("x1") = 0;
    register long selector __asm__("x8") = number;
    __asm__ volatile("svc #0" : "+r"(first) : "r"(second), "r"(selector) : "memory");
#endif
}

void _start(void) {
    static const long hour[2] = {3600, 0};
    unsigned long before = read_counter();
    call(__NR_nanosleep, hour);
    call(__NR_exit, (void *)(long)!has_counted(before, hour[0]));
}
