/* Does what its argument names, and prints what depends on the schedule. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <assert.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/file.h>
#include <sys/msg.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { ROUNDS = 20, BULK = 5 << 20 };

static volatile int total;
static atomic_int flag;

static unsigned random_number(void) {
    unsigned number;
    assert(getrandom(&number, sizeof number, 0) == sizeof number);
    return number;
}

static void *add(void *name) {
    for (int round = 0; round < ROUNDS; round++) {
        usleep(random_number() % 20000);
        int read = total;
        assert(write(1, name, 1) == 1);
        total = read + 1;
    }
    return NULL;
}

static void race(void) {
    pthread_t other;
    struct timespec now;
    cpu_set_t cpus;
    assert(sched_getaffinity(0, sizeof cpus, &cpus) == 0 && CPU_COUNT(&cpus) > 1);
    pthread_create(&other, NULL, add, "a");
    add("b");
    pthread_join(other, NULL);
    clock_gettime(CLOCK_REALTIME, &now);
    printf(" %s at %ld.%09ld, %lx\n", total == 2 * ROUNDS ? "correct" : "lost", now.tv_sec,
           now.tv_nsec, *(long *)getauxval(AT_RANDOM));
}

/* One blocking write is larger than every buffer. */
static void transfer(int reader, int writer) {
    static char bytes[BULK];
    long count = 0;
    if (fork() == 0) _exit(write(writer, bytes, BULK) != BULK);
    close(writer);
    while (poll(&(struct pollfd){reader, POLLIN, 0}, 1, 1000) == 1) {
        long part = read(reader, bytes, 100000);
        if (part <= 0) break;
        count += part;
    }
    assert(count == BULK);
}

static void bulk(void) {
    struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {0}};
    socklen_t length = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    int client = socket(AF_INET, SOCK_STREAM, 0);
    int ends[2];
    assert(bind(listener, (struct sockaddr *)&address, length) == 0 && listen(listener, 1) == 0);
    getsockname(listener, (struct sockaddr *)&address, &length);
    assert(connect(client, (struct sockaddr *)&address, length) == 0 && pipe(ends) == 0);
    transfer(accept(listener, NULL, NULL), client);
    transfer(ends[0], ends[1]);
}

static void signal_file(void) {
    struct signalfd_siginfo info;
    sigset_t mask = {0};
    sigaddset(&mask, SIGUSR1);
    sigprocmask(SIG_BLOCK, &mask, NULL);
    struct pollfd file = {signalfd(-1, &mask, 0), POLLIN, 0};
    if (fork() == 0) _exit(sleep(60) || kill(getppid(), SIGUSR1));
    assert(poll(&file, 1, -1) == 1 && read(file.fd, &info, sizeof info) == sizeof info);
    assert(info.ssi_signo == SIGUSR1 && poll(&file, 1, 1000) == 0);
}

static void file_lock(void) {
    char path[] = "/tmp/seedlog-lock-XXXXXX";
    int first = mkstemp(path);
    int second = open(path, O_RDWR);
    long started = time(NULL);
    assert(unlink(path) == 0 && flock(first, LOCK_EX) == 0);
    if (fork() == 0) _exit(sleep(60) || flock(first, LOCK_UN));
    assert(flock(second, LOCK_EX) == 0 && time(NULL) - started >= 60);
}

static void *set_flag(void *unused) {
    usleep(1000);
    flag = 1;
    return unused;
}

static void start_flag_thread(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, set_flag, NULL);
}

static void first_thread_exits(void) {
    start_flag_thread();
    pthread_exit(NULL);
}

static void clock_loop(void) {
    start_flag_thread();
    while (!flag) time(NULL);
}

static void spin(void) {
    start_flag_thread();
    while (!flag) continue;
}

/* System V message queues are not simulated. */
static void unknown_call(void) {
    long message = 1;
    int queue = msgget(IPC_PRIVATE, 0600);
    if (fork() == 0) _exit(usleep(1000) || msgsnd(queue, &message, 0, 0));
    assert(msgrcv(queue, &message, 0, 0, 0) == 0 && msgctl(queue, IPC_RMID, NULL) == 0);
}

static long age_in_millis(const char *path) {
    struct stat file;
    struct timespec now;
    assert(stat(path, &file) == 0 && clock_gettime(CLOCK_REALTIME, &now) == 0);
    return (now.tv_sec - file.st_mtim.tv_sec) * 1000 + (now.tv_nsec - file.st_mtim.tv_nsec) / 1000000;
}

