// SPDX-License-Identifier: Apache-2.0
#include "forwarding-sets.h"

const char *const TARGETS[MAX_TARGETS] = {"to_first", "to_next", "to_owner"};
const char *const ADDRESS_TARGETS[MAX_TARGETS] = {"address_to_first", "address_to_next", "address_to_owner"};
const char *const INTERFACES[ENTRY_ASYMMETRIC + 1] = {
    [ENTRY_INGRESS] = "ingress_links", [ENTRY_TRANSIT] = "transit_links", [ENTRY_ASYMMETRIC] = "asymmetric_links"};

static const struct entry_set ADDRESS_SETS[] = {
    {.name = ADDRESSES, .type = ENTRY_BUCKET_ZERO, .field = FIELD_LISTED},
    {.name = BALANCED, .type = ENTRY_BALANCED, .field = FIELD_LISTED},
    {.name = AFFINITY, .type = ENTRY_AFFINITY, .field = FIELD_LISTED},
    {.name = HOLD, .type = ENTRY_HOLD, .field = FIELD_LISTED},
    {.name = REJECTED, .type = ENTRY_PORT, .field = FIELD_LISTED},
};
#define ADDRESS_SET_COUNT (sizeof ADDRESS_SETS / sizeof *ADDRESS_SETS)

/*
 * The user data of `nft` consists of attributes with one byte each for type and length. Numbers are written
 * little-endian, like on all machines that we build for.
 */
#define ATTRIBUTE(type, ...) type, sizeof((uint8_t[]){__VA_ARGS__}), __VA_ARGS__
#define NUMBER(type, value) ATTRIBUTE(type, (value) & 0xff, (value) >> 8, 0, 0)
#define EXPRESSION(type, kind, ...) ATTRIBUTE(type, NUMBER(0, kind), ATTRIBUTE(1, __VA_ARGS__))

enum { DATA_BYTE_ORDER = 1, KEY_TYPEOF = 3, DATA_TYPEOF = 4 };

enum { NETWORK_ORDER = 2, KIND_PAYLOAD = 7, KIND_CONCATENATION = 13, KIND_NUMGEN = 23 };

/*
 * Adds a map that `nft` lists as `typeof ip daddr . numgen inc mod 256 : ip daddr`. A hash has no named type, so nft
 * could not otherwise load a saved ruleset. `numgen` stands for any integer, because nft 1.0.6 crashes on `jhash` here.
 */
static void add_bucket_map(const struct family *family, const char *name) {
  /* The numbers that nft has for the IP header and its destination field. */
  bool is_ipv4 = family->number == NFPROTO_IPV4;
  uint8_t header = is_ipv4 ? 12 : 13;
  uint8_t field = is_ipv4 ? 12 : 9;

  /*
   * The attributes spell out the `typeof` above. Their types are positions: the parts of the key, the header and field
   * of a payload, and the mode, modulus and offset of `numgen`.
   */
  const uint8_t user_data[] = {
      NUMBER(DATA_BYTE_ORDER, NETWORK_ORDER),
      EXPRESSION(KEY_TYPEOF, KIND_CONCATENATION, EXPRESSION(0, KIND_PAYLOAD, NUMBER(0, header), NUMBER(1, field)),
                 EXPRESSION(1, KIND_NUMGEN, NUMBER(0, NFT_NG_INCREMENTAL), NUMBER(1, BUCKETS), NUMBER(2, 0))),
      EXPRESSION(DATA_TYPEOF, KIND_PAYLOAD, NUMBER(0, header), NUMBER(1, field)),
  };

  add_address_map(family, name, CONCAT_TYPE(family->address_type, TYPE_INTEGER),
                  family->destination.length + sizeof(uint32_t));
  nft_bytes(NFTA_SET_USERDATA, user_data, sizeof user_data);
}

void add_bucket_maps(const struct family *family) {
  for (int target = 0; target < MAX_TARGETS; target++) add_bucket_map(family, TARGETS[target]);
}

void delete_bucket_maps(const struct family *family) {
  add_bucket_maps(family); /* deleting a missing map would fail the transaction */
  for (int target = 0; target < MAX_TARGETS; target++) {
    nft_message(NFT_MSG_DELSET);
    nft_name(NFTA_SET_NAME, TARGETS[target]);
  }
}

