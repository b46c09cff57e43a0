// Usage: disk MOUNT_POINT JOURNAL IMAGE...
//
// A FUSE file system that records what a disk is asked to do. It serves each image as a file named 0, 1, 2 and so on, for a loop device.
// Any other name is the file of marks. Writes, flushes and marks go into one journal in one order, which `journal.js` reads.
//
// It speaks the kernel's protocol itself, so it needs no library. It ends when its standard input closes.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { ROOT_NODE = 1, MARKS_NODE = 2, FIRST_DISK_NODE = 3 };
enum { DISKS_MAX = 8, WRITE_BYTES_MAX = 1 << 17, READ_BYTES_MAX = 1 << 20, CACHE_SECONDS = 3600 };
// A flush takes time, so that an acknowledgement that does not wait for it is journaled before it.
enum { FLUSH_NS = 500000 };

struct disk {
  int image;
  // The flush in progress: its request, and when it ends. The time is 0 if there is none.
  uint64_t flush_request, flush_due_ns;
};

// Precedes the bytes of each journal entry. `kind` is 'W' for a write, 'F' for the end of a flush, or 'M' for a mark.
struct entry_header {
  char kind, disk;
  uint32_t length;
  double position;
};

static struct disk disks[DISKS_MAX];
static int disk_count, fuse;
static FILE *journal;

static void require(bool is_ok, const char *what) {
  if (is_ok) return;
  perror(what);
  exit(2);
}

static uint64_t now_ns(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1000000000ull + time.tv_nsec;
}

static void record(char kind, int disk, uint64_t position, const void *bytes, uint32_t length) {
  struct entry_header header = {kind, disk, length, position};
  require(fwrite(&header, sizeof header, 1, journal) == 1 && fwrite(bytes, 1, length, journal) == length, "journal");
}

static void reply(uint64_t request, int error, void *body, size_t length) {
  struct fuse_out_header header = {sizeof header + length, -error, request};
  struct iovec parts[] = {{&header, sizeof header}, {body, length}};
  // ENOENT means that the caller was killed meanwhile.
  require(writev(fuse, parts, 2) >= 0 || errno == ENOENT, "reply");
}

static struct fuse_attr attributes_of(uint64_t node) {
  off_t size = node >= FIRST_DISK_NODE ? lseek(disks[node - FIRST_DISK_NODE].image, 0, SEEK_END) : 0;
  mode_t mode = node == ROOT_NODE ? S_IFDIR | 0700 : S_IFREG | 0600;
  return (struct fuse_attr){.ino = node, .size = size, .nlink = 1, .mode = mode};
}

static void end_flush(int disk) {
  record('F', disk, 0, "", 0);
  reply(disks[disk].flush_request, 0, NULL, 0);
  disks[disk].flush_due_ns = 0;
}

// Returns whether a flush is still in progress.
static bool end_due_flushes(void) {
  bool is_flushing = false;
  for (int disk = 0; disk < disk_count; disk++) {
    if (disks[disk].flush_due_ns == 0) continue;
    if (disks[disk].flush_due_ns <= now_ns()) end_flush(disk);
    else is_flushing = true;
  }
  return is_flushing;
}

static void serve(struct fuse_in_header *in) {
  static char data[READ_BYTES_MAX];
  void *arguments = in + 1;
  int disk = (int)in->nodeid - FIRST_DISK_NODE;
  switch (in->opcode) {
    case FUSE_INIT: {
      struct fuse_init_out out = {.major = 7, .minor = 31, .max_write = WRITE_BYTES_MAX, .flags = FUSE_BIG_WRITES};
      return reply(in->unique, 0, &out, sizeof out);
    }
    case FUSE_STATFS: {
      struct fuse_statfs_out out = {.st.bsize = 4096};
      return reply(in->unique, 0, &out, sizeof out);
    }
    case FUSE_GETATTR: {
      struct fuse_attr_out out = {.attr_valid = CACHE_SECONDS, .attr = attributes_of(in->nodeid)};
      return reply(in->unique, 0, &out, sizeof out);
    }
    case FUSE_LOOKUP: {
      int number = *(char *)arguments - '0';
      uint64_t node = number >= 0 && number < disk_count ? FIRST_DISK_NODE + number : MARKS_NODE;
      struct fuse_entry_out out = {
          .nodeid = node, .entry_valid = CACHE_SECONDS, .attr_valid = CACHE_SECONDS, .attr = attributes_of(node)};
      return reply(in->unique, 0, &out, sizeof out);
    }
    case FUSE_OPEN: {
      // Without a page cache, each write arrives here before it returns.
      struct fuse_open_out out = {.open_flags = FOPEN_DIRECT_IO};
      return reply(in->unique, 0, &out, sizeof out);
    }
    case FUSE_READ: {
      struct fuse_read_in *call = arguments;
      ssize_t length = disk < 0 ? 0 : pread(disks[disk].image, data, call->size, call->offset);
      require(length >= 0, "read");
      return reply(in->unique, 0, data, length);
    }
    case FUSE_WRITE: {
      struct fuse_write_in *call = arguments;
      record(disk < 0 ? 'M' : 'W', disk, call->offset, call + 1, call->size);
      if (disk >= 0) require(pwrite(disks[disk].image, call + 1, call->size, call->offset) == call->size, "write");
      struct fuse_write_out out = {.size = call->size};
      return reply(in->unique, 0, &out, sizeof out);
    }
    case FUSE_FSYNC:
      if (disks[disk].flush_due_ns != 0) end_flush(disk);
      disks[disk].flush_request = in->unique;
      disks[disk].flush_due_ns = now_ns() + FLUSH_NS;
      return;
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
      return;
    default:
      return reply(in->unique, ENOSYS, NULL, 0);
  }
}

static void mount_at(const char *mount_point) {
  char options[64];
  require((fuse = open("/dev/fuse", O_RDWR)) >= 0, "/dev/fuse");
  sprintf(options, "fd=%d,rootmode=40000,user_id=0,group_id=0", fuse);
  require(mount("power", mount_point, "fuse", 0, options) == 0, "mount");
  // Leave the namespace. As its last process, this one would have to unmount the disks that it serves, and would wait for itself.
  require(unshare(CLONE_NEWNS) == 0, "unshare");
}

int main(int count, char **words) {
  static char request[WRITE_BYTES_MAX + 8192];
  // After Ctrl-C, keep serving until the disks are unmounted.
  signal(SIGINT, SIG_IGN);
  disk_count = count - 3;
  for (int disk = 0; disk < disk_count; disk++) require((disks[disk].image = open(words[3 + disk], O_RDWR)) >= 0, "image");
  require((journal = fopen(words[2], "w")) != NULL, "journal");
  mount_at(words[1]);
  puts("ready");
  fflush(stdout);
  for (;;) {
    struct timespec flush_time = {0, FLUSH_NS};
    struct pollfd waits[] = {{.fd = fuse, .events = POLLIN}, {.fd = STDIN_FILENO, .events = POLLIN}};
    ppoll(waits, 2, end_due_flushes() ? &flush_time : NULL, NULL);
    if (waits[1].revents) return fclose(journal) != 0;
    if (waits[0].revents && read(fuse, request, sizeof request) > 0) serve((struct fuse_in_header *)request);
  }
}
