// SPDX-License-Identifier: Apache-2.0
/*
 * Stress test of the BFD fast path and its thread under AddressSanitizer or ThreadSanitizer. It calls the API in random
 * order, with sessions that talk to each other in a private network namespace. Usage: `bfd-fast-path SECONDS SEED`.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "../../src/os/native/bfd-fast-path.h"

#define SOCKETS 8
#define SESSIONS 64
#define EVENTS 4096
#define MILLISECOND_NS 1000000ull

static struct bfd_fast_path *fast_path;
static int32_t sockets[SOCKETS];
static int32_t sessions[SESSIONS];
static uint64_t random_state;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct bfd_event events[EVENTS];
static size_t pending;
static unsigned long reported;

static uint32_t random_below(uint32_t limit) {
  return (uint32_t)(bfd_random(&random_state) >> 32) % limit;
}

static bool report([[maybe_unused]] void *context, const struct bfd_event *event) {
  pthread_mutex_lock(&lock);
  bool has_capacity = pending < EVENTS;
  if (has_capacity) events[pending++] = *event;
  pthread_mutex_unlock(&lock);
  return has_capacity;
}

static void consume_event(void) {
  struct bfd_event event;
  pthread_mutex_lock(&lock);
  bool has_one = pending > 0;
  if (has_one) event = events[--pending];
  pthread_mutex_unlock(&lock);
  if (!has_one) return;
  reported++;
  bfd_ack_event(fast_path, &event);
}

/* Builds an address on the loopback interface. Host 0 is the wildcard address. */
static struct bfd_address address(bool ipv4, uint8_t host, uint16_t port) {
  struct bfd_address result = {.port = port};
  if (ipv4) memcpy(result.ip, "\0\0\0\0\0\0\0\0\0\0\xff\xff", 12);
  if (ipv4 && host) result.ip[12] = 127;
  if (!ipv4 && host) result.ip[0] = 0xfd;
  result.ip[15] = host;
  return result;
}

static void open_socket(uint32_t at) {
  struct bfd_local local = {.at = address(at % 2, 0, (uint16_t)(3784 + at / 2)), .ttl = 255};
  if (at / 2 == 1) strcpy(local.device, "lo");
  bfd_close_socket(fast_path, sockets[at]);
  sockets[at] = bfd_open_socket(fast_path, &local);
}

static void open_session(uint32_t at) {
  uint32_t on = random_below(SOCKETS);
  struct bfd_peer peer = {.socket = sockets[on], .remote_port = -1, .discriminator = at + 1, .min_ttl = 255};
  struct bfd_origin origin = {.has_source = random_below(4) != 0};
  peer.to = address(on % 2, (uint8_t)(1 + random_below(8)), (uint16_t)(3784 + on / 2));
  memcpy(origin.source, address(on % 2, (uint8_t)(1 + random_below(8)), 0).ip, sizeof origin.source);
  if (random_below(2)) strcpy(origin.device, "lo");
  peer.auth.is_enabled = random_below(2); /* all sessions share the keys, so that some packets verify */
  bfd_close_session(fast_path, sessions[at]);
  sessions[at] = bfd_open_session(fast_path, &peer, &origin);
}

static void configure(int32_t session, uint32_t number) {
  uint8_t bytes[BFD_MAX_BYTES] = {[0] = (uint8_t)random_below(3), [11] = (uint8_t)random_below(SESSIONS + 1)};
  struct bfd_config config = {
      .generation = number, .packet = bytes, .expected = bytes, .detect_mult = 1 + random_below(3)};
  config.packet_len = random_below(3) ? 24 : random_below(BFD_MAX_BYTES + 2);
  config.expected_len = random_below(2) ? 24 : 0;
  config.interval_ns = random_below(50) * MILLISECOND_NS;
  config.detect_ns = random_below(40) * MILLISECOND_NS;
  config.send_now = random_below(2);
  bfd_configure(fast_path, session, &config);
  struct bfd_echo_config echo = {.generation = number, .interval_ns = random_below(30) * MILLISECOND_NS};
  echo.detect_ns = random_below(60) * MILLISECOND_NS;
  if (random_below(4) == 0) bfd_configure_echo(fast_path, session, &echo);
}

static void read_counters(int32_t session) {
  uint64_t counts[BFD_COUNTS];
  uint64_t of_session[BFD_SESSION_COUNTS];
  bfd_read(fast_path, counts);
  bfd_read_session(fast_path, session, of_session);
  bfd_read_silence_ns(fast_path, session);
  bfd_is_interface_deleted(fast_path, session);
  for (int fd = bfd_take_unused_fd(fast_path); fd >= 0; fd = bfd_take_unused_fd(fast_path)) close(fd);
}

static void call_random_function(uint32_t number) {
  uint32_t at = random_below(SESSIONS);
  uint32_t what = random_below(100);
  if (what < 1)
    open_socket(random_below(SOCKETS));
  else if (what < 5)
    open_session(at);
  else if (what < 30)
    configure(sessions[at], number);
  else if (what < 40)
    read_counters(sessions[at]);
  else if (what < 41)
    bfd_heartbeat(fast_path, random_below(3) * 500);
  else if (what < 50)
    bfd_send(fast_path, sessions[at], (const uint8_t[24]){[11] = 1}, 24);
  else
    consume_event();
  if (random_below(400) == 0) usleep(random_below(3000));
}

int main(int count, char **arguments) {
  if (count != 3) return 2;
  random_state = (uint64_t)atoll(arguments[2]) | 1;
  if (bfd_open(&fast_path, 20, report, nullptr) != 0) return 3;
  time_t end = time(nullptr) + atoi(arguments[1]);
  for (uint32_t i = 0; i < SOCKETS; i++) open_socket(i);
  for (uint32_t number = 0; time(nullptr) < end; number++) call_random_function(number);
  uint64_t counts[BFD_COUNTS];
  bfd_read(fast_path, counts);
  bfd_close(fast_path);
  printf("%lu %lu\n", (unsigned long)counts[BFD_SENT], reported);
  return 0;
}
