// SPDX-License-Identifier: Apache-2.0
// LD_PRELOAD shim for tcpdump in the debug image. Debian's tcpdump drops root privileges at startup and exits if that
// fails. Root in a speaker container has CAP_NET_RAW but may not change its user, so these stubs report success.
#include <grp.h>
#include <unistd.h>

int initgroups(const char *user, gid_t group) {
  (void)user;
  (void)group;
  return 0;
}

int setgid(gid_t group) {
  (void)group;
  return 0;
}

int setuid(uid_t user) {
  (void)user;
  return 0;
}
