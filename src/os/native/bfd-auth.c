// SPDX-License-Identifier: Apache-2.0
#include "bfd-auth.h"

#define SEQUENCE_BYTES 8

static void write64(uint8_t *at, uint64_t value) {
  for (int i = 0; i < 8; i++) at[i] = (uint8_t)(value >> (56 - 8 * i));
}

static uint64_t read64(const uint8_t *at) {
  uint64_t value = 0;
  for (int i = 0; i < 8; i++) value = value << 8 | at[i];
  return value;
}

size_t bfd_auth_sign(const struct bfd_auth *auth, uint64_t sequence, uint8_t *bytes, size_t len) {
  write64(bytes + len, sequence);
  write64(bytes + len + SEQUENCE_BYTES, siphash(auth->send_key, bytes, len + SEQUENCE_BYTES));
  return len + BFD_AUTH_BYTES;
}

size_t bfd_auth_verify(struct bfd_auth *auth, const uint8_t *bytes, size_t len) {
  if (len <= BFD_AUTH_BYTES) return 0;

  size_t packet_len = len - BFD_AUTH_BYTES;
  uint64_t sequence = read64(bytes + packet_len);
  if (sequence <= auth->last_sequence) return 0;

  uint64_t tag = read64(bytes + packet_len + SEQUENCE_BYTES);
  if (tag != siphash(auth->receive_key, bytes, packet_len + SEQUENCE_BYTES)) return 0;

  auth->last_sequence = sequence;
  return packet_len;
}
