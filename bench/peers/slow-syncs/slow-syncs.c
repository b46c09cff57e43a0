// For LD_PRELOAD: makes each fsync and fdatasync a millisecond longer. All processes add the number of their syncs, and the nanoseconds
// that these took, to the two 64-bit words of the file that SLOW_SYNCS_TOTALS names.
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define DELAY_NS 1000000

static _Atomic uint64_t *totals;

__attribute__((constructor)) static void map_totals(void) {
  int file = open(getenv("SLOW_SYNCS_TOTALS"), O_RDWR);
  totals = mmap(NULL, 2 * sizeof *totals, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (totals == MAP_FAILED) abort();
  close(file);
}

static uint64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000ull + now.tv_nsec;
}

static int sync_slowly(long call, int file) {
  uint64_t start_ns = now_ns();
  if (syscall(call, file) != 0) return -1;
  struct timespec left = {0, DELAY_NS};
  while (nanosleep(&left, &left) != 0 && errno == EINTR) {}
  totals[0] += 1;
  totals[1] += now_ns() - start_ns;
  return 0;
}

int fsync(int file) { return sync_slowly(SYS_fsync, file); }
int fdatasync(int file) { return sync_slowly(SYS_fdatasync, file); }
