// A library for LD_PRELOAD that delays every sync. Other file operations keep their speed.
//
// The file named by SLOW_SYNCS holds a Disk, which all processes of a host share, and which may
// change at any time. Syncs start no faster than the disk's rate, and may overlap.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

typedef struct {
  volatile double sync_ms, syncs_per_s;
  _Atomic int64_t next_start_ns;
} Disk;

static Disk *disk;

__attribute__((constructor)) static void map_disk(void) {
  const char *path = getenv("SLOW_SYNCS");
  if (!path) return;
  int descriptor = open(path, O_RDWR);
  disk = mmap(NULL, sizeof *disk, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
  if (disk == MAP_FAILED) err(1, "cannot map %s", path);
  close(descriptor);
}

static int64_t reserve_start_ns(int64_t now_ns, double syncs_per_s) {
  int64_t next_ns = atomic_load(&disk->next_start_ns), start_ns;
  do start_ns = next_ns > now_ns ? next_ns : now_ns;
  while (!atomic_compare_exchange_weak(&disk->next_start_ns, &next_ns, start_ns + (int64_t)(1e9 / syncs_per_s)));
  return start_ns;
}

static void wait_for_disk(void) {
  if (!disk) return;
  double sync_ms = disk->sync_ms, syncs_per_s = disk->syncs_per_s;
  if (!sync_ms && !syncs_per_s) return;
  struct timespec at;
  clock_gettime(CLOCK_MONOTONIC, &at);
  int64_t now_ns = at.tv_sec * 1000000000LL + at.tv_nsec;
  int64_t end_ns = (syncs_per_s ? reserve_start_ns(now_ns, syncs_per_s) : now_ns) + (int64_t)(sync_ms * 1e6);
  at = (struct timespec){end_ns / 1000000000, end_ns % 1000000000};
  while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL) == EINTR) continue;
}

#define FORWARD(name, is_sync, ...)         \
  static __typeof__(name) *real;            \
  if (!real) real = dlsym(RTLD_NEXT, #name); \
  if (is_sync) wait_for_disk();             \
  return real(__VA_ARGS__)

int fsync(int descriptor) { FORWARD(fsync, 1, descriptor); }

int fdatasync(int descriptor) { FORWARD(fdatasync, 1, descriptor); }

int msync(void *start, size_t size, int flags) { FORWARD(msync, flags & MS_SYNC, start, size, flags); }

ssize_t pwritev2(int descriptor, const struct iovec *parts, int count, off_t position, int flags) {
  FORWARD(pwritev2, flags & (RWF_DSYNC | RWF_SYNC), descriptor, parts, count, position, flags);
}

ssize_t pwritev64v2(int descriptor, const struct iovec *parts, int count, off64_t position, int flags) {
  FORWARD(pwritev64v2, flags & (RWF_DSYNC | RWF_SYNC), descriptor, parts, count, position, flags);
}
