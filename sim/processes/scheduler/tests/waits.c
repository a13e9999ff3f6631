/* Uses time in the way that its argument names, and fails unless it behaves as on a real clock.
 * Without an argument, it lists the ways that the simulated clock supports. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/sched.h>
#include <linux/seccomp.h>
#include <mqueue.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/times.h>
#include <sys/timex.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "counter.h"

#ifdef __aarch64__
#define IS_ARM 1
#else
#define IS_ARM 0
#endif

/* An emulated processor needs fewer. */
#ifndef EXCHANGES
#define EXCHANGES 2000
#endif

/* Every case takes an hour. The tolerance is for the real time that passes on a busy machine. */
enum { HOUR = 3600, HALF = 1800, TOLERANCE = 60 };
enum { FORBIDDEN = 77 };
enum { EPOLL_PWAIT2 = 441, FUTEX_WAITV = 449, FUTEX2_WAIT = 455, IO_URING_SETUP = 425 };

static struct timespec hour = {HOUR, 0};
static struct timeval hour_timeval = {HOUR, 0};
static volatile sig_atomic_t signals;
static sem_t semaphore;
static int word;
static int ends[2];
static char **arguments;

static long nanoseconds(clockid_t clock) {
    struct timespec now;
    assert(clock_gettime(clock, &now) == 0);
    return now.tv_sec * 1000000000L + now.tv_nsec;
}

static long seconds(clockid_t clock) { return nanoseconds(clock) / 1000000000L; }
static int is_about(long value, long expected) { return labs(value - expected) < TOLERANCE; }
static int fails_with(long result, int error) { return result == -1 && errno == error; }
static void count_signal(int signal) { signals += signal > 0; }

/* Takes the place of a call that an older kernel lacks. */
static int is_absent(long result) { return fails_with(result, ENOSYS) && sleep(HOUR) == 0; }

static struct timespec *in_an_hour(clockid_t clock) {
    static struct timespec deadline;
    clock_gettime(clock, &deadline);
    deadline.tv_sec += HOUR;
    return &deadline;
}

static void await_child(void) {
    int status;
    assert(wait(&status) > 0 && status == 0);
}

static void write_after(int delay) {
    if (fork() == 0) {
        sleep(delay);
        _exit(write(ends[1], "x", 1) != 1);
    }
}

static int connect_to(int port) {
    struct sockaddr_in address = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {0}};
    int client = socket(AF_INET, SOCK_STREAM, 0);
    assert(connect(client, (struct sockaddr *)&address, sizeof address) == 0);
    return client;
}

static void sleeps(void) {
    struct timespec half = {HALF, 0};
    assert(syscall(SYS_nanosleep, &half, NULL) == 0);
    assert(clock_nanosleep(CLOCK_BOOTTIME, 0, &half, NULL) == 0);
}

static void absolute_sleep(void) {
    assert(clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, in_an_hour(CLOCK_REALTIME), NULL) == 0);
}

static void past_deadline(void) {
    struct timespec *deadline = in_an_hour(CLOCK_REALTIME);
    sleep(HOUR);
    assert(fails_with(sem_timedwait(&semaphore, deadline), ETIMEDOUT));
}

static void polls(void) {
    struct pollfd interest = {ends[0], POLLIN, POLLIN};
    struct timespec half = {HALF, 0};
    assert(poll(&interest, 1, HALF * 1000) == 0 && interest.revents == 0);
    assert(ppoll(&interest, 1, &half, NULL) == 0);
}

static void select_timeout(void) {
    fd_set set = {0};
    FD_SET(ends[0], &set);
#ifdef SYS_select
    assert(syscall(SYS_select, ends[0] + 1, &set, NULL, NULL, &hour_timeval) == 0);
#else
    assert(select(ends[0] + 1, &set, NULL, NULL, &hour_timeval) == 0);
#endif
    assert(!FD_ISSET(ends[0], &set) && hour_timeval.tv_sec == 0);
}

static void select_remaining(void) {
    fd_set set = {0};
    struct timespec timeout = {HOUR + HALF, 0};
    FD_SET(ends[0], &set);
    write_after(HOUR);
    assert(syscall(SYS_pselect6, ends[0] + 1, &set, NULL, NULL, &timeout, NULL) == 1);
    assert(is_about(timeout.tv_sec, HALF));
}

