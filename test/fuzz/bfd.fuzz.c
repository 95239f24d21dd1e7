// SPDX-License-Identifier: Apache-2.0
/*
 * libFuzzer target for bfd.c, bfd-auth.c, siphash.c and bfd-echo-frame.c in src/os/native. The first 32 bytes are
 * parameters for the session and the clock; the rest is a packet. All buffers are exactly sized, so that
 * AddressSanitizer detects off-by-one reads.
 */
#include <stdlib.h>
#include <string.h>

#include "../../src/os/native/bfd-echo-frame.h"
#include "../../src/os/native/bfd.h"

#define NUMBERS 32

static void require(bool holds) {
  if (!holds) abort();
}

static uint64_t number(const uint8_t *data, size_t at, size_t bytes) {
  uint64_t value = 0;
  for (size_t i = 0; i < bytes; i++) value = value << 8 | data[at + i];
  return value;
}

/* Reference implementation: a packet of the session has the session's discriminator or 0. */
static bool may_be_for(const struct bfd_peer *peer, const struct bfd_arrival *arrival) {
  if (arrival->len < 12) return false;
  uint64_t discriminator = number(arrival->bytes, 8, 4);
  return (discriminator == 0 || discriminator == peer->discriminator) &&
         (peer->remote_port < 0 || arrival->from.port == peer->remote_port);
}

static void try_packet(const uint8_t *data, const uint8_t *bytes, size_t len) {
  struct bfd_peer peer = {.socket = data[0] & 1, .remote_port = (int32_t)number(data, 1, 2) - 1};
  peer.discriminator = (uint32_t)number(data, 3, 4);
  struct bfd_arrival arrival = {.socket = 0, .ttl = data[7], .bytes = bytes, .len = len};
  arrival.from.port = (uint16_t)number(data, 8, 2);
  peer.to.ip[15] = data[10] & 1;
  bool is_for = bfd_matches_peer(&peer, &arrival);
  require(is_for == (peer.socket == 0 && peer.to.ip[15] == 0 && may_be_for(&peer, &arrival)));
  require(bfd_is_expected(&arrival, bytes, len) == (len > 0));
  require(!bfd_is_expected(&arrival, bytes, len > 0 ? len - 1 : 0));
}

static void try_jitter(const uint8_t *data) {
  uint64_t interval = number(data, 11, 4) * 1000;
  uint32_t mult = data[15];
  uint64_t state = number(data, 16, 8) | 1;
  uint64_t jittered = bfd_jitter_interval_ns(interval, mult, bfd_random(&state));
  require(state != 0 && jittered >= 1000000);
  if (interval <= 2000000) return; /* the minimum interval applies */
  uint64_t slack = bfd_slack_ns(interval);
  require(jittered - slack >= interval - interval / 4 && jittered + slack <= interval);
  require(mult != 1 || jittered + slack <= interval / 10 * 9 + 9);
}

/* Checks that one source stays within its rate limit for any clock value. */
static void try_limits(const uint8_t *data) {
  struct bfd_source_limiter *unknown_peers = calloc(1, sizeof *unknown_peers);
  require(unknown_peers != nullptr);
  unknown_peers->secret = number(data, 16, 8);
  struct bfd_address from = {};
  memcpy(from.ip, data + 8, 16);
  uint64_t now = number(data, 24, 8);
  unsigned passed = 0;
  for (int i = 0; i < 3 * BFD_REPORTS_PER_SECOND; i++)
    passed += bfd_allow_source(unknown_peers, &from, now + (uint64_t)i);
  require(passed <= 2 * BFD_REPORTS_PER_SECOND && passed >= BFD_REPORTS_PER_SECOND);
  free(unknown_peers);
}

static uint32_t sum_words(const uint8_t *bytes, size_t len) {
  uint32_t sum = 0;
  for (size_t i = 0; i < len; i++) sum += (uint32_t)bytes[i] << (i % 2 == 0 ? 8 : 0);
  while (sum >> 16) sum = (sum & 0xffff) + (sum >> 16);
  return sum;
}

