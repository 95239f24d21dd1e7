// SPDX-License-Identifier: Apache-2.0
/*
 * The whole reflex with its thread, for AddressSanitizer or ThreadSanitizer, in a network namespace with the wires
 * near0-far0 and near1-far1: what JavaScript may call is called in any order, while a station at the far ends asks for
 * addresses, claims them and sends rubbish. `neighbor-reflex SECONDS SEED`.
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

#define WIRES 2
#define ADDRESSES 64
#define STANDSTILL_US 1100000 /* longer than the next heartbeat may take */

static const char *const NEAR[WIRES] = {"near0", "near1"};
static const char *const FAR[WIRES] = {"far0", "far1"};
/* Requests for 10.0.0.0 and 2001:db8::, by 10.0.0.0 and fe80::9; the last byte of each address is to be filled in. */
static const uint8_t ARP[42] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0, 0, 9, 8, 6, 0, 1, 8, 0, 6, 4, 0, 1,
                                2,    0,    0,    0,    0,    9,    10, [38] = 10};
static const uint8_t NDP[86] = {0x33, 0x33, 0xff, 0, 0, 0, 2, 0, 0, 0, 0, 9, 0x86, 0xdd, 0x60, 0, 0, 0, 0, 32, 58, 255,
                                0xfe, 0x80, [37] = 9, 0xff, 2, [49] = 1, 0xff, [54] = 135, [62] = 0x20, 1, 0x0d, 0xb8,
                                [78] = 1, 1, 2, [85] = 9};

static struct reflex *reflex;
static atomic_bool stopping;
static atomic_ulong told;
static atomic_ulong last_pause;
static _Thread_local unsigned random_state;

static uint32_t below(uint32_t limit) { return (uint32_t)rand_r(&random_state) % limit; }

static bool report(void *context, const struct reflex_event *event) {
  (void)context;
  told++;
  if (event->kind == REFLEX_SUSPENDED) last_pause = event->pause;
  return below(8) != 0; /* the queue may be full */
}

static size_t make_arp(uint8_t *frame) {
  memcpy(frame, ARP, sizeof ARP);
  frame[21] = (uint8_t)(1 + below(2)); /* a request or a reply */
  frame[31] = (uint8_t)below(ADDRESSES);
  frame[41] = (uint8_t)below(ADDRESSES);
  return sizeof ARP;
}