static void epolls(void) {
    struct epoll_event event;
    sigset_t mask;
    sigfillset(&mask);
    assert(epoll_wait(epoll_create1(0), &event, 1, HALF * 1000) == 0);
    assert(epoll_pwait(epoll_create1(0), &event, 1, HALF * 1000, &mask) == 0);
    assert(sigprocmask(SIG_BLOCK, NULL, &mask) == 0 && !sigismember(&mask, SIGALRM));
}

static void epoll_timespec(void) {
    struct epoll_event event;
    long result = syscall(EPOLL_PWAIT2, epoll_create1(0), &event, 1, &hour, NULL, 8);
    assert(result == 0 || is_absent(result));
}

static void futex(void) {
    assert(fails_with(syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, &hour), ETIMEDOUT));
}

static void futex_vector(void) {
    uint64_t waiter[3] = {0, (uintptr_t)&word, 2};
    long result = syscall(FUTEX_WAITV, waiter, 1, 0, in_an_hour(CLOCK_MONOTONIC), CLOCK_MONOTONIC);
    assert(fails_with(result, ETIMEDOUT) || is_absent(result));
}

static void futex2(void) {
    struct timespec *deadline = in_an_hour(CLOCK_REALTIME);
    long result = syscall(FUTEX2_WAIT, &word, 0L, 1L, 2, deadline, CLOCK_REALTIME);
    assert(fails_with(result, ETIMEDOUT) || is_absent(result));
}

static void *lock_for_an_hour(void *unused) {
    long result = syscall(SYS_futex, &word, FUTEX_LOCK_PI, 0, in_an_hour(CLOCK_REALTIME));
    assert(fails_with(result, ETIMEDOUT));
    return unused;
}

static void priority_lock(void) {
    pthread_t thread;
    word = getpid();
    pthread_create(&thread, NULL, lock_for_an_hour, NULL);
    pthread_join(thread, NULL);
}

static void signal_wait(void) {
    sigset_t none = {0};
    assert(fails_with(sigtimedwait(&none, NULL, &hour), EAGAIN));
}

static void system_v_semaphore(void) {
    int id = semget(IPC_PRIVATE, 1, 0600);
    struct sembuf take = {0, -1, 0};
    int has_timed_out = fails_with(semtimedop(id, &take, 1, &hour), EAGAIN);
    assert(semctl(id, 0, IPC_RMID) == 0 && has_timed_out);
}

static void message_queue(void) {
    char text[8192];
    snprintf(text, sizeof text, "/seedlog-clock-%d", getpid());
    mqd_t queue = mq_open(text, O_CREAT | O_RDWR, 0600, NULL);
    if (is_absent(queue)) return;
    mq_unlink(text);
    long result = mq_timedreceive(queue, text, sizeof text, NULL, in_an_hour(CLOCK_REALTIME));
    assert(fails_with(result, ETIMEDOUT));
}

static void interrupted_sleep(void) {
    struct timespec timeout = {HOUR + HALF, 0};
    assert(alarm(HALF) == 0 && is_about(alarm(HOUR), HALF));
    assert(fails_with(nanosleep(&timeout, &timeout), EINTR));
    assert(signals == 1 && is_about(timeout.tv_sec, HALF));
}

static void ignored_signal(void) {
    write_after(HALF);
    assert(poll(NULL, 0, HOUR * 1000) == 0);
}

static void ignored_signal_in_epoll(void) {
    struct epoll_event event;
    write_after(HALF);
    assert(epoll_wait(epoll_create1(0), &event, 1, HOUR * 1000) == 0);
}

static void ignored_signal_without_timeout(void) {
    struct epoll_event event = {EPOLLIN, {0}};
    sigset_t alarms = {0};
    int set = epoll_create1(0);
    epoll_ctl(set, EPOLL_CTL_ADD, ends[0], &event);
    if (fork() == 0) _exit(sleep(600));
    write_after(HALF);
    assert(epoll_wait(set, &event, 1, -1) == 1);
    if (fork() == 0) _exit(sleep(600));
    sigaddset(&alarms, SIGALRM);
    sigprocmask(SIG_BLOCK, &alarms, NULL);
    alarm(HALF);
    assert(syscall(SYS_rt_sigtimedwait, &alarms, NULL, NULL, 8) == SIGALRM);
}