static void directory_times(void) {
    char directory[] = "/tmp/times-XXXXXX";
    assert(mkdtemp(directory) && chdir(directory) == 0);
    for (int round = 0; round < 2; round++) {
        assert(mkdir("lock", 0700) == 0 && close(open("lock/owner", O_CREAT, 0600)) == 0);
        assert(age_in_millis(".") < 100);
        sleep(2);
        assert(age_in_millis("lock") >= 2000 && age_in_millis("lock/owner") >= 2000);
        assert(unlinkat(AT_FDCWD, "lock/owner", 0) == 0 && age_in_millis("lock") < 100);
        assert(rmdir("lock") == 0);
    }
    assert(rmdir(directory) == 0);
}

/* The holder releases the lock only to take it again. */
static void contended_lock(void) {
    char path[] = "/tmp/lock-XXXXXX";
    int own = mkstemp(path);
    int other = open(path, O_RDONLY);
    assert(unlink(path) == 0 && flock(other, LOCK_EX) == 0);
    pid_t holder = fork();
    while (holder == 0) assert(!usleep(300000) && !flock(other, LOCK_UN) && !flock(other, LOCK_EX));
    alarm(1);
    assert(flock(own, LOCK_EX) == 0 && kill(holder, SIGKILL) == 0);
}

static void unused_pipe(void) {
    char directory[] = "/tmp/pipe-XXXXXX";
    assert(mkdtemp(directory) && chdir(directory) == 0 && mkfifo("pipe", 0600) == 0);
    if (fork() == 0) _exit(sleep(3600) || open("pipe", O_WRONLY) < 0);
    assert(open("pipe", O_RDONLY) >= 0 && unlink("pipe") == 0 && rmdir(directory) == 0);
}

/* Returns a socket on which one byte arrives every hour. */
static int slow_socket(int bytes) {
    int ends[2];
    assert(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
    if (fork() == 0) {
        while (bytes--) assert(sleep(3600) == 0 && write(ends[1], "x", 1) == 1);
        _exit(0);
    }
    return ends[0];
}

static void waiting_reads(void) {
    char bytes[2];
    int ends[2];
    struct iovec buffer = {bytes, sizeof bytes};
    struct msghdr message = {.msg_iov = &buffer, .msg_iovlen = 1};
    assert(pipe(ends) == 0 && splice(slow_socket(1), NULL, ends[1], NULL, 1, 0) == 1);
    assert(preadv2(slow_socket(1), &buffer, 1, -1, 0) == 1);
    assert(recvmsg(slow_socket(2), &message, MSG_WAITALL) == 2);
}

static void undumpable(void) {
    int ends[2];
    assert(prctl(PR_SET_DUMPABLE, 0) == 0 && pipe(ends) == 0 && write(ends[1], "x", 1) == 1);
}

static void file_times(void) {
    char path[] = "/tmp/times-XXXXXX";
    int file = mkstemp(path);
    struct iovec buffer = {"x", 1};
    assert(sleep(2) == 0 && ftruncate(file, 1) == 0 && age_in_millis(path) < 100);
    assert(sleep(2) == 0 && pwritev(file, &buffer, 1, 0) == 1 && age_in_millis(path) < 100);
    assert(sleep(2) == 0 && truncate(path, 2) == 0 && age_in_millis(path) < 100);
    assert(unlink(path) == 0);
}

static void positioned_entropy(void) {
    unsigned long number;
    assert(pread(open("/dev/urandom", O_RDONLY), &number, sizeof number, 8) == sizeof number);
    printf("%lu\n", number);
}

/* As in libstdc++, the processor's random numbers are preferred to those of the kernel. */
static void random_device(void) {
    unsigned long number;
#ifdef __x86_64__
    unsigned eax, ebx, ecx, edx;
    __asm__ volatile("cpuid" : "=a"(eax), "=b"(ebx), "=c"(ecx), "=d"(edx) : "a"(1));
    if (ecx & 1 << 30) {
        __asm__ volatile("rdrand %0" : "=r"(number));
    } else
#endif
        assert(getentropy(&number, sizeof number) == 0);
    printf("%lu\n", number);
}

#define CASE(name) if (strcmp(values[1], #name) == 0) return name(), 0

int main(int count, char **values) {
    assert(count == 2);
    CASE(race);
    CASE(random_device);
    CASE(bulk);
    CASE(signal_file);
    CASE(file_lock);
    CASE(first_thread_exits);
    CASE(clock_loop);
    CASE(spin);
    CASE(directory_times);
    CASE(contended_lock);
    CASE(unused_pipe);
    CASE(unknown_call);
    CASE(waiting_reads);
    CASE(undumpable);
    CASE(file_times);
    CASE(positioned_entropy);
    return 2;
}
