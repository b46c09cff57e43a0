// Compares plain system calls with io_uring, for the writes of 200 busy partitions. Linux only; it needs no liburing.
//
//   cc -std=gnu23 -O2 -o /tmp/writes bench/peers/io-uring/writes.c && /tmp/writes DIRECTORY
//
// A pass appends one record to each of 200 files, writes all of them to a write-ahead log, and syncs that log. With io_uring, a pass is one
// system call, and the 200 writes may overlap the sync. The two ways alternate, and each figure is the median of the rounds.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { PARTITIONS = 200, RECORD_BYTES = 256, PASS_BYTES = PARTITIONS * RECORD_BYTES, PASSES = 300, ROUNDS = 11 };
enum { PLAIN, URING, WAYS };

static char records[PASS_BYTES];
/** The partitions' files, and then the write-ahead log. */
static int files[PARTITIONS + 1];

static struct {
  int file;
  unsigned *submitted, *submit_mask, *submit_order, *reaped, *completed, *complete_mask;
  struct io_uring_sqe *requests;
  struct io_uring_cqe *results;
} ring;

static void require(int is_fine, const char *what) {
  if (is_fine) return;
  perror(what);
  exit(1);
}

static char *map_ring(size_t bytes, off_t part) {
  char *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, ring.file, part);
  require(memory != MAP_FAILED, "mmap");
  return memory;
}

static void open_ring(void) {
  struct io_uring_params params = {0};
  ring.file = syscall(SYS_io_uring_setup, PARTITIONS + 2, &params);
  require(ring.file >= 0, "io_uring_setup");
  char *sq = map_ring(params.sq_off.array + params.sq_entries * sizeof(unsigned), IORING_OFF_SQ_RING);
  char *cq = map_ring(params.cq_off.cqes + params.cq_entries * sizeof(struct io_uring_cqe), IORING_OFF_CQ_RING);
  ring.requests = (void *)map_ring(params.sq_entries * sizeof(struct io_uring_sqe), IORING_OFF_SQES);
  ring.submitted = (void *)(sq + params.sq_off.tail);
  ring.submit_mask = (void *)(sq + params.sq_off.ring_mask);
  ring.submit_order = (void *)(sq + params.sq_off.array);
  ring.reaped = (void *)(cq + params.cq_off.head);
  ring.completed = (void *)(cq + params.cq_off.tail);
  ring.complete_mask = (void *)(cq + params.cq_off.ring_mask);
  ring.results = (void *)(cq + params.cq_off.cqes);
}

/** `user_data` is the expected result. */
static struct io_uring_sqe *request(int opcode, int file, const char *bytes, unsigned length, off_t position) {
  unsigned index = *ring.submitted & *ring.submit_mask;
  ring.requests[index] = (struct io_uring_sqe){
      .opcode = opcode, .fd = file, .addr = (unsigned long)bytes, .len = length, .off = position, .user_data = length};
  ring.submit_order[index] = index;
  __atomic_store_n(ring.submitted, *ring.submitted + 1, __ATOMIC_RELEASE);
  return &ring.requests[index];
}

static void uring_pass(off_t pass) {
  request(IORING_OP_WRITE, files[PARTITIONS], records, PASS_BYTES, pass * PASS_BYTES)->flags = IOSQE_IO_LINK;
  request(IORING_OP_FSYNC, files[PARTITIONS], NULL, 0, 0)->fsync_flags = IORING_FSYNC_DATASYNC;
  for (int at = 0; at < PARTITIONS; at++)
    request(IORING_OP_WRITE, files[at], records + at * RECORD_BYTES, RECORD_BYTES, pass * RECORD_BYTES);
  for (unsigned unsent = PARTITIONS + 2, left = unsent; left > 0;) {
    int sent = syscall(SYS_io_uring_enter, ring.file, unsent, left, IORING_ENTER_GETEVENTS, NULL, 0);
    require(sent >= 0, "io_uring_enter");
    unsent -= sent;
    for (; *ring.reaped != __atomic_load_n(ring.completed, __ATOMIC_ACQUIRE); left--) {
      struct io_uring_cqe *result = &ring.results[*ring.reaped & *ring.complete_mask];
      errno = result->res < 0 ? -result->res : EIO;
      require(result->res == (int)result->user_data, "a request of io_uring");
      __atomic_store_n(ring.reaped, *ring.reaped + 1, __ATOMIC_RELEASE);
    }
  }
}