/* Both are pending when the call unblocks them, and the lower number comes first. */
static void ignored_then_handled_signal(void) {
    struct epoll_event event;
    sigset_t none = {0};
    sigset_t all;
    sigfillset(&all);
    signal(SIGWINCH, count_signal);
    sigprocmask(SIG_BLOCK, &all, NULL);
    raise(SIGCHLD);
    raise(SIGWINCH);
    assert(fails_with(epoll_pwait(epoll_create1(0), &event, 1, -1, &none), EINTR) && signals == 1);
    sleep(HOUR);
}

static void raise_ignored_signal(int signal) { signals += signal > 0 && raise(SIGCHLD) == 0; }

/* The second signal arrives when the handler of the first returns. */
static void handled_then_ignored_signal(void) {
    struct epoll_event event;
    struct sigaction action = {.sa_handler = raise_ignored_signal};
    sigaddset(&action.sa_mask, SIGCHLD);
    sigaction(SIGALRM, &action, NULL);
    alarm(HOUR);
    assert(fails_with(epoll_wait(epoll_create1(0), &event, 1, -1), EINTR) && signals == 1);
}

static void interval_timer(void) {
    struct itimerval timer = {{HALF, 0}, {HALF, 0}};
    assert(setitimer(ITIMER_REAL, &timer, NULL) == 0);
    while (signals < 2) pause();
    assert(getitimer(ITIMER_REAL, &timer) == 0 && is_about(timer.it_value.tv_sec, HALF));
}

static void post(union sigval value) { sem_post(value.sival_ptr); }

static void posix_timers(void) {
    struct sigevent event = {.sigev_notify = SIGEV_THREAD, .sigev_value.sival_ptr = &semaphore};
    struct itimerspec absolute = {.it_value = *in_an_hour(CLOCK_REALTIME)};
    struct itimerspec relative = {.it_value = {HALF, 0}};
    timer_t with_thread;
    timer_t with_signal;
    event.sigev_notify_function = post;
    assert(timer_create(CLOCK_REALTIME, &event, &with_thread) == 0);
    assert(timer_create(CLOCK_MONOTONIC, NULL, &with_signal) == 0);
    assert(timer_settime(with_thread, TIMER_ABSTIME, &absolute, NULL) == 0);
    assert(timer_settime(with_signal, 0, &relative, NULL) == 0);
    pause();
    assert(timer_gettime(with_thread, &relative) == 0 && is_about(relative.it_value.tv_sec, HALF));
    assert(sem_wait(&semaphore) == 0);
}

static void absolute_timerfd(void) {
    struct itimerspec setting = {.it_value = *in_an_hour(CLOCK_MONOTONIC)};
    int timer = timerfd_create(CLOCK_MONOTONIC, 0);
    uint64_t count;
    sleep(HALF);
    assert(timerfd_settime(timer, TFD_TIMER_ABSTIME, &setting, NULL) == 0);
    int copy = dup(timer);
    close(timer);
    assert(read(copy, &count, sizeof count) > 0 && count == 1);
}

static void periodic_timerfd(void) {
    struct itimerspec setting = {{1000, 0}, {1000, 0}};
    int timer = timerfd_create(CLOCK_REALTIME, 0);
    uint64_t count;
    assert(timerfd_settime(timer, 0, &setting, NULL) == 0);
    sleep(HOUR);
    assert(read(timer, &count, sizeof count) > 0 && count == 3);
}

static void socket_timeout(void) {
    struct timeval timeout = {HOUR - 600, 0};
    char byte;
    assert(setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0);
    write_after(600);
    /* On Arm, the SIGCHLD of the writer can end the second read. */
    while (read(ends[0], &byte, 1) == 1 || (IS_ARM && errno == EINTR)) continue;
    assert(errno == EAGAIN);
}

