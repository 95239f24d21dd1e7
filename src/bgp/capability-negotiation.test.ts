// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { INITIAL_CAPABILITY_FALLBACK } from './capability-fallback.ts'
import { type BgpSessionConfig, buildLocalOpen, negotiateOpen } from './capability-negotiation.ts'
import type { BgpCapability, OpenMessage } from './codec/message-types.ts'

const config: BgpSessionConfig = {
  localAsn: 64_500,
  remoteAs: 64_501,
  routerId: 0x0a_00_00_01,
  holdMs: 90_000,
  keepaliveMs: null,
  connectMs: null,
  passive: false,
  families: ['ipv4', 'ipv6'],
  extendedNextHop: false,
  gracefulRestart: null,
  hostname: null,
}
const defaultOpenState = { restarting: false, fallback: INITIAL_CAPABILITY_FALLBACK }
const ipv4: BgpCapability = { type: 'multiprotocol', family: 'ipv4' }
const ipv6: BgpCapability = { type: 'multiprotocol', family: 'ipv6' }
const as4 = (asn: number): BgpCapability => ({ type: 'fourOctetAs', asn })
const peerOpen: OpenMessage = {
  type: 'open',
  asn: 64_501,
  holdSeconds: 180,
  routerId: 0x0a_00_00_02,
  capabilities: [ipv4, ipv6, as4(64_501)],
}
const negotiateWith = (
  overrides: Partial<BgpSessionConfig>,
  open: Partial<OpenMessage>,
  withoutCapabilities = false,
) => {
  const merged = { ...config, ...overrides }
  return negotiateOpen(
    merged,
    buildLocalOpen(merged, {
      restarting: false,
      fallback: { ...INITIAL_CAPABILITY_FALLBACK, step: withoutCapabilities ? 3 : 0 },
    }),
    {
      ...peerOpen,
      ...open,
    },
  )
}
const mustNegotiate = (
  overrides: Partial<BgpSessionConfig>,
  open: Partial<OpenMessage>,
  withoutCapabilities = false,
) => {
  const result = negotiateWith(overrides, open, withoutCapabilities)
  assert.ok(result.ok, result.ok ? '' : result.reason)
  return result.negotiated
}