static void plain_pass(off_t pass) {
  for (int at = 0; at < PARTITIONS; at++)
    require(pwrite(files[at], records + at * RECORD_BYTES, RECORD_BYTES, pass * RECORD_BYTES) == RECORD_BYTES, "pwrite");
  require(pwrite(files[PARTITIONS], records, PASS_BYTES, pass * PASS_BYTES) == PASS_BYTES, "pwrite");
  require(fdatasync(files[PARTITIONS]) == 0, "fdatasync");
}

/** The files have no names, so they vanish when they are closed. The write-ahead log is filled first, as the engine's is. */
static void open_files(const char *directory) {
  for (int at = 0; at <= PARTITIONS; at++) {
    files[at] = open(directory, O_TMPFILE | O_WRONLY, 0600);
    require(files[at] >= 0, directory);
  }
  for (off_t pass = 0; pass < PASSES; pass++)
    require(pwrite(files[PARTITIONS], records, PASS_BYTES, pass * PASS_BYTES) == PASS_BYTES, "pwrite");
  require(fsync(files[PARTITIONS]) == 0, "fsync");
}

/** The clock's time per record of a round, in microseconds. The process's CPU clock includes io_uring's worker threads. */
static double per_record(clockid_t clock) {
  struct timespec now;
  clock_gettime(clock, &now);
  return (now.tv_sec * 1e6 + now.tv_nsec / 1e3) / (PASSES * PARTITIONS);
}

static int compare(const void *left, const void *right) {
  return (*(const double *)left > *(const double *)right) - (*(const double *)left < *(const double *)right);
}

static void print_row(const char *name, double times[WAYS][ROUNDS]) {
  double ratios[ROUNDS];
  for (int round = 0; round < ROUNDS; round++) ratios[round] = times[URING][round] / times[PLAIN][round];
  qsort(ratios, ROUNDS, sizeof(double), compare);
  for (int way = 0; way < WAYS; way++) qsort(times[way], ROUNDS, sizeof(double), compare);
  printf("%s per record: plain %.2f us, io_uring %.2f us, ratio %.2f (%.2f to %.2f)\n", name, times[PLAIN][ROUNDS / 2],
         times[URING][ROUNDS / 2], ratios[ROUNDS / 2], ratios[0], ratios[ROUNDS - 1]);
}

int main(int count, char **words) {
  if (count != 2) return fprintf(stderr, "Usage: %s DIRECTORY\n", words[0]), 2;
  memset(records, 7, sizeof records);
  open_ring();
  double wall[WAYS][ROUNDS], cpu[WAYS][ROUNDS];
  for (int round = 0; round < ROUNDS; round++)
    for (int turn = 0; turn < WAYS; turn++) {
      int way = (round + turn) % WAYS;
      open_files(words[1]);
      double wall_before = per_record(CLOCK_MONOTONIC), cpu_before = per_record(CLOCK_PROCESS_CPUTIME_ID);
      for (off_t pass = 0; pass < PASSES; pass++) (way == PLAIN ? plain_pass : uring_pass)(pass);
      wall[way][round] = per_record(CLOCK_MONOTONIC) - wall_before;
      cpu[way][round] = per_record(CLOCK_PROCESS_CPUTIME_ID) - cpu_before;
      for (int at = 0; at <= PARTITIONS; at++) close(files[at]);
    }
  print_row("time", wall);
  print_row("CPU time", cpu);
}