static void send_timeout(void) {
    assert(setsockopt(ends[0], SOL_SOCKET, SO_SNDTIMEO, &hour_timeval, sizeof hour_timeval) == 0);
    while (write(ends[0], "x", 1) == 1) continue;
    assert(errno == EAGAIN);
}

/* With Nagle's algorithm, the second write would stay in the kernel while the time is skipped. */
static void split_requests(void) {
    struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {0}};
    socklen_t length = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    char bytes[2];
    assert(bind(listener, (struct sockaddr *)&address, length) == 0 && listen(listener, 1) == 0);
    getsockname(listener, (struct sockaddr *)&address, &length);
    if (fork() == 0) {
        int server = accept(listener, NULL, NULL);
        while (recv(server, bytes, 2, MSG_WAITALL) == 2) send(server, "c", 1, 0);
        _exit(0);
    }
    struct pollfd client = {connect_to(ntohs(address.sin_port)), POLLIN, 0};
    assert(setsockopt(client.fd, IPPROTO_TCP, TCP_NODELAY, &word, sizeof word) == 0);
    for (int request = 0; request < 40; request++) {
        assert(write(client.fd, "a", 1) == 1 && write(client.fd, "b", 1) == 1);
        assert(poll(&client, 1, HOUR * 1000) == 1 && read(client.fd, bytes, 1) == 1);
    }
    sleep(HOUR);
}

/* One of the two processes is always about to run, so no timeout may expire. */
static void busy_exchange(void) {
    struct pollfd reader = {ends[0], POLLIN, 0};
    char byte;
    if (fork() == 0) {
        while (read(ends[1], &byte, 1) == 1) send(ends[1], &byte, 1, 0);
        _exit(0);
    }
    for (int round = 0; round < EXCHANGES; round++) {
        assert(write(ends[0], "x", 1) == 1 && poll(&reader, 1, HOUR * 1000) == 1);
        assert(read(ends[0], &byte, 1) == 1);
    }
    sleep(HOUR);
}

/* The deadline of a wait that has ended must not interrupt the next call. */
static void ended_wait(void) {
    struct pollfd writer = {ends[0], POLLOUT, 0};
    struct epoll_event event = {EPOLLIN, {0}};
    int set = epoll_create1(0);
    epoll_ctl(set, EPOLL_CTL_ADD, ends[0], &event);
    write_after(HOUR);
    assert(poll(&writer, 1, HALF * 1000) == 1 && epoll_wait(set, &event, 1, -1) == 1);
}

static void stopped_child(void) {
    int child = fork();
    if (child == 0) _exit(sleep(HALF));
    sleep(600);
    kill(child, SIGSTOP);
    sleep(HOUR - 600);
    assert(waitpid(child, NULL, WNOHANG) == 0);
    kill(child, SIGCONT);
    await_child();
}

/* What has arrived during a pause comes before the timeout that has expired in it. */
static void data_during_pause(void) {
    int child = fork();
    if (child == 0) _exit(poll(&(struct pollfd){ends[0], POLLIN, 0}, 1, HALF * 1000) != 1);
    sleep(600);
    kill(child, SIGSTOP);
    sleep(HOUR - 600);
    assert(write(ends[1], "x", 1) == 1);
    kill(child, SIGCONT);
    await_child();
}

static void *run_shell(void *command) {
    execl("/bin/sh", "sh", "-c", command, NULL);
    abort();
}

static void exec_in_thread(void) {
    char command[80];
    pthread_t thread;
    sleep(HALF);
    snprintf(command, sizeof command, "test $(date +%%s) -ge %ld && sleep %d", time(NULL), HALF);
    if (fork() == 0) {
        pthread_create(&thread, NULL, run_shell, command);
        sleep(2 * HOUR);
    }
    await_child();
}

