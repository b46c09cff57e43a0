// Preloaded into the application, to interfere with its system calls and to report some of them.
//
// POWER_KILL_AT  kills the process just before its nth sync
// POWER_SKIP     `data` omits the syncs of files, and `directory` those of directories
// POWER_MARKS    the file of marks, which is told when a file is created, renamed or removed

#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { WRITES_PER_WRITEBACK = 16 };

static int kill_at, syncs, marks;
static const char *skipped;

__attribute__((constructor)) static void configure(void) {
  kill_at = atoi(getenv("POWER_KILL_AT"));
  skipped = getenv("POWER_SKIP");
  marks = syscall(SYS_openat, AT_FDCWD, getenv("POWER_MARKS"), O_WRONLY | O_CLOEXEC);
}

static int sync_call(long number, int file, const char *kind) {
  if (__sync_add_and_fetch(&syncs, 1) == kill_at) {
    kill(getpid(), SIGKILL);
    pause();
  }
  return strcmp(skipped, kind) == 0 ? 0 : syscall(number, file);
}

int fdatasync(int file) { return sync_call(SYS_fdatasync, file, "data"); }

int fsync(int file) { return sync_call(SYS_fsync, file, "directory"); }

// Starts the writeback of some pages early, as the kernel may at any time.
ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t position) {
  ssize_t written = syscall(SYS_pwrite64, file, bytes, length, position);
  if (written > 0 && random() % WRITES_PER_WRITEBACK == 0)
    sync_file_range(file, position + random() % written, 1, SYNC_FILE_RANGE_WRITE);
  return written;
}

// Marks a call that has succeeded, and returns its result. No path of a run needs escaping in JSON.
static int marked(int result, const char *kind, const char *path) {
  char mark[PATH_MAX + 32];
  if (result >= 0 && write(marks, mark, sprintf(mark, "[\"%s\",\"%s\"]", kind, path)) < 0) abort();
  return result;
}

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  mode_t mode = flags & O_CREAT ? va_arg(rest, mode_t) : 0;
  va_end(rest);
  int file = syscall(SYS_openat, AT_FDCWD, path, flags, mode);
  return flags & O_CREAT ? marked(file, "created", path) : file;
}

int rename(const char *from, const char *to) { return marked(renameat(AT_FDCWD, from, AT_FDCWD, to), "renamed", from); }

int unlink(const char *path) { return marked(unlinkat(AT_FDCWD, path, 0), "removed", path); }
