// SPDX-License-Identifier: Apache-2.0
/*
 * Stress test of the ARP/NDP fast path and its thread under AddressSanitizer or ThreadSanitizer, in a network namespace
 * with the veth pairs near0-far0 and near1-far1. It calls the API in random order, while a host at the far ends
 * requests addresses, claims them and sends garbage. Usage: `neighbor-fast-path SECONDS SEED`.
 */
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "../../src/os/native/neighbor-fast-path.h"

#define LINKS 2
#define ADDRESSES 64
#define STALL_US 1100000 /* exceeds the heartbeat timeout */

static const char *const NEAR[LINKS] = {"near0", "near1"};
static const char *const FAR[LINKS] = {"far0", "far1"};
/*
 * Request templates for 10.0.0.0 and 2001:db8::, from 10.0.0.0 and fe80::9. The last address bytes are filled in later.
 */
static const uint8_t ARP[42] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0, 0, 9, 8, 6,  0,
                                1,    8,    0,    6,    4,    0,    1, 2, 0, 0, 0, 0, 9, 10, [38] = 10};
static const uint8_t NDP[86] = {0x33,        0x33, 0xff, 0,    0,        0,    2, 0,        0,    0,
                                0,           9,    0x86, 0xdd, 0x60,     0,    0, 0,        0,    32,
                                58,          255,  0xfe, 0x80, [37] = 9, 0xff, 2, [49] = 1, 0xff, [54] = 135,
                                [62] = 0x20, 1,    0x0d, 0xb8, [78] = 1, 1,    2, [85] = 9};

static struct fast_path *fast_path;
static atomic_bool stopping;
static atomic_ulong reported;
static atomic_ulong last_pause;
static _Thread_local unsigned random_state;

static uint32_t random_below(uint32_t limit) {
  return (uint32_t)rand_r(&random_state) % limit;
}

static bool report([[maybe_unused]] void *context, const struct fast_path_event *event) {
  reported++;
  if (event->kind == FAST_PATH_SUSPENDED) last_pause = event->pause;
  return random_below(8) != 0; /* simulate a full queue */
}

static size_t make_arp(uint8_t *frame) {
  memcpy(frame, ARP, sizeof ARP);
  frame[21] = (uint8_t)(1 + random_below(2)); /* a request or a reply */
  frame[31] = (uint8_t)random_below(ADDRESSES);
  frame[41] = (uint8_t)random_below(ADDRESSES);
  return sizeof ARP;
}

static size_t make_ndp(uint8_t *frame) {
  memcpy(frame, NDP, sizeof NDP);
  frame[5] = frame[53] = frame[77] = (uint8_t)random_below(ADDRESSES);
  uint32_t sum = 32 + 58;
  for (size_t at = 22; at < sizeof NDP; at += 2) sum += (uint32_t)frame[at] << 8 | frame[at + 1];
  while (sum > 0xffff) sum = (sum >> 16) + (sum & 0xffff);
  frame[56] = (uint8_t)(~sum >> 8);
  frame[57] = (uint8_t)~sum;
  return sizeof NDP;
}

static int open_end(const char *name) {
  struct sockaddr_ll at = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL)};
  at.sll_ifindex = (int)if_nametoindex(name);
  int fd = socket(AF_PACKET, SOCK_RAW, 0);
  if (fd < 0 || bind(fd, (struct sockaddr *)&at, sizeof at) != 0) exit(4);
  return fd;
}

/* Drains the socket and counts the replies, which are recognized by the fast path's MAC addresses. */
static unsigned long count_replies(int fd) {
  unsigned long replies = 0;
  uint8_t frame[100];
  while (recv(fd, frame, sizeof frame, MSG_DONTWAIT) > 0) replies += frame[10] == 1;
  return replies;
}

/* Thread of the remote host. Returns the number of replies that it received. */
static void *run_remote_host(void *seed) {
  random_state = *(unsigned *)seed + 1;
  const int ends[LINKS] = {open_end(FAR[0]), open_end(FAR[1])};
  unsigned long replies = 0;
  while (!stopping) {
    uint8_t frame[100] = {};
    size_t len = random_below(2) ? make_arp(frame) : make_ndp(frame);
    if (random_below(10) == 0) frame[random_below((uint32_t)len)] = (uint8_t)random_below(256);
    if (random_below(10) == 0) len = 14 + random_below(sizeof frame - 14);
    int end = ends[random_below(LINKS)];
    if (send(end, frame, len, 0) < 0 || random_below(50) == 0) usleep(50);
    replies += count_replies(end);
  }
  for (int i = 0; i < LINKS; i++) close(ends[i]);
  return (void *)replies;
}