// OPEN validation (RFC 4271 §6.2). The expected result is `ok` or the OPEN Message Error subcode.
const OPEN_CASES: Readonly<{
  name: string
  overrides: Partial<BgpSessionConfig>
  openFields: Partial<OpenMessage>
  expected: 'ok' | number
}>[] = [
  { name: 'the expected AS number', overrides: {}, openFields: {}, expected: 'ok' },
  { name: 'an unexpected AS number', overrides: { remoteAs: 64_502 }, openFields: {}, expected: 2 },
  {
    name: 'the expected 2-octet AS number and no 4-octet capability',
    overrides: {},
    openFields: { capabilities: [] },
    expected: 'ok',
  },
  {
    name: 'an unexpected 2-octet AS number and no 4-octet capability',
    overrides: {},
    openFields: { capabilities: [], asn: 1 },
    expected: 2,
  },
  {
    name: 'the expected 4-octet AS number',
    overrides: { remoteAs: 4_200_000_000 },
    openFields: { asn: 23_456, capabilities: [ipv4, as4(4_200_000_000)] },
    expected: 'ok',
  },
  {
    name: 'an unexpected 4-octet AS number',
    overrides: { remoteAs: 4_200_000_000 },
    openFields: { asn: 23_456, capabilities: [ipv4, as4(4_200_000_001)] },
    expected: 2,
  },
  {
    name: 'AS_TRANS and a small AS number in the 4-octet capability',
    overrides: {},
    openFields: { asn: 23_456 },
    expected: 'ok',
  },
  {
    name: 'the expected AS number only in the 4-octet capability (RFC 6793 §4.1)',
    overrides: {},
    openFields: { asn: 64_502 },
    expected: 'ok',
  },
  {
    name: 'the expected AS number only in the 2-octet field, and another in the 4-octet capability',
    overrides: {},
    openFields: { capabilities: [ipv4, as4(64_502)] },
    expected: 2,
  },
  {
    name: 'AS_TRANS and no 4-octet capability',
    overrides: { remoteAs: 'external' },
    openFields: { asn: 23_456, capabilities: [ipv4] },
    expected: 2,
  },
  {
    name: 'AS_TRANS in the 4-octet capability',
    overrides: { remoteAs: 'external' },
    openFields: { asn: 23_456, capabilities: [ipv4, as4(23_456)] },
    expected: 2,
  },
  {
    name: 'AS 0 (RFC 7607)',
    overrides: { remoteAs: 'external' },
    openFields: { asn: 0, capabilities: [ipv4] },
    expected: 2,
  },
  {
    name: 'AS 0 in the 4-octet capability (RFC 7607)',
    overrides: { remoteAs: 'external' },
    openFields: { asn: 23_456, capabilities: [ipv4, as4(0)] },
    expected: 2,
  },
  {
    name: 'a foreign AS when any external AS is expected',
    overrides: { remoteAs: 'external' },
    openFields: {},
    expected: 'ok',
  },
  {
    name: 'the local AS when an external AS is expected',
    overrides: { remoteAs: 'external' },
    openFields: { asn: 64_500, capabilities: [ipv4, as4(64_500)] },
    expected: 2,
  },
  {
    name: 'the local AS when an internal peer is expected',
    overrides: { remoteAs: 'internal' },
    openFields: { asn: 64_500, capabilities: [ipv4, as4(64_500)] },
    expected: 'ok',
  },
  {
    name: 'a foreign AS when an internal peer is expected',
    overrides: { remoteAs: 'internal' },
    openFields: {},
    expected: 2,
  },
  { name: 'router ID 0 (RFC 6286)', overrides: {}, openFields: { routerId: 0 }, expected: 3 },
  {
    name: 'the local router ID from another AS (RFC 6286)',
    overrides: {},
    openFields: { routerId: config.routerId },
    expected: 'ok',
  },
  {
    name: 'the local router ID from the local AS (RFC 6286)',
    overrides: { remoteAs: 'internal' },
    openFields: { asn: 64_500, capabilities: [], routerId: config.routerId },
    expected: 3,
  },
  { name: 'a multicast address as router ID', overrides: {}, openFields: { routerId: 0xe0_00_00_01 }, expected: 'ok' },
  { name: 'hold time 0', overrides: {}, openFields: { holdSeconds: 0 }, expected: 'ok' },
  { name: 'hold time 1 s', overrides: {}, openFields: { holdSeconds: 1 }, expected: 6 },
  { name: 'hold time 2 s', overrides: {}, openFields: { holdSeconds: 2 }, expected: 6 },
  { name: 'hold time 3 s', overrides: {}, openFields: { holdSeconds: 3 }, expected: 'ok' },
  {
    name: 'no common address family',
    overrides: {},
    openFields: { capabilities: [{ type: 'otherFamily', afi: 25, safi: 65 }, as4(64_501)] },
    expected: 7,
  },
  {
    name: 'no address families when only IPv6 is configured',
    overrides: { families: ['ipv6'] },
    openFields: { capabilities: [] },
    expected: 7,
  },
]
for (const { name, overrides, openFields, expected } of OPEN_CASES) {
  test(`negotiateOpen validates an OPEN with ${name} (result or error subcode: ${expected})`, () => {
    const result = negotiateWith(overrides, openFields)
    assert.equal(result.ok ? 'ok' : result.subcode, expected)
  })
}

test('negotiateOpen lists the missing capabilities in the error data (RFC 5492 §5)', () => {
  const result = negotiateWith({}, { capabilities: [{ type: 'otherFamily', afi: 25, safi: 65 }] })
  assert.deepEqual(result.ok ? null : [...result.data], [1, 4, 0, 1, 0, 1, 1, 4, 0, 2, 0, 1])
})

const rejection = negotiateWith({ remoteAs: 64_502 }, {})
test('negotiateOpen names the received and the expected AS number when they differ', () => {
  assert.equal(rejection.ok ? '' : rejection.reason, "the peer's OPEN has AS 64501, expected 64502")
})

const FAMILIES: Readonly<{
  name: string
  overrides: Partial<BgpSessionConfig>
  capabilities: readonly BgpCapability[]
  withoutCapabilities: boolean
  expected: string
}>[] = [
  { name: 'both', overrides: {}, capabilities: [ipv4, ipv6], withoutCapabilities: false, expected: 'ipv4 ipv6' },
  {
    name: 'the peer advertises only IPv4',
    overrides: {},
    capabilities: [ipv4],
    withoutCapabilities: false,
    expected: 'ipv4',
  },
  {
    name: 'the peer advertises no families',
    overrides: {},
    capabilities: [],
    withoutCapabilities: false,
    expected: 'ipv4',
  },
  {
    name: 'only IPv6 is configured',
    overrides: { families: ['ipv6'] },
    capabilities: [ipv4, ipv6],
    withoutCapabilities: false,
    expected: 'ipv6',
  },
  {
    name: 'the local OPEN has no capabilities',
    overrides: {},
    capabilities: [ipv4, ipv6],
    withoutCapabilities: true,
    expected: 'ipv4',
  },
]
for (const { name, overrides, capabilities, withoutCapabilities, expected } of FAMILIES) {
  test(`negotiateOpen selects address families (${name}): ${expected}`, () => {
    assert.equal(
      [...mustNegotiate(overrides, { capabilities }, withoutCapabilities).codecOptions.families].join(' '),
      expected,
    )
  })
}