static void clocks(void) {
    clockid_t ids[] = {CLOCK_REALTIME, CLOCK_MONOTONIC_RAW, CLOCK_REALTIME_COARSE,
                       CLOCK_MONOTONIC_COARSE, CLOCK_BOOTTIME, CLOCK_TAI};
    long before[6];
    struct timespec direct;
    struct timeval wall;
    struct sysinfo system;
    struct tms usage;
    long ticks = times(&usage);
    uint64_t cycles = read_counter();
    for (int i = 0; i < 6; i++) before[i] = seconds(ids[i]);
    sleep(HOUR);
    for (int i = 0; i < 6; i++) {
        assert(is_about(seconds(ids[i]), before[i] + HOUR));
        assert(syscall(SYS_clock_gettime, ids[i], &direct) == 0);
        assert(is_about(direct.tv_sec, before[i] + HOUR));
    }
    long now = before[0] + HOUR;
    assert(is_about(time(NULL), now));
#ifdef SYS_time
    assert(is_about(syscall(SYS_time, NULL), now));
#endif
    assert(gettimeofday(&wall, NULL) == 0 && is_about(wall.tv_sec, now) && wall.tv_usec < 1000000);
    assert(syscall(SYS_gettimeofday, &wall, NULL) == 0 && is_about(wall.tv_sec, now));
    assert(sysinfo(&system) == 0 && is_about(system.uptime, seconds(CLOCK_BOOTTIME)));
    assert(is_about((times(&usage) - ticks) / sysconf(_SC_CLK_TCK), HOUR));
    assert(has_counted(cycles, HOUR));
    assert(is_about(seconds(CLOCK_PROCESS_CPUTIME_ID), 0));
    assert(fails_with(syscall(IO_URING_SETUP, 1, NULL), ENOSYS) || errno == EPERM);
}

static void clocks_after_exec(void) {
    if (fork() == 0) _exit(execl(arguments[0], arguments[0], "clocks", NULL));
    await_child();
}

static void file_times(void) {
    int file = fileno(tmpfile());
    struct stat old;
    struct statx new;
    struct timespec given[2];
    sleep(HALF);
    assert(write(file, "x", 1) == 1);
    sleep(HALF);
    assert(fstat(file, &old) == 0 && is_about(time(NULL) - old.st_mtime, HALF));
    assert(statx(file, "", AT_EMPTY_PATH, STATX_MTIME, &new) == 0);
    assert(new.stx_mtime.tv_sec == old.st_mtime);
    clock_gettime(CLOCK_REALTIME, &given[0]);
    given[1] = (struct timespec){given[0].tv_sec - HOUR, given[0].tv_nsec};
    assert(futimens(file, given) == 0 && fstat(file, &old) == 0);
    assert(old.st_atime == given[0].tv_sec && old.st_mtime == given[1].tv_sec);
}

/* Waits for a byte from the port in its second argument. */
static void client(void) {
    struct pollfd server = {connect_to(atoi(arguments[2])), POLLIN, 0};
    assert(poll(&server, 1, HOUR * 1000) == 1);
    close(server.fd);
    sleep(HOUR);
}

static void uptime(void) { exit(open("/proc/uptime", O_RDONLY) < 0); }
static void ntp_time(void) { exit(adjtimex(&(struct timex){0}) < 0); }

static void blocked_counter(void) {
    sigset_t all;
    sigfillset(&all);
    signal(SIGSEGV, count_signal);
    sigprocmask(SIG_BLOCK, &all, NULL);
    exit(read_counter() == 0);
}

static void forbidden_prctl(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_prctl, 0, 1),
        BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
    };
    assert(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){4, filter}) == 0);
    execl("/bin/sh", "sh", "-c", ":", NULL);
}

/* Is like `fork`, with a new user namespace. The exit code tells the test if that is forbidden. */
static int fork_into(uint64_t flags) {
    struct clone_args options = {.flags = flags | CLONE_NEWUSER, .exit_signal = SIGCHLD};
    /* This flag shares its bit with the signal of `clone`. */
    long child = flags & CLONE_NEWTIME ? syscall(SYS_clone3, &options, sizeof options)
                                       : syscall(SYS_clone, options.flags | SIGCHLD, 0L, 0L, 0L, 0L);
    if (child < 0) exit(FORBIDDEN);
    return child;
}

static void sleep_in(uint64_t flags) {
    if (fork_into(flags) == 0) _exit(sleep(HOUR));
    sleep(HOUR);
}