/* Checks that a looped-back packet differs from the original only in its TTL and the matching checksum. */
static void try_frame(const uint8_t *bytes, size_t len) {
  struct bfd_echo_frame frame;
  if (!bfd_read_echo_frame(bytes, len, &frame)) return;
  require(frame.frame_len <= len && frame.bytes >= bytes + 28 && frame.bytes + frame.len <= bytes + frame.frame_len);
  require(bytes[0] >> 4 == 4 && bytes[9] == 17 && number(frame.bytes - 6, 0, 2) == BFD_ECHO_PORT);
  uint8_t *aged = malloc(len);
  require(aged != nullptr);
  memcpy(aged, bytes, len);
  bfd_decrement_ttl(aged);
  require(aged[8] == (frame.ttl == 0 ? 0 : frame.ttl - 1));
  size_t header = (size_t)(bytes[0] & 15) * 4;
  require(sum_words(bytes, header) != 0xffff || sum_words(aged, header) == 0xffff);
  aged[8] = bytes[8];
  memcpy(aged + 10, bytes + 10, 2);
  require(memcmp(aged, bytes, len) == 0);
  free(aged);
}

/*
 * Checks that an echo packet round-trips its discriminator and nonce, bare and in a frame, and matches no other
 * session.
 */
static void try_echo(const uint8_t *data, const uint8_t *bytes, size_t len) {
  uint8_t echo[BFD_ECHO_BYTES];
  uint8_t whole[BFD_ECHO_FRAME_BYTES];
  struct bfd_echo_frame frame;
  uint32_t discriminator = (uint32_t)number(data, 3, 4);
  uint64_t secret = number(data, 16, 8);
  bfd_write_echo(echo, discriminator, secret);
  require(bfd_read_echo_nonce(echo, sizeof echo, discriminator) == secret);
  require(bfd_read_echo_nonce(echo, sizeof echo, discriminator + 1) == 0);
  require(bfd_read_echo_nonce(echo, sizeof echo - 1, discriminator) == 0);
  bfd_read_echo_nonce(bytes, len, discriminator);
  bfd_write_echo_frame(whole, data + 8, echo);
  require(bfd_read_echo_frame(whole, sizeof whole, &frame) && frame.ttl == 255 && frame.frame_len == sizeof whole);
  require(memcmp(frame.from, data + 8, 4) == 0 && memcmp(frame.to, data + 8, 4) == 0);
  require(bfd_read_echo_nonce(frame.bytes, frame.len, discriminator) == secret);
  require(sum_words(whole, 20) == 0xffff);
  uint8_t pseudo[12] = {0, 17, 0, 8 + BFD_ECHO_BYTES};
  memcpy(pseudo + 4, whole + 12, 8);
  uint32_t sum = sum_words(pseudo, sizeof pseudo) + sum_words(whole + 20, sizeof whole - 20);
  require((sum & 0xffff) + (sum >> 16) == 0xffff);
  bfd_decrement_ttl(whole);
  require(whole[8] == 254 && sum_words(whole, 20) == 0xffff);
  for (size_t cut = 0; cut < sizeof whole; cut++) require(!bfd_read_echo_frame(whole, cut, &frame));
}

/* Returns whether `bytes` is exactly what `sender` signs. */
static bool is_signed_by(const struct bfd_auth *sender, const uint8_t *bytes, size_t len) {
  if (len <= BFD_AUTH_BYTES) return false;
  size_t packet_len = len - BFD_AUTH_BYTES;
  uint8_t *expected = malloc(len);
  require(expected != nullptr);
  memcpy(expected, bytes, packet_len);
  bfd_auth_sign(sender, number(bytes, packet_len, 8), expected, packet_len);
  bool is_equal = memcmp(expected, bytes, len) == 0;
  free(expected);
  return is_equal;
}

/*
 * Checks that a signed packet verifies once, unmodified, at its recipient. The input can carry a valid signature too,
 * because libFuzzer copies the operands of comparisons into it.
 */
