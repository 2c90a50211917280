/*
 * A library for LD_PRELOAD that injects faults into file system calls. It counts all calls of a process that change
 * files below one directory. At a chosen call it kills the process or lets the call fail.
 *
 * strace cannot replace this library, because it counts the calls of each thread separately. The library does not see
 * calls that bypass the C library. There is one: a rename by the engine, between two syncs that are counted.
 *
 *   RIG_ROOT    directory whose files are observed
 *   RIG_ONLY    if not empty, only calls for paths that contain this text are counted
 *   RIG_CALLS   the calls to count: "all", "write", "sync"
 *   RIG_POINT   number of the first call with a fault, from 1; 0 for no fault
 *   RIG_SPAN    number of consecutive calls with a fault
 *   RIG_FAULT   "before", "after": the process is killed before or after the call
 *               "half": the process is killed after half of a write
 *               "eio", "enospc": the call fails with this error
 *               "short": a write writes only half of the data
 *   RIG_TRACE   file to which each counted call is appended: number, name, path, and FAULT if there was one
 *   RIG_SYNC_US additional duration of each counted sync, in microseconds
 *   RIG_HANG    while this file exists, all counted calls wait
 *   RIG_CLOCK_S seconds that are added to the wall clock
 *   RIG_STEP    a symbolic link whose target is a number of further seconds, which apply while the link exists
 *   RIG_SYNCED  directory for copies of all synced files and directories. They show what a power failure would leave.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static const char *root, *only, *calls, *fault, *hang, *synced, *step;
static size_t root_bytes;
static long point, span, sync_us, clock_s;
static int trace = -1;
static atomic_long count;

static const char *text(const char *name) {
    const char *value = getenv(name);
    return value ? value : "";
}

static void fail(const char *what, const char *path) {
    fprintf(stderr, "shim.c: cannot %s %s: %s\n", what, path, strerror(errno));
    abort();
}

/*
 * Writes the name of a file's copy to `id`: `d` for a directory or `f` for a file, the inode, and the time of creation.
 * The inode alone is not unique, because the file system reuses the inodes of deleted files.
 */
static int identify(int at, const char *name, char id[96]) {
    struct statx it = {0};
    int flags = AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW;
    if (statx(at, name, flags, STATX_TYPE | STATX_INO | STATX_BTIME, &it)) return -1;
    snprintf(id, 96, "%c%llu-%lld-%u", S_ISDIR(it.stx_mode) ? 'd' : 'f', (unsigned long long)it.stx_ino,
             (long long)it.stx_btime.tv_sec, it.stx_btime.tv_nsec);
    return 0;
}

/* Writes the ids and names of all files in a directory. */
static void copy_names(int from, int to) {
    DIR *directory = fdopendir(from);
    if (!directory) fail("list", "a synced directory");
    for (struct dirent *entry; (entry = readdir(directory));) {
        char id[96];
        if (!strcmp(entry->d_name, ".") || !strcmp(entry->d_name, "..")) continue;
        /* Another thread may have deleted the file. */
        if (!identify(from, entry->d_name, id)) dprintf(to, "%s %s\n", id, entry->d_name);
    }
    closedir(directory);
}

