// SPDX-License-Identifier: Apache-2.0
/* Match expressions that several rules share. `comparison` is one of NFT_CMP_*. */
#ifndef METALLB_MATCHES_H
#define METALLB_MATCHES_H

#include "family.h"

extern const struct field SOURCE_PORT;
extern const struct field PORT;

/* The TCP flags. */
enum { FIN = 1, SYN = 2, RST = 4, PSH = 8 };

/* The priorities of chains that run before and after those of any firewall. */
#define BEFORE_FIREWALLS (-500)
#define AFTER_FIREWALLS INT32_MAX

/* Matches if any of `bits` is set in the conntrack state or status. */
void if_conntrack(uint32_t key, uint32_t bits);
void if_destination_in(const struct family *family, const char *set);
/* `key` is NFT_META_IIF or NFT_META_OIF. */
void if_loopback(uint32_t key);
void if_protocol(uint8_t protocol);
void if_tcp(void);
void if_icmp(const struct family *family);
void if_echo_request(const struct family *family);
/* Match a TCP packet that has any, or none, of these flags. */
void if_any_tcp_flag(uint8_t flags);
void if_no_tcp_flag(uint8_t flags);
/* Matches a TCP segment that needs no acknowledgment of data, such as a keepalive. */
void if_no_data(const struct family *family);
void if_ttl(const struct family *family, uint32_t comparison, uint8_t ttl);
/* Matches until the lifetime of the rules expires. */
void if_alive(void);
/* Load the address, or the address and port, to which the client has connected, before any translation. */
void load_original_address(const struct family *family);
void load_original_destination(const struct family *family);
/* Loads the destination address and port of a TCP packet. */
void load_service(const struct family *family);

#endif
