/* Preloaded by file_faults.rs.
 *
 * With NO_HARD_LINKS, a link fails as on a file system that has none.
 * With KILL_AT_STEP=N, the process is killed before its Nth sync, link or removal, counted from the sync of its first ingest.tmp. Each
 * step is printed to standard error. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int steps;

static void step(const char *call, const char *path) {
    const char *last = getenv("KILL_AT_STEP"), *name = strrchr(path, '/');
    if (!last || !name || (steps == 0 && (strcmp(call, "sync") != 0 || strcmp(name, "/ingest.tmp") != 0))) return;
    /* Another thread prepares journal segments at its own pace. */
    if (strstr(path, "/journal") && strcmp(name, "/guard.bin") != 0) return;
    dprintf(STDERR_FILENO, "%s %s\n", call, name + 1);
    if (++steps >= atoi(last)) raise(SIGKILL);
}

static int sync_file(long call, int descriptor) {
    char name[64], path[PATH_MAX] = {0};
    snprintf(name, sizeof name, "/proc/self/fd/%d", descriptor);
    if (readlink(name, path, sizeof path - 1) > 0) step("sync", path);
    return syscall(call, descriptor);
}

int fsync(int descriptor) { return sync_file(SYS_fsync, descriptor); }

int fdatasync(int descriptor) { return sync_file(SYS_fdatasync, descriptor); }

int unlink(const char *path) {
    step("remove", path);
    return syscall(SYS_unlinkat, AT_FDCWD, path, 0);
}

int linkat(int from_directory, const char *from, int to_directory, const char *to, int flags) {
    step("link", from);
    if (!getenv("NO_HARD_LINKS")) return syscall(SYS_linkat, from_directory, from, to_directory, to, flags);
    errno = EPERM;
    return -1;
}

int link(const char *from, const char *to) { return linkat(AT_FDCWD, from, AT_FDCWD, to, 0); }