/* Copies a synced file or directory to RIG_SYNCED. */
static void copy_synced(int fd) {
    /* Without the lock, an older copy could replace a newer one. */
    static pthread_mutex_t copying = PTHREAD_MUTEX_INITIALIZER;
    char id[96], source[64], new[PATH_MAX], copy[PATH_MAX];
    if (identify(fd, "", id)) fail("identify", "a synced file");
    snprintf(source, sizeof source, "/proc/self/fd/%d", fd);
    snprintf(new, sizeof new, "%s/new", synced);
    snprintf(copy, sizeof copy, "%s/%s", synced, id);
    pthread_mutex_lock(&copying);
    int from = (int)syscall(SYS_openat, AT_FDCWD, source, O_RDONLY | O_CLOEXEC, 0);
    int to = (int)syscall(SYS_openat, AT_FDCWD, new, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (from < 0 || to < 0) fail("copy", source);
    if (*id == 'd') {
        copy_names(from, to);
    } else {
        ssize_t bytes;
        while ((bytes = sendfile(to, from, NULL, 1 << 30)) > 0) {}
        if (bytes < 0) fail("copy", source);
        close(from);
    }
    close(to);
    if (syscall(SYS_renameat2, AT_FDCWD, new, AT_FDCWD, copy, 0)) fail("create", copy);
    pthread_mutex_unlock(&copying);
}

static int copy_path(const char *path, const struct stat *info, int type, struct FTW *place) {
    (void)info, (void)type, (void)place;
    int fd = (int)syscall(SYS_openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC, 0);
    if (fd < 0) fail("open", path);
    copy_synced(fd);
    close(fd);
    return 0;
}

/* Copies all files that exist before the first run of the process. */
static void copy_existing(void) {
    char id[96], path[PATH_MAX];
    if (!*synced || identify(AT_FDCWD, root, id)) return;
    snprintf(path, sizeof path, "%s/%s", synced, id);
    if (!access(path, F_OK)) return;
    snprintf(path, sizeof path, "%s/..", root);
    copy_path(path, NULL, 0, NULL);
    glob_t found;
    snprintf(path, sizeof path, "%s{,-*}", root);
    if (glob(path, GLOB_BRACE, NULL, &found)) fail("list", path);
    for (size_t i = 0; i < found.gl_pathc; i++) nftw(found.gl_pathv[i], copy_path, 16, FTW_PHYS);
    globfree(&found);
}

__attribute__((constructor)) static void begin(void) {
    root = text("RIG_ROOT");
    root_bytes = strlen(root);
    only = text("RIG_ONLY");
    calls = text("RIG_CALLS");
    fault = text("RIG_FAULT");
    point = atol(text("RIG_POINT"));
    span = atol(text("RIG_SPAN"));
    sync_us = atol(text("RIG_SYNC_US"));
    clock_s = atol(text("RIG_CLOCK_S"));
    step = getenv("RIG_STEP");
    hang = text("RIG_HANG");
    synced = text("RIG_SYNCED");
    copy_existing();
    if (*text("RIG_TRACE"))
        trace = (int)syscall(SYS_openat, AT_FDCWD, text("RIG_TRACE"),
                             O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
}

static long read_step_s(void) {
    char target[24] = "";
    int saved = errno;
    if (step) syscall(SYS_readlinkat, AT_FDCWD, step, target, sizeof target - 1);
    errno = saved;
    return atol(target);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    /* Unlike the system call, the function of the C library does not enter the kernel. */
    static int (*_Atomic next)(clockid_t, struct timespec *);
    if (!next) next = dlsym(RTLD_NEXT, "clock_gettime");
    int result = next(clock, time);
    if (!result && clock == CLOCK_REALTIME) time->tv_sec += clock_s + read_step_s();
    return result;
}

enum kind { WRITE, SYNC, NAME };
enum action { PASS, KILL_BEFORE, KILL_HALF, KILL_AFTER, FAIL_EIO, FAIL_ENOSPC, SHORT };

static void die(void) {
    syscall(SYS_kill, getpid(), SIGKILL);
    for (;;) pause();
}

/* Counts a call for this path and returns the fault to inject. */
static enum action choose_action(enum kind kind, const char *name, const char *path) {
    if (!root_bytes || strncmp(path, root, root_bytes)) return PASS;
    /* The files can be below ROOT or below a directory named ROOT-something. */
    if (path[root_bytes] && path[root_bytes] != '/' && path[root_bytes] != '-') return PASS;
    if (*only && !strstr(path, only)) return PASS;
    if (kind == SYNC && sync_us) usleep((useconds_t)sync_us);
    while (*hang && !access(hang, F_OK)) usleep(1000);
    if (!strcmp(calls, "write") && kind != WRITE) return PASS;
    if (!strcmp(calls, "sync") && kind != SYNC) return PASS;
    long number = atomic_fetch_add(&count, 1) + 1;
    int has_fault = point && number >= point && number < point + span;
    if (trace >= 0) {
        char line[PATH_MAX + 64];
        int bytes = snprintf(line, sizeof line, "%ld %s %s%s\n", number, name,
                             path + root_bytes, has_fault ? " FAULT" : "");
        if (bytes > 0) syscall(SYS_write, trace, line, (size_t)bytes);
    }
    if (!has_fault) return PASS;
    if (!strcmp(fault, "before")) return KILL_BEFORE;
    if (!strcmp(fault, "half")) return kind == WRITE ? KILL_HALF : KILL_AFTER;
    if (!strcmp(fault, "after")) return KILL_AFTER;
    if (!strcmp(fault, "eio")) return FAIL_EIO;
    if (!strcmp(fault, "enospc")) return kind == SYNC ? PASS : FAIL_ENOSPC;
    if (!strcmp(fault, "short")) return kind == WRITE ? SHORT : PASS;
    return PASS;
}

static enum action choose_action_fd(enum kind kind, const char *name, int fd) {
    char link[64], path[PATH_MAX];
    int kept = errno;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t bytes = readlink(link, path, sizeof path - 1);
    errno = kept;
    if (bytes < 0) return PASS;
    path[bytes] = 0;
    return choose_action(kind, name, path);
}

/* Executes the rest of a call. `whole` is the normal call; `half` writes only half of the data. */
#define FINISH(action, type, half, whole)                                                           \
    do {                                                                                           \
        type result;                                                                               \
        switch (action) {                                                                         \
        case KILL_BEFORE: die(); return -1;                                                        \
        case KILL_HALF: (void)(half); die(); return -1;                                                    \
        case KILL_AFTER: (void)(whole); die(); return -1;                                                  \
        case FAIL_EIO: errno = EIO; return -1;                                                     \
        case FAIL_ENOSPC: errno = ENOSPC; return -1;                                               \
        case SHORT: result = half; return result;                                                  \
        case PASS: break;                                                                          \
        }                                                                                          \
        result = whole;                                                                            \
        return result;                                                                             \
    } while (0)

static size_t part(size_t bytes) { return bytes > 1 ? bytes / 2 : bytes; }

ssize_t write(int fd, const void *data, size_t bytes) {
    enum action action = choose_action_fd(WRITE, "write", fd);
    FINISH(action, ssize_t, syscall(SYS_write, fd, data, part(bytes)),
         syscall(SYS_write, fd, data, bytes));
}

ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t offset) {
    enum action action = choose_action_fd(WRITE, "pwrite", fd);
    FINISH(action, ssize_t, syscall(SYS_pwrite64, fd, data, part(bytes), offset),
         syscall(SYS_pwrite64, fd, data, bytes, offset));
}

ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset) {
    return pwrite64(fd, data, bytes, offset);
}

