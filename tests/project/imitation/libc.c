/* The clocks and the file names of a Mac, for LD_PRELOAD. mac.py describes them. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000

static const volatile int64_t *nanoseconds_slept;

__attribute__((constructor)) static void share_clock(void) {
    int file = open(SLEEP_FILE, O_RDONLY);
    if (file < 0) return;
    nanoseconds_slept = mmap(NULL, sizeof *nanoseconds_slept, PROT_READ, MAP_SHARED, file, 0);
    close(file);
}

/* dladdr is slow, so remember the last answer of each kind. */
static int is_in_uvloop(void *code) {
    static void *inside, *outside;
    Dl_info library;
    if (code == inside) return 1;
    if (code == outside) return 0;
    int found = dladdr(code, &library) && strstr(library.dli_fname, "/uvloop/");
    *(found ? &inside : &outside) = code;
    return found;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    if (real(clock, now)) return -1;
    int64_t slept = nanoseconds_slept ? *nanoseconds_slept : 0;
    if (slept && (clock == CLOCK_REALTIME || is_in_uvloop(__builtin_return_address(0)))) {
        int64_t nanoseconds = now->tv_nsec + slept;
        now->tv_sec += nanoseconds / SECOND;
        now->tv_nsec = nanoseconds % SECOND;
    }
    return 0;
}

/* Whether this is a link to its own name in another case. No program shall see that it is a link. */
static int is_spelling(const char *path) {
    char target[NAME_MAX + 1] = "";
    const char *slash = strrchr(path, '/');
    return readlinkat(AT_FDCWD, path, target, NAME_MAX) > 0 && !strcasecmp(target, slash ? slash + 1 : path);
}

ssize_t readlink(const char *path, char *target, size_t size) {
    if (!is_spelling(path)) return readlinkat(AT_FDCWD, path, target, size);
    errno = EINVAL;
    return -1;
}

int lstat(const char *path, struct stat *status) {
    return fstatat(AT_FDCWD, path, status, is_spelling(path) ? 0 : AT_SYMLINK_NOFOLLOW);
}

int lstat64(const char *path, struct stat64 *status) {
    return fstatat64(AT_FDCWD, path, status, is_spelling(path) ? 0 : AT_SYMLINK_NOFOLLOW);
}
