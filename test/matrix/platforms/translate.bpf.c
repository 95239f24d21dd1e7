// SPDX-License-Identifier: Apache-2.0
/*
 * tc programs that translate a Service's address as an eBPF data plane does. A packet that the node sends to the
 * Service goes straight to the Pod, and one that arrives from the Service is rewritten before the protocol handlers see
 * it. Define SERVICE and POD as IPv4 addresses in host byte order. The headers have no options.
 */
enum { ETHER_TYPE_AT = 12, IP_CHECKSUM_AT = 24, SOURCE_AT = 26, DESTINATION_AT = 30, TCP_CHECKSUM_AT = 50 };

enum { TC_ACT_OK = 0, BPF_F_PSEUDO_HDR = 0x10 };

/* The helpers of bpf-helpers(7), by number. */
static long (*const skb_store_bytes)(void *skb, unsigned at, const void *from, unsigned len, long flags) = (void *)9;
static long (*const l3_csum_replace)(void *skb, unsigned at, long from, long to, long size) = (void *)10;
static long (*const l4_csum_replace)(void *skb, unsigned at, long from, long to, long flags) = (void *)11;
static long (*const skb_load_bytes)(void *skb, unsigned at, void *to, unsigned len) = (void *)26;

[[gnu::always_inline]] static inline int translate(void *skb, unsigned at) {
  unsigned short type = 0;
  unsigned address = 0, pod = __builtin_bswap32(POD);
  skb_load_bytes(skb, ETHER_TYPE_AT, &type, sizeof type);
  skb_load_bytes(skb, at, &address, sizeof address);
  if (type != __builtin_bswap16(0x0800) || address != __builtin_bswap32(SERVICE)) return TC_ACT_OK;
  l4_csum_replace(skb, TCP_CHECKSUM_AT, address, pod, BPF_F_PSEUDO_HDR | sizeof pod);
  l3_csum_replace(skb, IP_CHECKSUM_AT, address, pod, sizeof pod);
  skb_store_bytes(skb, at, &pod, sizeof pod, 0);
  return TC_ACT_OK;
}

[[gnu::section("egress")]] int translate_destination(void *skb) {
  return translate(skb, DESTINATION_AT);
}

[[gnu::section("ingress")]] int translate_source(void *skb) {
  return translate(skb, SOURCE_AT);
}
