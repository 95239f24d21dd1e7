// SPDX-License-Identifier: Apache-2.0
/** Property test: every BGP message that can be encoded decodes to the same value. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  FOUR_OCTET_AS_OPTIONS,
  IBGP_OPTIONS,
  TWO_OCTET_AS_OPTIONS,
} from '../../../test/framework/builders/bgp/bgp-vectors.ts'
import { ADDRESS_BITS } from '../../net/ip.ts'
import { type Cidr, maskIp } from '../../net/prefix.ts'
import { decodeBgpMessage, encodeBgpMessage } from './codec.ts'
import type {
  AddressFamily,
  BgpCapability,
  BgpMessage,
  CodecOptions,
  OpenMessage,
  PathAttributes,
  UpdateMessage,
} from './message-types.ts'

const EXTENDED_MESSAGES: CodecOptions = { ...IBGP_OPTIONS, maxBytes: 65_535 }
const uint32 = fc.integer({ min: 0, max: 0xffff_ffff })
const asn = fc.oneof(fc.integer({ min: 1, max: 0xffff_ffff }), fc.integer({ min: 1, max: 70_000 }))
const bytes = (maxLength: number) => fc.uint8Array({ maxLength })
const name = fc.string({ unit: fc.constantFrom('a', 'é', '–', '中', ' ', '"'), maxLength: 20 })
const family = fc.constantFrom<AddressFamily>('ipv4', 'ipv6')

function prefix(of: AddressFamily): fc.Arbitrary<Cidr> {
  return fc
    .tuple(fc.bigInt(0n, (1n << BigInt(ADDRESS_BITS[of])) - 1n), fc.integer({ min: 0, max: ADDRESS_BITS[of] }))
    .map(([bits, prefixBits]) => ({ family: of, first: maskIp({ family: of, bits }, prefixBits).bits, prefixBits }))
}

function prefixes(of: AddressFamily): fc.Arbitrary<Cidr[]> {
  return fc.array(prefix(of), { minLength: 1, maxLength: 20 })
}

const hop4 = fc.bigInt(0x0100_0000n, 0x7eff_ffffn).map((bits) => ({ family: 'ipv4' as const, bits }))
const hop6 = fc.bigInt(2n, (0xffn << 120n) - 1n).map((bits) => ({ family: 'ipv6' as const, bits }))
const hops6 = fc.array(hop6, { minLength: 1, maxLength: 2 })
const unique = (list: readonly number[]): number[] => [...new Set(list)].toSorted((one, other) => one - other)

function segments(types: readonly ('sequence' | 'set' | 'confedSequence' | 'confedSet')[]) {
  const asns = fc.array(asn, { minLength: 1, maxLength: 30 })
  return fc.array(fc.record({ type: fc.constantFrom(...types), asns }), { maxLength: 4 })
}

const large = fc.tuple(uint32, uint32, uint32).map((parts) => parts.join(':'))

function attributes(codecOptions: CodecOptions): fc.Arbitrary<PathAttributes> {
  const confederation = codecOptions.fourOctetAs ? (['confedSequence', 'confedSet'] as const) : []
  const optional = {
    med: uint32,
    atomicAggregate: fc.constant<true>(true),
    aggregator: fc.record({ asn, address: uint32 }),
    communities: fc.array(uint32, { minLength: 1, maxLength: 80 }).map(unique),
    largeCommunities: fc.array(large, { minLength: 1, maxLength: 1 }),
    unknown: fc
      .tuple(fc.integer({ min: 40, max: 127 }), fc.constantFrom(0xc0, 0xe0), bytes(300))
      .map(([code, flags, value]) => [{ flags, code, value }]),
    ...(codecOptions.internal && {
      localPref: uint32,
      originatorId: uint32,
      clusterList: fc.array(uint32, { minLength: 1, maxLength: 5 }),
    }),
  }
  const mandatory = {
    origin: fc.constantFrom('igp' as const, 'egp' as const, 'incomplete' as const),
    asPath: segments(['sequence', 'set', ...confederation]),
  }
  const requiredKeys = ['origin', 'asPath'] as const
  return fc.record({ ...mandatory, ...optional }, { requiredKeys: [...requiredKeys] })
}

function update(codecOptions: CodecOptions): fc.Arbitrary<UpdateMessage> {
  const ipv4Nlri = fc.record({
    family: fc.constant<AddressFamily>('ipv4'),
    nextHops: hop4.map((hop) => [hop]),
    prefixes: prefixes('ipv4'),
  })
  const over6 = fc.record({ family: fc.constant<AddressFamily>('ipv4'), nextHops: hops6, prefixes: prefixes('ipv4') })
  const ipv6 = fc.record({ family: fc.constant<AddressFamily>('ipv6'), nextHops: hops6, prefixes: prefixes('ipv6') })
  const withdrawal = (of: AddressFamily) => fc.record({ family: fc.constant(of), prefixes: prefixes(of) })
  const listed = fc
    .tuple(
      fc.option(ipv4Nlri),
      fc.option(fc.oneof(over6, ipv6)),
      fc.option(withdrawal('ipv4')),
      fc.option(withdrawal('ipv6')),
    )
    .filter((parts) => parts.some((part) => part !== null))
  return fc.tuple(listed, attributes(codecOptions)).map(([[first, second, withdrawn4, withdrawn6], found]) => {
    const reach = [first, second].filter((part) => part !== null)
    const unreach = [withdrawn4, withdrawn6].filter((part) => part !== null)
    return {
      type: 'update',
      reach,
      unreach,
      attributes: reach.length > 0 ? found : {},
      endOfRib: null,
      updateError: null,
    }
  })
}

const capability: fc.Arbitrary<BgpCapability> = fc.oneof(
  fc.record({ type: fc.constant('multiprotocol' as const), family }),
  fc.record({ type: fc.constant('otherFamily' as const), afi: fc.integer({ min: 3, max: 65_535 }), safi: fc.nat(255) }),
  fc.constantFrom(
    { type: 'routeRefresh' as const },
    { type: 'enhancedRouteRefresh' as const },
    { type: 'extendedMessage' as const },
    { type: 'extendedNextHop' as const, family: 'ipv4' as const },
  ),
  fc.record({ type: fc.constant('fourOctetAs' as const), asn }),
  fc.record({ type: fc.constant('hostname' as const), host: name, domain: name }),
  fc.record({ type: fc.constant('softwareVersion' as const), version: name.filter((text) => text !== '') }),
  fc.record({ type: fc.constant('unknown' as const), code: fc.integer({ min: 128, max: 255 }), value: bytes(255) }),
  fc.record({
    type: fc.constant('gracefulRestart' as const),
    restarting: fc.boolean(),
    notification: fc.boolean(),
    restartSeconds: fc.nat(4095),
    families: fc.array(fc.record({ family, preserved: fc.boolean() }), { maxLength: 3 }),
  }),
)
/**
 * Generates OPENs with at most one graceful restart and one extended next hop capability, because the codec drops or
 * merges duplicates.
 */
