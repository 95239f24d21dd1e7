// SPDX-License-Identifier: Apache-2.0
#include "bfd.h"

#include <string.h>

#define YOUR_DISCRIMINATOR 8
#define FNV_PRIME 0x100000001b3ull
#define MIN_INTERVAL_WITH_SLACK_NS (16 * BFD_BATCH_DELAY_NS)
#define SECOND_NS 1000000000ull
#define MIN_INTERVAL_NS 1000000ull /* shorter intervals would keep the thread busy */

static uint32_t read32(const uint8_t *at) {
  return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
}

bool bfd_matches_peer(const struct bfd_peer *peer, const struct bfd_arrival *arrival) {
  if (arrival->socket != peer->socket || memcmp(arrival->from.ip, peer->to.ip, sizeof peer->to.ip) != 0) return false;
  if (peer->remote_port >= 0 && arrival->from.port != peer->remote_port) return false;
  if (arrival->len < YOUR_DISCRIMINATOR + sizeof(uint32_t)) return false;

  uint32_t discriminator = read32(arrival->bytes + YOUR_DISCRIMINATOR);
  return discriminator == 0 || discriminator == peer->discriminator;
}

bool bfd_has_discriminator(const uint8_t *bytes) {
  return read32(bytes + YOUR_DISCRIMINATOR) != 0;
}

bool bfd_matches_interface(const struct bfd_peer *peer, uint32_t ifindex) {
  return peer->ifindex == 0 || peer->ifindex == ifindex;
}

bool bfd_is_expected(const struct bfd_arrival *arrival, const uint8_t *expected, size_t len) {
  return len > 0 && arrival->len == len && memcmp(arrival->bytes, expected, len) == 0;
}

uint64_t bfd_random(uint64_t *state) {
  *state ^= *state >> 12;
  *state ^= *state << 25;
  *state ^= *state >> 27;
  return *state * 0x2545f4914f6cdd1dull;
}

uint64_t bfd_slack_ns(uint64_t interval_ns) {
  return interval_ns >= MIN_INTERVAL_WITH_SLACK_NS ? BFD_BATCH_DELAY_NS : 0;
}

/*
 * Shortens an interval by a random cut of at most 25%, and of at least 10% if the detect multiplier is 1 (RFC 5880
 * §6.8.7). Batching may send the packet early or late by the slack, so the range of the cut is narrowed by the slack at
 * both ends. For example, 100 ms with a slack of 3 ms is cut by 3 to 22 ms.
 */
uint64_t bfd_jitter_interval_ns(uint64_t interval_ns, uint32_t detect_mult, uint64_t random) {
  uint64_t slack = bfd_slack_ns(interval_ns);
  uint64_t max_cut = interval_ns / 4 - slack;
  uint64_t min_cut = (detect_mult == 1 ? interval_ns / 10 + 1 : 0) + slack;

  uint64_t span = max_cut > min_cut ? max_cut - min_cut : 0;
  uint64_t cut = min_cut + random % (span + 1);
  return interval_ns > MIN_INTERVAL_NS + cut ? interval_ns - cut : MIN_INTERVAL_NS;
}

bool bfd_allow(struct bfd_window *window, uint32_t limit, uint64_t now_ns) {
  if (window->count == 0 || now_ns - window->since_ns >= SECOND_NS) *window = (struct bfd_window){.since_ns = now_ns};
  if (window->count >= limit) return false;
  window->count++;
  return true;
}

/*
 * Applies the rate limits for unknown peers. To keep the memory fixed, the source address is hashed (FNV-1a with a
 * secret initial value), and the top bits of the hash select a slot. Sources in the same slot share its limit.
 */
bool bfd_allow_source(struct bfd_source_limiter *unknown_peers, const struct bfd_address *from, uint64_t now_ns) {
  uint64_t hash = unknown_peers->secret;
  for (size_t i = 0; i < sizeof from->ip; i++) hash = (hash ^ from->ip[i]) * FNV_PRIME;
  struct bfd_window *slot = &unknown_peers->slots[hash >> (64 - BFD_SLOT_BITS)];

  /* Check the per-source limit first, so that one source cannot exhaust the global limit. */
  return bfd_allow(slot, BFD_REPORTS_PER_SECOND, now_ns) &&
         bfd_allow(&unknown_peers->all, BFD_UNKNOWN_PER_SECOND, now_ns);
}