test('negotiateOpen enables only the capabilities that both sides advertise', () => {
  const extended: BgpCapability[] = [{ type: 'extendedMessage' }, { type: 'extendedNextHop', family: 'ipv4' }]

  const all = mustNegotiate({ extendedNextHop: true }, { capabilities: [ipv4, as4(64_501), ...extended] })
  assert.deepEqual(all.codecOptions, {
    fourOctetAs: true,
    families: new Set(['ipv4']),
    extendedNextHop: new Set(['ipv4']),
    maxBytes: 65_535,
    internal: false,
  })

  const unwanted = mustNegotiate({}, { capabilities: [ipv4, as4(64_501), ...extended] })
  assert.equal(unwanted.codecOptions.extendedNextHop.size, 0)

  const none = mustNegotiate({ extendedNextHop: true }, { capabilities: [] })
  assert.deepEqual(none.codecOptions, {
    fourOctetAs: false,
    families: new Set(['ipv4']),
    extendedNextHop: new Set(),
    maxBytes: 4096,
    internal: false,
  })
  assert.deepEqual([none.peerRestart, none.notificationRestart], [null, false])
})

test('negotiateOpen selects the shorter hold time and a third of it as the keepalive interval', () => {
  const { holdMs, keepaliveMs } = mustNegotiate({ holdMs: 30_500 }, {})
  assert.deepEqual([holdMs, keepaliveMs], [30_000, 10_000])
})

const gracefulRestart = { restartSeconds: 120 }
test('negotiateOpen enables graceful restart on NOTIFICATION only if both sides set the N bit (RFC 8538)', () => {
  const restart: BgpCapability = {
    type: 'gracefulRestart',
    restarting: false,
    notification: true,
    restartSeconds: 60,
    families: [],
  }
  const capabilities = [ipv4, restart]
  assert.equal(mustNegotiate({ gracefulRestart }, { capabilities }).notificationRestart, true)
  assert.equal(mustNegotiate({}, { capabilities }).notificationRestart, false)
  assert.equal(
    mustNegotiate({ gracefulRestart }, { capabilities: [ipv4, { ...restart, notification: false }] })
      .notificationRestart,
    false,
  )
})

test('buildLocalOpen advertises the default capabilities', () => {
  assert.deepEqual(buildLocalOpen(config, defaultOpenState), {
    type: 'open',
    asn: 64_500,
    holdSeconds: 90,
    routerId: config.routerId,
    capabilities: [
      ipv4,
      ipv6,
      { type: 'routeRefresh' },
      { type: 'extendedMessage' },
      { type: 'gracefulRestart', restarting: false, notification: false, restartSeconds: 0, families: [] },
      as4(64_500),
    ],
  })
})

test('buildLocalOpen rounds the hold time down to seconds and caps it at 65,535', () => {
  const holdTimes = [3999, 65_535_000, 86_400_000].map(
    (holdMs) => buildLocalOpen({ ...config, holdMs }, defaultOpenState).holdSeconds,
  )
  assert.deepEqual(holdTimes, [3, 65_535, 65_535])
})

test('buildLocalOpen advertises all optional capabilities when they are configured', () => {
  const all: BgpSessionConfig = {
    ...config,
    localAsn: 4_200_000_000,
    extendedNextHop: true,
    gracefulRestart,
    hostname: 'node1',
  }

  const { asn, capabilities } = buildLocalOpen(all, { restarting: true, fallback: INITIAL_CAPABILITY_FALLBACK })

  assert.equal(asn, 23_456)
  assert.deepEqual(capabilities.slice(3), [
    { type: 'extendedNextHop', family: 'ipv4' },
    { type: 'extendedMessage' },
    {
      type: 'gracefulRestart',
      restarting: true,
      notification: true,
      restartSeconds: 120,
      families: [
        { family: 'ipv4', preserved: true },
        { family: 'ipv6', preserved: true },
      ],
    },
    as4(4_200_000_000),
    { type: 'hostname', host: 'node1', domain: '' },
  ])
})

test('buildLocalOpen sends no capabilities at the last fallback step (RFC 5492 §3)', () => {
  assert.deepEqual(
    buildLocalOpen(config, { restarting: false, fallback: { ...INITIAL_CAPABILITY_FALLBACK, step: 3 } }).capabilities,
    [],
  )
})