const open: fc.Arbitrary<OpenMessage> = fc.record({
  type: fc.constant('open' as const),
  asn: fc.integer({ min: 1, max: 65_535 }),
  holdSeconds: fc.oneof(fc.constant(0), fc.integer({ min: 3, max: 65_535 })),
  routerId: fc.integer({ min: 1, max: 0xffff_ffff }),
  capabilities: fc.uniqueArray(capability, {
    maxLength: 12,
    selector: (found) => (found.type === 'gracefulRestart' || found.type === 'extendedNextHop' ? found.type : found),
  }),
})

const notification = fc
  .record({ code: fc.nat(255).filter((code) => code !== 6), subcode: fc.nat(255), data: bytes(500) })
  .map((parts): BgpMessage => ({ type: 'notification', reason: '', ...parts }))
const refresh = fc
  .record({ family, subtype: fc.nat(255) })
  .map((parts): BgpMessage => ({ type: 'routeRefresh', afi: parts.family === 'ipv4' ? 1 : 2, safi: 1, ...parts }))
const endOfRib = family.map(
  (of): BgpMessage => ({ type: 'update', reach: [], unreach: [], attributes: {}, endOfRib: of, updateError: null }),
)

const PEER_CASES: Readonly<{ peerKind: string; codecOptions: CodecOptions }>[] = [
  { peerKind: 'an external peer', codecOptions: FOUR_OCTET_AS_OPTIONS },
  { peerKind: 'an internal peer', codecOptions: IBGP_OPTIONS },
  { peerKind: 'a peer with 2-octet AS numbers', codecOptions: TWO_OCTET_AS_OPTIONS },
  { peerKind: 'a peer with extended messages', codecOptions: EXTENDED_MESSAGES },
]
for (const { peerKind, codecOptions } of PEER_CASES) {
  test(`BGP messages round-trip through the codec for ${peerKind}`, async () => {
    const message: fc.Arbitrary<BgpMessage> = fc.oneof(
      { arbitrary: update(codecOptions), weight: 6 },
      open,
      notification,
      refresh,
      endOfRib,
    )
    await fc.assert(
      fc.property(message, (original) => {
        const written = encodeBgpMessage(original, codecOptions)
        // Records from fast-check have no prototype, whereas their clones do.
        assert.deepEqual(decodeBgpMessage(written, codecOptions), structuredClone(original))
      }),
      { numRuns: 500 },
    )
  })
}
