// SPDX-License-Identifier: Apache-2.0
/*
 * An LD_PRELOAD library that runs a shell command in the middle of a netlink dump. The kernel builds the first datagram
 * of a dump within `send`, and the next one within `recv`, so the command runs between these two.
 *
 * The environment variable INTERRUPT_DUMP has the form `TYPE COMMAND`, where TYPE is the number of a request, such as
 * 22 for RTM_GETADDR. The variable is removed when it is used, so only one dump is interrupted.
 */
#include <linux/netlink.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

static const char VARIABLE[] = "INTERRUPT_DUMP";

static int is_dump_request(const void *bytes, size_t length, long type) {
  struct nlmsghdr header;
  if (length < sizeof header) return 0;

  memcpy(&header, bytes, sizeof header);
  return header.nlmsg_len == length && header.nlmsg_type == type && (header.nlmsg_flags & NLM_F_DUMP) == NLM_F_DUMP;
}

ssize_t send(int fd, const void *bytes, size_t length, int flags) {
  ssize_t sent = sendto(fd, bytes, length, flags, nullptr, 0);
  const char *setting = getenv(VARIABLE);
  if (sent < 0 || !setting) return sent;

  char *rest = nullptr;
  if (!is_dump_request(bytes, length, strtol(setting, &rest, 10))) return sent;

  char *command = strdup(rest);
  unsetenv(VARIABLE);
  if (!command || system(command) != 0) abort();

  free(command);
  return sent;
}