ssize_t writev(int fd, const struct iovec *parts, int number) {
    enum action action = choose_action_fd(WRITE, "writev", fd);
    FINISH(action, ssize_t, syscall(SYS_write, fd, parts[0].iov_base, part(parts[0].iov_len)),
         syscall(SYS_writev, fd, parts, number));
}

static int sync_and_copy(long call, int fd) {
    int result = (int)syscall(call, fd);
    if (!result && *synced) copy_synced(fd);
    return result;
}

int fsync(int fd) {
    enum action action = choose_action_fd(SYNC, "fsync", fd);
    FINISH(action, int, 0, sync_and_copy(SYS_fsync, fd));
}

int fdatasync(int fd) {
    enum action action = choose_action_fd(SYNC, "fdatasync", fd);
    FINISH(action, int, 0, sync_and_copy(SYS_fdatasync, fd));
}

int ftruncate64(int fd, off64_t length) {
    enum action action = choose_action_fd(NAME, "ftruncate", fd);
    FINISH(action, int, 0, (int)syscall(SYS_ftruncate, fd, length));
}

int ftruncate(int fd, off_t length) { return ftruncate64(fd, length); }

int rename(const char *from, const char *to) {
    enum action action = choose_action(NAME, "rename", to);
    FINISH(action, int, 0, (int)syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0));
}

int unlink(const char *path) {
    enum action action = choose_action(NAME, "unlink", path);
    FINISH(action, int, 0, (int)syscall(SYS_unlinkat, AT_FDCWD, path, 0));
}

int rmdir(const char *path) {
    enum action action = choose_action(NAME, "rmdir", path);
    FINISH(action, int, 0, (int)syscall(SYS_unlinkat, AT_FDCWD, path, AT_REMOVEDIR));
}

int unlinkat(int at, const char *path, int flags) {
    enum action action =
        at == AT_FDCWD ? choose_action(NAME, "unlinkat", path) : choose_action_fd(NAME, "unlinkat", at);
    FINISH(action, int, 0, (int)syscall(SYS_unlinkat, at, path, flags));
}

int mkdir(const char *path, mode_t mode) {
    enum action action = choose_action(NAME, "mkdir", path);
    FINISH(action, int, 0, (int)syscall(SYS_mkdirat, AT_FDCWD, path, mode));
}

static int open_at(const char *path, int flags, mode_t mode) {
    enum action action = flags & (O_CREAT | O_TRUNC) ? choose_action(NAME, "create", path) : PASS;
    FINISH(action, int, 0, (int)syscall(SYS_openat, AT_FDCWD, path, flags, mode));
}

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(rest, mode_t) : 0;
    va_end(rest);
    return open_at(path, flags, mode);
}

int open(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(rest, mode_t) : 0;
    va_end(rest);
    return open_at(path, flags, mode);
}