static void swap(enum fast_path_protocol protocol, const int32_t interfaces[LINKS]) {
  uint8_t keys[ADDRESSES * FAST_PATH_KEY_BYTES] = {};
  uint32_t firsts[ADDRESSES], counts[ADDRESSES];
  size_t bytes = fast_path_key_bytes(protocol);
  size_t len = 0;
  for (uint32_t last = 0; last < ADDRESSES; last++) {
    if (random_below(4) == 0) continue;
    memcpy(keys + len * bytes, protocol == FAST_PATH_ARP ? ARP + 38 : NDP + 62, bytes);
    keys[(len + 1) * bytes - 1] = (uint8_t)last;
    firsts[len] = random_below(2) ? NEIGHBOR_ALL_INTERFACES : random_below(LINKS);
    counts[len] = random_below(100) ? 1 : LINKS + 1; /* out of range, so the whole table is rejected */
    len++;
  }
  struct neighbor_table table = {.keys = keys, .firsts = firsts, .counts = counts, .len = len};
  const int32_t ifindexes[LINKS] = {interfaces[0], random_below(4) ? interfaces[1] : -interfaces[1]}; /* a fallback */
  table.ifindexes = ifindexes;
  table.ifindexes_len = LINKS;
  fast_path_swap(fast_path, protocol, &table);
}

static void read_counters(enum fast_path_protocol protocol) {
  struct fast_path_count counts[ADDRESSES];
  uint64_t drops[NEIGHBOR_DROPS];
  size_t capacity = random_below(ADDRESSES + 1);
  size_t total = fast_path_read(fast_path, protocol, counts, capacity, drops);
  if (total > ADDRESSES) abort();
  for (size_t i = 0; i < total && i < capacity; i++)
    if (counts[i].replies > counts[i].requests) abort();
}

/* Sets a link up or down. */
static void set_link_up(const char *name, bool up) {
  struct ifreq request = {.ifr_flags = up ? IFF_UP : 0};
  strcpy(request.ifr_name, name);
  int fd = socket(AF_INET, SOCK_DGRAM, 0);
  if (ioctl(fd, SIOCSIFFLAGS, &request) != 0) exit(5);
  close(fd);
}

static void call_random_function(const int32_t interfaces[LINKS]) {
  static const uint8_t frame[60] = {2};
  struct sock_filter all = {.code = BPF_RET, .k = 0xffff};
  packet_filter filter = {.len = random_below(2) != 0, .filter = &all};
  enum fast_path_protocol protocol = (enum fast_path_protocol)random_below(FAST_PATH_PROTOCOLS);
  uint32_t link_index = random_below(LINKS);
  struct neighbor_interface interface = {.ifindex = interfaces[link_index],
                                         .mac = {2, 0, 0, 0, 1, (uint8_t)link_index}};
  uint32_t what = random_below(100);
  if (what < 6)
    fast_path_attach(fast_path, protocol, &interface, &filter);
  else if (what < 7)
    close(fast_path_detach(fast_path, protocol, interface.ifindex));
  else if (what < 15)
    fast_path_set_filter(fast_path, protocol, interface.ifindex, &filter);
  else if (what < 35)
    swap(protocol, interfaces);
  else if (what < 45)
    fast_path_send(fast_path, protocol, interface.ifindex, frame, sizeof frame);
  else if (what < 60)
    fast_path_confirm(fast_path, last_pause);
  else if (what < 70)
    fast_path_heartbeat(fast_path, random_below(3) * 500);
  else
    read_counters(protocol);
  if (random_below(300) == 0) usleep(random_below(2000));
  if (random_below(5000) == 0) set_link_up(NEAR[link_index], random_below(3) != 0);
}

int main(int count, char **arguments) {
  if (count != 3) return 2;
  random_state = (unsigned)atoi(arguments[2]);
  if (fast_path_open(&fast_path, 50, report, nullptr) != 0) return 3;
  const int32_t interfaces[LINKS] = {(int32_t)if_nametoindex(NEAR[0]), (int32_t)if_nametoindex(NEAR[1])};
  pthread_t remote_host;
  unsigned seed = random_state;
  pthread_create(&remote_host, nullptr, run_remote_host, &seed);
  time_t middle = time(nullptr) + atoi(arguments[1]) / 2;
  time_t end = time(nullptr) + atoi(arguments[1]);
  unsigned long calls = 0;
  for (; time(nullptr) < middle; calls++) call_random_function(interfaces);
  fast_path_heartbeat(fast_path, 1000);
  usleep(STALL_US);
  for (; time(nullptr) < end; calls++) call_random_function(interfaces);
  stopping = true;
  void *replies = nullptr;
  pthread_join(remote_host, &replies);
  fast_path_close(fast_path);
  printf("%lu %lu\n", (unsigned long)replies, calls);
  return reported > 0 ? 0 : 6;
}
