// slow_sync MICROSECONDS PROGRAM [ARGUMENT...] runs a program whose syncs take this much longer.
//
// Go does not call the C library, so LD_PRELOAD would miss etcd. Instead, a seccomp filter stops each sync and reports it
// to a supervisor, which lets it continue after the delay. All other system calls stay in the kernel. The program keeps
// the process id of this command. Needs Linux 5.9, but not root.
//
// A filter cannot see the flags of an open file. So the supervisor opens each file with O_DSYNC or O_SYNC for the
// program, under a number from a range that the filter knows.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/openat2.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

// The numbers of files with O_DSYNC. A measured node has far fewer other files.
#define SYNCED_FIRST 960
#define SYNCED_END 1024

// Maximum number of calls that wait at the same time. Further calls wait in the kernel.
#define WAITING_MAX 1024

#define NS_PER_S 1000000000

static void fail(const char *what) {
    perror(what);
    exit(1);
}

static int64_t now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * NS_PER_S + now.tv_nsec;
}

// Loads the low half of a field, on a little-endian processor.
#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define SKIP(test, value, if_true, if_false) BPF_JUMP(BPF_JMP | (test) | BPF_K, value, if_true, if_false)
#define REPORT BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF)
#define ALLOW BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

#define REPORT_CALL(call) LOAD(nr), SKIP(BPF_JEQ, call, 0, 1), REPORT
#define REPORT_FLAGS(call, argument, flags) \
    LOAD(nr), SKIP(BPF_JEQ, call, 0, 3), LOAD(args[argument]), SKIP(BPF_JSET, flags, 0, 1), REPORT
#define REPORT_SYNCED_FILE(call) \
    LOAD(nr), SKIP(BPF_JEQ, call, 0, 4), LOAD(args[0]), SKIP(BPF_JGE, SYNCED_FIRST, 0, 2), \
        SKIP(BPF_JGE, SYNCED_END, 1, 0), REPORT

// Returns the file from which the supervisor reads the stopped calls.
static int install_filter(void) {
    struct sock_filter rules[] = {
        REPORT_CALL(SYS_fsync),
        REPORT_CALL(SYS_fdatasync),
        REPORT_FLAGS(SYS_openat, 2, O_DSYNC),
        REPORT_FLAGS(SYS_pwritev2, 5, RWF_DSYNC | RWF_SYNC),
        REPORT_SYNCED_FILE(SYS_write),
        REPORT_SYNCED_FILE(SYS_writev),
        REPORT_SYNCED_FILE(SYS_pwrite64),
        REPORT_SYNCED_FILE(SYS_pwritev),
        REPORT_SYNCED_FILE(SYS_pwritev2),
        ALLOW,
    };
    struct sock_fprog filter = {sizeof rules / sizeof rules[0], rules};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) fail("prctl");
    // Without SPEC_ALLOW, some kernels would switch on mitigations that slow down the whole program.
    int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    int listener = -1;
#ifdef SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
    // With this flag of Linux 5.19, a signal does not restart the delay.
    listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, &filter);
#endif
    if (listener < 0) listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
    if (listener < 0) fail("seccomp");
    return listener;
}

// Executes an `openat` of the program. Returns the number of the file in the program, or a negative error.
static int open_for_program(int listener, const struct seccomp_notif *call) {
    char path[PATH_MAX] = {0}, link[64];
    struct iovec here = {path, sizeof path - 1}, there = {(void *)call->data.args[1], sizeof path - 1};
    if (process_vm_readv(call->pid, &here, 1, &there, 1, 0) < 0) return -errno;

    int number = SYNCED_FIRST;
    for (;; number++) {
        if (number == SYNCED_END) return -EMFILE;
        snprintf(link, sizeof link, "/proc/%u/fd/%d", call->pid, number);
        if (faccessat(AT_FDCWD, link, F_OK, AT_SYMLINK_NOFOLLOW) != 0) break;
    }

    int base = (int)call->data.args[0], flags = (int)call->data.args[2];
    if (base == AT_FDCWD) snprintf(link, sizeof link, "/proc/%u/cwd", call->pid);
    else snprintf(link, sizeof link, "/proc/%u/fd/%d", call->pid, base);
    int directory = open(link, O_PATH);
    // The supervisor has the filter too, but the filter does not stop `openat2`.
    int creates = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE;
    struct open_how how = {.flags = flags, .mode = creates ? call->data.args[3] & 07777 : 0};
    int file = syscall(SYS_openat2, directory, path, &how, sizeof how);
    struct seccomp_notif_addfd add = {call->id, SECCOMP_ADDFD_FLAG_SETFD, file, number, flags & O_CLOEXEC};
    int result = file < 0 || ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, &add) < 0 ? -errno : number;
    close(file);
    close(directory);
    return result;
}

// Sending or receiving fails only if the call has ended, for example because the program was killed.
static void supervise(int listener, int64_t delay_ns) {
    static struct { uint64_t id; int64_t due_ns; } waiting[WAITING_MAX];
    // A real disk does not wait for a busy processor. Without the permission for this priority, it does.
    sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1});
    for (uint64_t first = 0, end = 0;;) {
        int64_t left_ns = first < end ? waiting[first % WAITING_MAX].due_ns - now_ns() : NS_PER_S;
        if (left_ns <= 0) {
            struct seccomp_notif_resp resume = {waiting[first++ % WAITING_MAX].id, 0, 0, SECCOMP_USER_NOTIF_FLAG_CONTINUE};
            ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &resume);
            continue;
        }
        struct pollfd calls = {listener, end - first < WAITING_MAX ? POLLIN : 0, 0};
        struct seccomp_notif call = {0};
        if (ppoll(&calls, 1, &(struct timespec){left_ns / NS_PER_S, left_ns % NS_PER_S}, NULL) <= 0) continue;
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue;
        if (call.data.nr == SYS_openat) {
            int result = open_for_program(listener, &call);
            struct seccomp_notif_resp opened = {call.id, result < 0 ? 0 : result, result < 0 ? result : 0, 0};
            ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &opened);
        } else {
            waiting[end % WAITING_MAX].id = call.id;
            waiting[end++ % WAITING_MAX].due_ns = now_ns() + delay_ns;
        }
    }
}

int main(int count, char **arguments) {
    if (count < 3) {
        fputs("usage: slow_sync MICROSECONDS PROGRAM [ARGUMENT...]\n", stderr);
        return 2;
    }
    int listener = install_filter();
    pid_t program = getpid(), supervisor = fork();
    if (supervisor < 0) fail("fork");
    if (supervisor == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() == program) supervise(listener, atoll(arguments[1]) * 1000);
        return 0;
    }
    // Lets the supervisor read paths if the kernel has Yama.
    prctl(PR_SET_PTRACER, supervisor);
    execvp(arguments[2], arguments + 2);
    fail(arguments[2]);
}