static size_t make_ndp(uint8_t *frame) {
  memcpy(frame, NDP, sizeof NDP);
  frame[5] = frame[53] = frame[77] = (uint8_t)below(ADDRESSES);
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

/* How many answers wait: the reflex has MAC addresses of its own. */
static unsigned long count_answers(int fd) {
  unsigned long answers = 0;
  uint8_t frame[100];
  while (recv(fd, frame, sizeof frame, MSG_DONTWAIT) > 0) answers += frame[10] == 1;
  return answers;
}

/* The station; its result is how many answers it got. */
static void *ask(void *seed) {
  random_state = *(unsigned *)seed + 1;
  const int ends[WIRES] = {open_end(FAR[0]), open_end(FAR[1])};
  unsigned long answers = 0;
  while (!stopping) {
    uint8_t frame[100] = {0};
    size_t len = below(2) ? make_arp(frame) : make_ndp(frame);
    if (below(10) == 0) frame[below((uint32_t)len)] = (uint8_t)below(256);
    if (below(10) == 0) len = 14 + below(sizeof frame - 14);
    int end = ends[below(WIRES)];
    if (send(end, frame, len, 0) < 0 || below(50) == 0) usleep(50);
    answers += count_answers(end);
  }
  for (int i = 0; i < WIRES; i++) close(ends[i]);
  return (void *)answers;
}

static void swap(enum reflex_protocol protocol, const int32_t ports[WIRES]) {
  uint8_t keys[ADDRESSES * REFLEX_KEY_BYTES] = {0};
  uint32_t firsts[ADDRESSES], counts[ADDRESSES];
  size_t bytes = reflex_key_bytes(protocol);
  size_t len = 0;
  for (uint32_t last = 0; last < ADDRESSES; last++) {
    if (below(4) == 0) continue;
    memcpy(keys + len * bytes, protocol == REFLEX_ARP ? ARP + 38 : NDP + 62, bytes);
    keys[(len + 1) * bytes - 1] = (uint8_t)last;
    firsts[len] = below(2) ? NEIGHBOR_EVERYWHERE : below(WIRES);
    counts[len] = below(100) ? 1 : WIRES + 1; /* past the end: the whole table is refused */
    len++;
  }
  struct neighbor_table table = {.keys = keys, .firsts = firsts, .counts = counts, .len = len};
  table.ifindexes = ports;
  table.ifindexes_len = WIRES;
  reflex_swap(reflex, protocol, &table);
}

static void look(enum reflex_protocol protocol) {
  struct reflex_count counts[ADDRESSES];
  uint64_t drops[NEIGHBOR_DROPS];
  size_t room = below(ADDRESSES + 1);
  size_t there = reflex_read(reflex, protocol, counts, room, drops);
  if (there > ADDRESSES) abort();
  for (size_t i = 0; i < there && i < room; i++)
    if (counts[i].replies > counts[i].requests) abort();
}

/* Pulls a cable, or plugs it in. */
static void set_cable(const char *name, bool up) {
  struct ifreq request = {.ifr_flags = up ? IFF_UP : 0};
  strcpy(request.ifr_name, name);
  int fd = socket(AF_INET, SOCK_DGRAM, 0);
  if (ioctl(fd, SIOCSIFFLAGS, &request) != 0) exit(5);
  close(fd);
}

static void act(const int32_t ports[WIRES]) {
  static const uint8_t frame[60] = {2};
  struct sock_filter all = {.code = BPF_RET, .k = 0xffff};
  packet_filter filter = {.len = below(2) != 0, .filter = &all};
  enum reflex_protocol protocol = (enum reflex_protocol)below(REFLEX_PROTOCOLS);
  uint32_t wire = below(WIRES);
  struct neighbor_port port = {.ifindex = ports[wire], .mac = {2, 0, 0, 0, 1, (uint8_t)wire}};
  uint32_t what = below(100);
  if (what < 6) reflex_attach(reflex, protocol, &port, &filter);
  else if (what < 7) close(reflex_detach(reflex, protocol, port.ifindex));
  else if (what < 15) reflex_set_filter(reflex, protocol, port.ifindex, &filter);
  else if (what < 35) swap(protocol, ports);
  else if (what < 45) reflex_send(reflex, protocol, port.ifindex, frame, sizeof frame);
  else if (what < 60) reflex_confirm(reflex, last_pause);
  else if (what < 70) reflex_beat(reflex, below(3) * 500);
  else look(protocol);
  if (below(300) == 0) usleep(below(2000));
  if (below(5000) == 0) set_cable(NEAR[wire], below(3) != 0);
}

int main(int count, char **arguments) {
  if (count != 3) return 2;
  random_state = (unsigned)atoi(arguments[2]);
  if (reflex_open(&reflex, 50, report, NULL) != 0) return 3;
  const int32_t ports[WIRES] = {(int32_t)if_nametoindex(NEAR[0]), (int32_t)if_nametoindex(NEAR[1])};
  pthread_t station;
  unsigned seed = random_state;
  pthread_create(&station, NULL, ask, &seed);
  time_t middle = time(NULL) + atoi(arguments[1]) / 2;
  time_t end = time(NULL) + atoi(arguments[1]);
  unsigned long calls = 0;
  for (; time(NULL) < middle; calls++) act(ports);
  reflex_beat(reflex, 1000);
  usleep(STANDSTILL_US);
  for (; time(NULL) < end; calls++) act(ports);
  stopping = true;
  void *answers = NULL;
  pthread_join(station, &answers);
  reflex_close(reflex);
  printf("%lu %lu\n", (unsigned long)answers, calls);
  return told > 0 ? 0 : 6;
}
