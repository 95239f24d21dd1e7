// SPDX-License-Identifier: Apache-2.0
#include "forwarding-sets.h"

#include "admission.h"

const char *const HOP_TARGETS[MAX_HOPS] = {"hop0", "hop1", "hop2", "hop3"};
const char *const ICMP_TARGETS[MAX_HOPS] = {"icmp0", "icmp1", "icmp2", NULL}; /* ICMP errors have no return hop */
const char *const INTERFACES[ENTRY_ASYMMETRIC + 1] = {
    [ENTRY_INGRESS] = "ingress_links", [ENTRY_TRANSIT] = "transit_links", [ENTRY_ASYMMETRIC] = "asymmetric_links"};

void add_forwarding_sets(const struct family *family) {
  uint32_t length = family->destination.length;
  uint32_t with_port = family->address_type << 6 | TYPE_PORT;
  add_set(SERVICES, with_port, length + 4, 0);
  for (int hop = 0; hop < MAX_HOPS; hop++) add_address_map(family, HOP_TARGETS[hop], with_port, length + 4);
  add_set(ICMP_ADDRESSES, family->address_type, length, 0);
  for (int hop = 0; ICMP_TARGETS[hop]; hop++) add_address_map(family, ICMP_TARGETS[hop], family->address_type, length);
  add_set(REJECTED, family->address_type, length, 0);
  for (int type = ENTRY_INGRESS; is_interface_type(type); type++)
    add_set(INTERFACES[type], family->address_type << 6 | TYPE_INTERFACE_NAME, length + INTERFACE_NAME_BYTES, 0);
  add_set(ANY_SOURCE, with_port, length + 4, 0);
  for (uint32_t bits = PREFIX_STEP_BITS; bits <= 8 * length; bits += PREFIX_STEP_BITS)
    add_set(format_source_set(bits), with_port << 6 | family->address_type, 2 * length + 4, 0);
  add_rate_limit_sets();
  add_dynamic_set("leaving", TYPE_PROTOCOL, 1, 1024, 1);
  add_dynamic_set("connections", with_port << 12 | with_port, 2 * (length + 4), 65535, 900);
}

size_t list_forwarding_sets(const struct family *family, struct entry_set sets[MAX_ENTRY_SETS]) {
  const struct entry_set port = {.type = ENTRY_PORT, .has_port = true}, icmp = {.type = ENTRY_ICMP};
  uint8_t length = (uint8_t)family->source.length;
  size_t count = 0;
  sets[count++] = name_entry_set(port, SERVICES, FIELD_LISTED);
  sets[count++] = name_entry_set(port, ANY_SOURCE, FIELD_EXTRA_SET(EXTRA_ANY_SOURCE));
  sets[count++] = name_entry_set((struct entry_set){.type = ENTRY_PORT}, REJECTED, FIELD_LISTED);
  sets[count++] = name_entry_set(icmp, ICMP_ADDRESSES, FIELD_LISTED);
  for (int hop = 0; hop < MAX_HOPS; hop++) {
    sets[count++] = name_entry_set(port, HOP_TARGETS[hop], hop);
    if (ICMP_TARGETS[hop]) sets[count++] = name_entry_set(icmp, ICMP_TARGETS[hop], hop);
  }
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
