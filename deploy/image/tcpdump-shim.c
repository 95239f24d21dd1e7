// SPDX-License-Identifier: Apache-2.0
// LD_PRELOAD shim for tcpdump in the debug image. Debian's tcpdump drops root privileges at startup and exits if that
// fails. Root in a speaker container has CAP_NET_RAW but may not change its user, so these stubs report success.
#include <grp.h>
#include <unistd.h>

int initgroups([[maybe_unused]] const char *user, [[maybe_unused]] gid_t group) {
  return 0;
}

int setgid([[maybe_unused]] gid_t group) {
  return 0;
}

int setuid([[maybe_unused]] uid_t user) {
  return 0;
}
