// SPDX-License-Identifier: Apache-2.0
/* The sizes of addresses in packets and in the addon's arguments. */
#ifndef METALLB_ADDRESS_H
#define METALLB_ADDRESS_H

#define MAC_BYTES 6
#define IPV4_BYTES 4
#define IPV6_BYTES 16

/* An IPv4-mapped IPv6 address is this prefix, followed by the IPv4 address (RFC 4291 §2.5.5.2). */
#define MAPPED_PREFIX "\0\0\0\0\0\0\0\0\0\0\xff\xff"
#define MAPPED_PREFIX_BYTES 12

#endif