static void try_auth(const uint8_t *data, const uint8_t *bytes, size_t len) {
  struct bfd_auth ours = {.is_enabled = true};
  memcpy(ours.send_key, data, SIPHASH_KEY_BYTES);
  memcpy(ours.receive_key, data + 8, SIPHASH_KEY_BYTES);
  struct bfd_auth theirs = {.is_enabled = true};
  memcpy(theirs.send_key, ours.receive_key, SIPHASH_KEY_BYTES);
  memcpy(theirs.receive_key, ours.send_key, SIPHASH_KEY_BYTES);
  bool is_rejected = bfd_auth_verify(&ours, bytes, len) == 0 && ours.last_sequence == 0;
  require(is_rejected || is_signed_by(&theirs, bytes, len));
  uint64_t sequence = number(data, 24, 8) | 1;
  uint8_t *signed_packet = malloc(len + BFD_AUTH_BYTES);
  require(signed_packet != nullptr);
  if (len > 0) memcpy(signed_packet, bytes, len);
  size_t signed_len = bfd_auth_sign(&ours, sequence, signed_packet, len);
  require(signed_len == len + BFD_AUTH_BYTES && (len == 0 || memcmp(signed_packet, bytes, len) == 0));
  size_t at = data[7] % signed_len;
  signed_packet[at] ^= 1;
  require(bfd_auth_verify(&theirs, signed_packet, signed_len) == 0);
  signed_packet[at] ^= 1;
  require(bfd_auth_verify(&theirs, signed_packet, signed_len - 1) == 0);
  require(bfd_auth_verify(&theirs, signed_packet, signed_len) == len);
  require(bfd_auth_verify(&theirs, signed_packet, signed_len) == 0);
  free(signed_packet);
}

/* Reference vectors: the key is 00 to 0f, and entry n is the hash of the n bytes 00, 01, and so on. */
static const uint64_t SIPHASH_VECTORS[64] = {
    0x726fdb47dd0e0e31, 0x74f839c593dc67fd, 0x0d6c8009d9a94f5a, 0x85676696d7fb7e2d, 0xcf2794e0277187b7,
    0x18765564cd99a68d, 0xcbc9466e58fee3ce, 0xab0200f58b01d137, 0x93f5f5799a932462, 0x9e0082df0ba9e4b0,
    0x7a5dbbc594ddb9f3, 0xf4b32f46226bada7, 0x751e8fbc860ee5fb, 0x14ea5627c0843d90, 0xf723ca908e7af2ee,
    0xa129ca6149be45e5, 0x3f2acc7f57c29bdb, 0x699ae9f52cbe4794, 0x4bc1b3f0968dd39c, 0xbb6dc91da77961bd,
    0xbed65cf21aa2ee98, 0xd0f2cbb02e3b67c7, 0x93536795e3a33e88, 0xa80c038ccd5ccec8, 0xb8ad50c6f649af94,
    0xbce192de8a85b8ea, 0x17d835b85bbb15f3, 0x2f2e6163076bcfad, 0xde4daaaca71dc9a5, 0xa6a2506687956571,
    0xad87a3535c49ef28, 0x32d892fad841c342, 0x7127512f72f27cce, 0xa7f32346f95978e3, 0x12e0b01abb051238,
    0x15e034d40fa197ae, 0x314dffbe0815a3b4, 0x027990f029623981, 0xcadcd4e59ef40c4d, 0x9abfd8766a33735c,
    0x0e3ea96b5304a7d0, 0xad0c42d6fc585992, 0x187306c89bc215a9, 0xd4a60abcf3792b95, 0xf935451de4f21df2,
    0xa9538f0419755787, 0xdb9acddff56ca510, 0xd06c98cd5c0975eb, 0xe612a3cb9ecba951, 0xc766e62cfcadaf96,
    0xee64435a9752fe72, 0xa192d576b245165a, 0x0a8787bf8ecb74b2, 0x81b3e73d20b49b6f, 0x7fa8220ba3b2ecea,
    0x245731c13ca42499, 0xb78dbfaf3a8d83bd, 0xea1ad565322a1a0b, 0x60e61c23a3795013, 0x6606d7e446282b93,
    0x6ca4ecb15c5f91e1, 0x9f626da15c9625f3, 0xe51b38608ef25f57, 0x958a324ceb064572,
};

int LLVMFuzzerInitialize([[maybe_unused]] int *count, [[maybe_unused]] char ***arguments) {
  uint8_t bytes[64];
  for (uint8_t i = 0; i < sizeof bytes; i++) bytes[i] = i;
  for (size_t len = 0; len < sizeof bytes; len++) require(siphash(bytes, bytes, len) == SIPHASH_VECTORS[len]);
  return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (size < NUMBERS) return 0;
  size_t len = size - NUMBERS;
  uint8_t *bytes = malloc(len ? len : 1);
  require(bytes != nullptr);
  memcpy(bytes, data + NUMBERS, len);
  try_packet(data, bytes, len);
  try_jitter(data);
  try_limits(data);
  try_frame(bytes, len);
  try_echo(data, bytes, len);
  try_auth(data, bytes, len);
  free(bytes);
  return 0;
}
