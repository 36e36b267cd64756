/* A preloaded library that adds an offset to the wall clock of a process.
 *
 * The offset is a signed number of nanoseconds in the file that TEST_CLOCK_OFFSET names. The file
 * is mapped, so a change takes effect at once. The allocator reads the clock while it starts, so
 * reading the clock must not allocate or take a lock.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000LL
/* A deadline below this is one of the monotonic clock, which counts from the machine's start. */
#define WALL_SECONDS_MIN 500000000LL

static const int64_t *offset_ns;
static int (*next_gettime)(clockid_t, struct timespec *);
static int (*next_timedwait)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);

__attribute__((constructor)) static void start(void) {
    next_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    next_timedwait = dlvsym(RTLD_NEXT, "pthread_cond_timedwait", "GLIBC_2.3.2");
    if (!next_timedwait) next_timedwait = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
    const char *path = getenv("TEST_CLOCK_OFFSET");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    void *mapped = mmap(NULL, sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) {
        static const char message[] = "cannot map the file that TEST_CLOCK_OFFSET names\n";
        _exit(write(STDERR_FILENO, message, sizeof message - 1) < 0 ? 126 : 125);
    }
    close(file);
    offset_ns = mapped;
}

static void shift(struct timespec *at, int sign) {
    int64_t by_ns = offset_ns ? sign * __atomic_load_n(offset_ns, __ATOMIC_RELAXED) : 0;
    int64_t ns = at->tv_nsec + by_ns % SECOND_NS + SECOND_NS;
    at->tv_sec += by_ns / SECOND_NS + ns / SECOND_NS - 1;
    at->tv_nsec = ns % SECOND_NS;
}

int clock_gettime(clockid_t clock, struct timespec *at) {
    int failed = next_gettime ? next_gettime(clock, at) : syscall(SYS_clock_gettime, clock, at);
    if (!failed && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) shift(at, 1);
    return failed;
}

int gettimeofday(struct timeval *restrict at, void *restrict zone) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    at->tv_sec = now.tv_sec;
    at->tv_usec = now.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *at) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (at) *at = now.tv_sec;
    return now.tv_sec;
}

/* The kernel compares the deadline with the real clock. */
int pthread_cond_timedwait(pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict deadline) {
    struct timespec real = *deadline;
    if (real.tv_sec >= WALL_SECONDS_MIN) shift(&real, -1);
    /* Before the constructor has run, this is a spurious wake-up. */
    return next_timedwait ? next_timedwait(condition, mutex, &real) : 0;
}
