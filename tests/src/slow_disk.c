/* Preloaded into a node by the tests and the benchmark. While the file named by SLOW_DISK holds "MILLISECONDS DIRECTORY", each
 * sync of a file in that directory is delayed. Removing the file ends the delay at once. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { STEP_MS = 10 };

static long long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static void delay(int descriptor) {
    const char *name = getenv("SLOW_DISK");
    FILE *control = name ? fopen(name, "re") : NULL;
    if (!control) return;
    long milliseconds;
    char directory[4096], link[64], path[PATH_MAX] = {0};
    int fields = fscanf(control, "%ld %4095[^\n]", &milliseconds, directory);
    fclose(control);
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (fields != 2 || readlink(link, path, sizeof path - 1) < 0 || strncmp(path, directory, strlen(directory)) != 0) return;
    for (long long end = now_ms() + milliseconds; now_ms() < end && access(name, F_OK) == 0;) usleep(STEP_MS * 1000);
}

int fsync(int descriptor) {
    delay(descriptor);
    return syscall(SYS_fsync, descriptor);
}

int fdatasync(int descriptor) {
    delay(descriptor);
    return syscall(SYS_fdatasync, descriptor);
}
