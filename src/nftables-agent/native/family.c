// SPDX-License-Identifier: Apache-2.0
#include "family.h"

#include <linux/in.h>

#include "sets.h"

#define NETWORK NFT_PAYLOAD_NETWORK_HEADER
#define TRANSPORT NFT_PAYLOAD_TRANSPORT_HEADER

const struct family FAMILY[FAMILIES] = {
    [IPV4] = {NFPROTO_IPV4, {NETWORK, 12, 4}, {NETWORK, 16, 4}, {NETWORK, 8, 1}, 10, TYPE_IPV4, 4, 3,
              IPPROTO_ICMP, {3, 11, 12}, {TRANSPORT, 8 + 9, 1}, {NETWORK, 2, 2}}, /* RFC 792 */
    [IPV6] = {NFPROTO_IPV6, {NETWORK, 8, 16}, {NETWORK, 24, 16}, {NETWORK, 7, 1}, 0, TYPE_IPV6, 8, 4,
              IPPROTO_ICMPV6, {1, 2, 3, 4}, {TRANSPORT, 8 + 6, 1}, {NETWORK, 4, 2}}, /* RFC 4443 §3 */
};
