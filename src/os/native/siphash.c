// SPDX-License-Identifier: Apache-2.0
#include "siphash.h"

#define WORD_BYTES 8

/* Reads up to 8 bytes, little endian. */
static uint64_t read_word(const uint8_t *bytes, size_t len) {
  uint64_t word = 0;
  for (size_t i = 0; i < len; i++) word |= (uint64_t)bytes[i] << (8 * i);
  return word;
}

static uint64_t rotate(uint64_t word, unsigned bits) {
  return word << bits | word >> (64 - bits);
}

/* Applies SipRound, as the SipHash paper defines it, to the state `rounds` times. */
static void mix(uint64_t v[4], unsigned rounds) {
  for (unsigned i = 0; i < rounds; i++) {
    v[0] += v[1];
    v[2] += v[3];
    v[1] = rotate(v[1], 13) ^ v[0];
    v[3] = rotate(v[3], 16) ^ v[2];
    v[0] = rotate(v[0], 32);
    v[2] += v[1];
    v[0] += v[3];
    v[1] = rotate(v[1], 17) ^ v[2];
    v[3] = rotate(v[3], 21) ^ v[0];
    v[2] = rotate(v[2], 32);
  }
}

static void compress(uint64_t v[4], uint64_t word) {
  v[3] ^= word;
  mix(v, 2);
  v[0] ^= word;
}

uint64_t siphash(const uint8_t key[SIPHASH_KEY_BYTES], const uint8_t *bytes, size_t len) {
  uint64_t low = read_word(key, WORD_BYTES);
  uint64_t high = read_word(key + WORD_BYTES, WORD_BYTES);
  /* The initial state is the key XORed with the ASCII text "somepseudorandomlygeneratedbytes". */
  uint64_t v[4] = {low ^ 0x736f6d6570736575, high ^ 0x646f72616e646f6d, low ^ 0x6c7967656e657261,
                   high ^ 0x7465646279746573};

  size_t whole_words_len = len - len % WORD_BYTES;
  for (size_t at = 0; at < whole_words_len; at += WORD_BYTES) compress(v, read_word(bytes + at, WORD_BYTES));

  /* The final word holds the remaining bytes, and the length of the message in its top byte. */
  uint64_t remaining_bytes = read_word(bytes + whole_words_len, len - whole_words_len);
  compress(v, (uint64_t)len << 56 | remaining_bytes);

  /* Finalization, whose four rounds are the 4 in SipHash-2-4. */
  v[2] ^= 0xff;
  mix(v, 4);
  return v[0] ^ v[1] ^ v[2] ^ v[3];
}
