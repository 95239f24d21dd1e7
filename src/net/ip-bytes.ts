// SPDX-License-Identifier: Apache-2.0
/** Conversions between IP addresses and their wire format. */
import { ADDRESS_BITS, type Ip, type IpFamily } from './ip.ts'

/** ::ffff:0:0, the prefix of IPv4-mapped IPv6 addresses. */
const IPV4_MAPPED_PREFIX = 0xffff_0000_0000n
/** The unspecified IPv6 address `::`, which is never assigned to a host. */
export const IPV6_UNSPECIFIED: Ip = { family: 'ipv6', bits: 0n }

/** Decodes an IPv4 or IPv6 address from the first 4 or 16 bytes, in network byte order. */
export function decodeIpFromBytes(bytes: Uint8Array, family: IpFamily): Ip {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (family === 'ipv4') return { family, bits: BigInt(view.getUint32(0)) }
  return { family, bits: (view.getBigUint64(0) << 64n) | view.getBigUint64(8) }
}

/** Encodes an IP address as 4 or 16 bytes in network byte order. */
export function encodeIpToBytes({ family, bits }: Ip): Uint8Array {
  const bytes = new Uint8Array(ADDRESS_BITS[family] >> 3)
  const view = new DataView(bytes.buffer)
  if (family === 'ipv4') {
    view.setUint32(0, Number(bits))
  } else {
    view.setBigUint64(0, bits >> 64n)
    view.setBigUint64(8, BigInt.asUintN(64, bits))
  }

  return bytes
}

/** Converts an IPv4 address to its IPv4-mapped form ::ffff:a.b.c.d. An IPv6 address is returned unchanged. */
export function mapToIpv6({ family, bits }: Ip): Ip {
  return { family: 'ipv6', bits: family === 'ipv4' ? bits + IPV4_MAPPED_PREFIX : bits }
}

/** Converts an IPv4-mapped IPv6 address to IPv4. Any other address is returned unchanged. */
export function unmapIpv4(ip: Ip): Ip {
  const isIpv4Mapped = ip.bits >> 32n === 0xffffn
  return isIpv4Mapped ? { family: 'ipv4', bits: ip.bits - IPV4_MAPPED_PREFIX } : ip
}
