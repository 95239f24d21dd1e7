// SPDX-License-Identifier: Apache-2.0
// with-uptime SECONDS COMMAND...: runs a command in a new time namespace, in which the system booted SECONDS ago. Only
// CLOCK_BOOTTIME changes (time_namespaces(7)). It needs CAP_SYS_ADMIN and CAP_SYS_TIME.
// unshare(1) cannot do this: in util-linux 2.38 it takes no negative offset, and before Linux 6.2 it has to fork.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define OFFSETS_FILE "/proc/self/timens_offsets"
#define NS_PER_SECOND 1000000000LL

// An offset counts from the machine's own uptime, even if this process is in a time namespace already.
static long long read_machine_uptime_ns(void) {
  long long seconds, nanoseconds;
  FILE *offsets = fopen(OFFSETS_FILE, "re");
  if (!offsets || fscanf(offsets, "monotonic %*d %*d boottime %lld %lld", &seconds, &nanoseconds) != 2) {
    errx(1, "cannot read " OFFSETS_FILE "; the kernel needs CONFIG_TIME_NS");
  }
  fclose(offsets);

  struct timespec now;
  clock_gettime(CLOCK_BOOTTIME, &now);
  return (now.tv_sec - seconds) * NS_PER_SECOND + now.tv_nsec - nanoseconds;
}

static void write_offset(long long offset_ns) {
  // The kernel wants nanoseconds that are not negative.
  long long nanoseconds = (offset_ns % NS_PER_SECOND + NS_PER_SECOND) % NS_PER_SECOND;
  long long seconds = (offset_ns - nanoseconds) / NS_PER_SECOND;

  int offsets = open(OFFSETS_FILE, O_WRONLY | O_CLOEXEC);
  if (offsets < 0 || dprintf(offsets, "boottime %lld %lld\n", seconds, nanoseconds) < 0) {
    err(1, "cannot write " OFFSETS_FILE);
  }
}

int main(int argc, char **argv) {
  double uptime_seconds;
  if (argc < 3 || sscanf(argv[1], "%lf", &uptime_seconds) != 1) errx(2, "usage: with-uptime SECONDS COMMAND...");

  long long offset_ns = (long long)(uptime_seconds * NS_PER_SECOND) - read_machine_uptime_ns();
  if (unshare(CLONE_NEWTIME) != 0) err(1, "cannot create a time namespace, which needs root");
  write_offset(offset_ns);

  // So far, only the children of this process would be in the namespace.
  int namespace = open("/proc/self/ns/time_for_children", O_RDONLY | O_CLOEXEC);
  if (namespace < 0 || setns(namespace, CLONE_NEWTIME) != 0) err(1, "cannot enter the time namespace");

  execvp(argv[2], argv + 2);
  err(127, "cannot run %s", argv[2]);
}