void add_forwarding_sets(const struct family *family) {
  /* The sets of the Services' ports are keyed by address and port. */
  uint32_t length = family->destination.length;
  uint32_t with_port = CONCAT_TYPE(family->address_type, TYPE_PORT);
  add_set(SERVICES, with_port, length + PADDED_PORT_BYTES, 0);
  add_set(ANY_SOURCE, with_port, length + PADDED_PORT_BYTES, 0);

  /* These maps and sets are keyed by the address alone. */
  for (int target = 0; target < MAX_TARGETS; target++) {
    add_address_map(family, ADDRESS_TARGETS[target], family->address_type, length);
  }
  for (size_t i = 0; i < ADDRESS_SET_COUNT; i++) add_set(ADDRESS_SETS[i].name, family->address_type, length, 0);

  /* Each kind of interface has a set, keyed by address and interface name. */
  for (int type = ENTRY_INGRESS; is_interface_type(type); type++) {
    add_set(INTERFACES[type], CONCAT_TYPE(family->address_type, TYPE_INTERFACE_NAME), length + INTERFACE_NAME_BYTES, 0);
  }

  /* Each prefix length of a source range has a set, keyed by address, port and source prefix. */
  for (uint32_t bits = PREFIX_STEP_BITS; bits <= 8 * length; bits += PREFIX_STEP_BITS) {
    add_set(format_source_set(bits), CONCAT_TYPE(with_port, family->address_type), 2 * length + PADDED_PORT_BYTES, 0);
  }

  /*
   * The rules fill the last two sets: the protocols whose copies have just left the node, and the forwarded connections
   * that have already been counted.
   */
  add_dynamic_set("leaving", TYPE_PROTOCOL, 1, /* size */ 1024, /* timeout_ms */ 1000);
  uint32_t connection = (with_port << (2 * TYPE_BITS)) | with_port; /* source and destination, each with its port */
  add_dynamic_set("connections", connection, 2 * (length + PADDED_PORT_BYTES),
                  /* size */ 65535, /* timeout_ms */ 900000);
}

/*
 * Describes which type of list entry, and which of its fields, each set or map of the forwarding table holds. Returns
 * the number of descriptions written to `sets`.
 */
size_t list_forwarding_sets(const struct family *family, struct entry_set sets[MAX_ENTRY_SETS]) {
  const struct entry_set bucket = {.type = ENTRY_BUCKET_ZERO};
  const struct entry_set port = {.type = ENTRY_PORT, .has_port = true};
  uint8_t length = (uint8_t)family->source.length;
  size_t count = 0;

  sets[count++] = name_entry_set(port, SERVICES, FIELD_LISTED);
  sets[count++] = name_entry_set(port, ANY_SOURCE, FIELD_EXTRA_SET(EXTRA_ANY_SOURCE));

  for (int target = 0; target < MAX_TARGETS; target++) {
    sets[count++] = name_entry_set(bucket, ADDRESS_TARGETS[target], FIELD_TARGET(target));
  }
  for (size_t i = 0; i < ADDRESS_SET_COUNT; i++) sets[count++] = ADDRESS_SETS[i];

  for (uint8_t type = ENTRY_INGRESS; is_interface_type(type); type++) {
    const struct entry_set link = {.type = type, .match_bytes = INTERFACE_NAME_BYTES};
    sets[count++] = name_entry_set(link, INTERFACES[type], FIELD_LISTED);
  }

  for (uint8_t bits = PREFIX_STEP_BITS; bits <= 8 * length; bits += PREFIX_STEP_BITS) {
    const struct entry_set range = {.type = ENTRY_SOURCE, .prefix_bits = bits, .has_port = true, .match_bytes = length};
    sets[count++] = name_entry_set(range, format_source_set(bits), FIELD_LISTED);
  }
  return count;
}

size_t list_balancing_sets(const struct family *family, struct entry_set sets[MAX_ENTRY_SETS]) {
  const struct entry_set bucket = {.type = ENTRY_BUCKET, .match_bytes = sizeof(uint32_t)};
  size_t count = list_forwarding_sets(family, sets);
  for (int target = 0; target < MAX_TARGETS; target++) {
    sets[count++] = name_entry_set(bucket, TARGETS[target], FIELD_TARGET(target));
  }
  return count;
}
