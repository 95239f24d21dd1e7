// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include "udp-sweep.h"

#include <errno.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netlink.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "conntrack.h"
#include "dead-pods.h"
#include "records.h"
#include "reset.h"

#define HEAD_BYTES (sizeof(struct nlmsghdr) + sizeof(struct nfgenmsg))

/* A dump occupies its socket until it ends, so the deletions have another. */
static int dump_socket = -1;
static int delete_socket = -1;

/* Ends the sweep, and returns `error`. */
static int finish(int error) {
  if (dump_socket >= 0) close(dump_socket);
  if (delete_socket >= 0) close(delete_socket);
  dump_socket = -1;
  delete_socket = -1;
  return error;
}

bool udp_sweep_is_running(void) {
  return dump_socket >= 0;
}

int udp_sweep_begin(void) {
  if (udp_sweep_is_running()) return 0;

  dump_socket = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);
  delete_socket = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);
  if (dump_socket < 0 || delete_socket < 0) return finish(errno);

  /* The request has no filter, with which one read could make the kernel search the whole table. */
  const struct {
    struct nlmsghdr head;
    struct nfgenmsg general;
  } request = {.head = {.nlmsg_len = HEAD_BYTES,
                        .nlmsg_type = NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET,
                        .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP}};

  return send(dump_socket, &request, sizeof request, 0) < 0 ? finish(errno) : 0;
}

static void sweep_entry(const uint8_t *message, size_t length, const struct table tables[FAMILIES]) {
  struct nfgenmsg general;
  memcpy(&general, message + sizeof(struct nlmsghdr), sizeof general);
  const struct table *table = &tables[general.nfgen_family == NFPROTO_IPV4 ? IPV4 : IPV6];

  struct span attributes = {message + HEAD_BYTES, length - HEAD_BYTES};
  struct key key = {.type = POD_REPLACEABLE};
  if (!conntrack_parse_udp_flow(attributes, &key) || !list_has(table->list, &key)) return;
  if (dead_pods_was_heard(table, &key)) return;

  delete_conntrack_entry(delete_socket, general.nfgen_family, attributes);
}

int udp_sweep_continue(const struct table tables[FAMILIES]) {
  if (!udp_sweep_is_running()) return 0;

  /* The kernel's datagrams have at most 32 KiB. It writes the next one within this call, so none is waited for. */
  static uint8_t bytes[32 * 1024];
  ssize_t length = recv(dump_socket, bytes, sizeof bytes, MSG_DONTWAIT);
  if (length < 0) return finish(errno);

  struct nlmsghdr head;
  for (size_t at = 0; at + HEAD_BYTES <= (size_t)length; at += NLMSG_ALIGN(head.nlmsg_len)) {
    memcpy(&head, bytes + at, sizeof head);
    if (head.nlmsg_len < HEAD_BYTES || head.nlmsg_len > (size_t)length - at) return finish(EBADMSG);

    /* Both of these messages start with a negative errno, or with 0 for success. */
    if (head.nlmsg_type == NLMSG_ERROR || head.nlmsg_type == NLMSG_DONE) {
      int32_t error;
      memcpy(&error, bytes + at + sizeof head, sizeof error);
      return finish(-error);
    }
    sweep_entry(bytes + at, head.nlmsg_len, tables);
  }
  return 0;
}
