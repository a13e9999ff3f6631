/* Reads the processor's counter. */
#ifdef __x86_64__
static unsigned long read_counter(void) { return __builtin_ia32_rdtsc(); }

/* The frequency is unknown, but above 500 MHz. */
static int has_counted(unsigned long before, long seconds) {
    unsigned cpu;
    return (__builtin_ia32_rdtscp(&cpu) - before) / seconds > 500000000;
}
#else
static unsigned long read_counter(void) {
    unsigned long ticks;
    __asm__ volatile("mrs xzr, cntvct_el0; mrs %0, cntvct_el0" : "=r"(ticks));
    return ticks;
}

static int has_counted(unsigned long before, long seconds) {
    unsigned long frequency;
    __asm__ volatile("mrs %0, cntfrq_el0" : "=r"(frequency));
    long counted = (read_counter() - before) / frequency;
    return counted >= seconds && counted < seconds + 60;
}
#endif
