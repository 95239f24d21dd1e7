// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORBIDDEN_NETWORKS } from '../src/fleet/forbidden-networks.ts'
import { findProtectedNetworks } from '../src/fleet/protected-networks.ts'
import { ADDRESS_BITS, formatIp, type Ip, parseIp } from '../src/net/ip.ts'
import { convertCidrToRange, parseCidr } from '../src/net/prefix.ts'
import { emitForbiddenAddressPattern } from './emit-forbidden-address-pattern.ts'

const PATTERN = new RegExp(emitForbiddenAddressPattern())

/**
 * The first and last address of each forbidden network, and every address that differs from one of them in a single
 * bit.
 */
const SAMPLES: readonly Ip[] = Object.keys(FORBIDDEN_NETWORKS).flatMap((text) => {
  const cidr = parseCidr(text)
  assert.ok(cidr, text)
  const { family, first, last } = convertCidrToRange(cidr)
  const flips = [0n, ...Array.from({ length: ADDRESS_BITS[family] }, (_, bit) => 1n << BigInt(bit))]
  return [first, last].flatMap((bits) => flips.map((flip) => ({ family, bits: bits ^ flip })))
})

function listNotations(ip: Ip): readonly string[] {
  const text = formatIp(ip)
  if (ip.family === 'ipv4') {
    const hex = `${(ip.bits >> 16n).toString(16)}:${(ip.bits & 0xffffn).toString(16)}`
    const padded = text.replaceAll(/\d+/g, (octet) => octet.padStart(3, '0'))
    return [text, padded, `::ffff:${text}`, `::ffff:${hex}`, `0:0:0:0:0:ffff:${hex}`, `64:ff9b::${hex}`]
  }
  const padded = ip.bits.toString(16).padStart(32, '0').match(/.{4}/g) ?? []
  const groups = padded.map((group) => Number.parseInt(group, 16).toString(16))
  const compressed = groups.flatMap((_, from) =>
    groups.flatMap((__, to) => {
      const isZero = to >= from && groups.slice(from, to + 1).every((group) => group === '0')
      return isZero ? `${groups.slice(0, from).join(':')}::${groups.slice(to + 1).join(':')}` : []
    }),
  )
  const dotted = `${groups.slice(0, 6).join(':')}:${formatIp({ family: 'ipv4', bits: ip.bits & 0xffff_ffffn })}`
  return [text.toUpperCase(), padded.join(':'), groups.join(':'), dotted, ...compressed]
}

test("the admission policy's pattern forbids the same addresses as the fleet controller", () => {
  for (const text of SAMPLES.map(formatIp)) {
    const ip = parseIp(text)
    assert.ok(ip)
    assert.equal(PATTERN.test(text), findProtectedNetworks(ip, []).length > 0, text)
  }
})

test("the admission policy's pattern matches every notation of a forbidden address", () => {
  const forbidden = SAMPLES.filter((ip) => findProtectedNetworks(ip, []).length > 0)
  for (const text of forbidden.flatMap(listNotations)) assert.ok(PATTERN.test(text), text)
})