static void time_namespace(void) { sleep_in(CLONE_NEWTIME); }
static void network_namespace(void) { sleep_in(CLONE_NEWNET); }
static void network_of_sibling(void) { sleep_in(CLONE_NEWNET | CLONE_PARENT); }

static void *await_own_timer(void *unused) {
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGUSR1};
    sigset_t expected = {0};
    timer_t timer;
    event._sigev_un._tid = gettid();
    sigaddset(&expected, SIGUSR1);
    pthread_sigmask(SIG_BLOCK, &expected, NULL);
    assert(timer_create(CLOCK_MONOTONIC, &event, &timer) == 0);
    assert(timer_settime(timer, 0, &(struct itimerspec){.it_value = hour}, NULL) == 0);
    assert(sigtimedwait(&expected, NULL, &(struct timespec){2 * HOUR, 0}) == SIGUSR1);
    return unused;
}

/* These run as PID 1 of a new namespace. */
static void thread_timer(void) {
    pthread_t thread;
    assert(getpid() == 1 && pthread_create(&thread, NULL, await_own_timer, NULL) == 0);
    pthread_join(thread, NULL);
}

static void *fault(void *address) { return *(void *volatile *)address; }
static void null_pointer(void) { fault(NULL); }

static void fault_in_thread(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, fault, NULL);
    sleep(2 * HOUR);
}

static void sleep_and_exit(int signal) { _exit(sleep(HOUR) + (signal != SIGSEGV)); }

static void handled_fault(void) {
    signal(SIGSEGV, sleep_and_exit);
    fault(NULL);
}

/* The kernel discards these signals. */
static void signals_to_init(void) {
    struct epoll_event event;
    assert(raise(SIGSEGV) == 0);
    if (fork() == 0) _exit(sleep(HALF) || kill(1, SIGTERM) || kill(1, SIGBUS));
    assert(epoll_wait(epoll_create1(0), &event, 1, HOUR * 1000) == 0);
    await_child();
}

#define CASE(name) {#name, name}
static const struct {
    const char *name;
    void (*run)(void);
} cases[] = {
    CASE(sleeps), CASE(absolute_sleep), CASE(past_deadline), CASE(polls), CASE(select_timeout),
    CASE(select_remaining), CASE(epolls), CASE(epoll_timespec), CASE(futex), CASE(futex_vector),
    CASE(futex2), CASE(priority_lock), CASE(signal_wait), CASE(system_v_semaphore),
    CASE(message_queue), CASE(interrupted_sleep), CASE(ignored_signal),
    CASE(ignored_signal_in_epoll), CASE(interval_timer), CASE(posix_timers),
    CASE(absolute_timerfd), CASE(periodic_timerfd), CASE(socket_timeout), CASE(send_timeout),
    CASE(split_requests), CASE(busy_exchange), CASE(ended_wait), CASE(stopped_child),
    CASE(data_during_pause), CASE(exec_in_thread), CASE(clocks), CASE(file_times),
    CASE(ignored_signal_without_timeout), CASE(ignored_then_handled_signal),
    CASE(handled_then_ignored_signal), CASE(clocks_after_exec),
    /* These are not listed. */
    CASE(client), CASE(uptime), CASE(ntp_time), CASE(blocked_counter), CASE(forbidden_prctl),
    CASE(time_namespace), CASE(network_namespace), CASE(network_of_sibling), CASE(thread_timer),
    CASE(null_pointer), CASE(fault_in_thread), CASE(abort), CASE(handled_fault),
    CASE(signals_to_init),
};

int main(int count, char **values) {
    if (count < 2) {
        for (int i = 0; cases[i].run != client; i++) puts(cases[i].name);
        return 0;
    }
    arguments = values;
    setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = count_signal}, NULL);
    sem_init(&semaphore, 0, 0);
    socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    long started = nanoseconds(CLOCK_MONOTONIC);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        if (strcmp(cases[i].name, values[1]) == 0) cases[i].run();
    }
    long elapsed = (nanoseconds(CLOCK_MONOTONIC) - started) / 1000000000L;
    assert(elapsed >= HOUR && is_about(elapsed, HOUR));
    return 0;
}
