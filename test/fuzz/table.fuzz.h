// SPDX-License-Identifier: Apache-2.0
/*
 * Input format of the fuzz targets for arp.c and ndp.c: one byte for the number of addresses in the table, two bytes
 * per address (increment, interfaces), one byte of frame flags, and then the frame. All buffers are exactly sized, so
 * that AddressSanitizer detects off-by-one reads.
 */
#include <stdlib.h>
#include <string.h>

#include "../../src/os/native/neighbor-table.h"

#define TABLE_MAX 16
#define KEY_MAX 16

static const struct neighbor_interface INTERFACE = {.ifindex = 2, .mac = {2, 0, 0, 0, 0, 10}};

struct input {
  struct neighbor_table table;
  struct neighbor_frame frame;
};

static inline void require(bool holds) {
  if (!holds) abort();
}

static void *copy_exact(const void *from, size_t bytes) {
  void *copy = malloc(bytes ? bytes : 1);
  require(copy != nullptr);
  if (bytes > 0) memcpy(copy, from, bytes);
  return copy;
}

/* Builds a table whose addresses ascend from `first` in their last byte. Returns false if the input is too short. */
static bool read_input(struct input *input, const uint8_t *data, size_t size, const uint8_t *first, size_t key_bytes) {
  size_t len = size > 0 ? data[0] % (TABLE_MAX + 1) : 0;
  if (size < 2 + 2 * len) return false;
  uint8_t keys[TABLE_MAX * KEY_MAX];
  uint32_t firsts[TABLE_MAX], counts[TABLE_MAX];
  const int32_t indexes[] = {1, 2, 3};
  uint8_t last = first[key_bytes - 1];
  for (size_t i = 0; i < len; i++) {
    last = (uint8_t)(last + data[1 + 2 * i]); /* an increment of 0 or an overflow makes the table invalid */
    memcpy(keys + i * key_bytes, first, key_bytes);
    keys[(i + 1) * key_bytes - 1] = last;
    firsts[i] = data[2 + 2 * i] & 8 ? NEIGHBOR_ALL_INTERFACES : data[2 + 2 * i] & 3;
    counts[i] = data[2 + 2 * i] >> 4;
  }
  const uint8_t *rest = data + 1 + 2 * len;
  size_t frame_len = size - 2 - 2 * len;
  *input = (struct input){
      .table = {copy_exact(keys, len * key_bytes), key_bytes, copy_exact(firsts, 4 * len), copy_exact(counts, 4 * len),
                len, copy_exact(indexes, sizeof indexes), 3},
      .frame = {copy_exact(rest + 1, frame_len), frame_len, rest[0] & 1},
  };
  return true;
}

static void free_input(struct input *input) {
  free((void *)input->table.keys), free((void *)input->table.firsts), free((void *)input->table.counts);
  free((void *)input->table.ifindexes), free((void *)input->frame.bytes);
}
