// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  advanceFallbackOnRejection,
  type CapabilityName,
  INITIAL_CAPABILITY_FALLBACK,
  NO_CAPABILITIES_FALLBACK_DELAY_MS,
  selectOmittedCapabilities,
} from './capability-fallback.ts'
import { buildNotification } from './fsm-state.ts'

const IPV6_ONLY: readonly CapabilityName[] = ['IPv6', 'route refresh', '4-octet AS', 'hostname']
const IPV4_ONLY: readonly CapabilityName[] = ['IPv4', ...IPV6_ONLY.slice(1)]
const [BASIC, LATE] = ['route refresh, hostname', NO_CAPABILITIES_FALLBACK_DELAY_MS]

/**
 * Each case lists the data and time of successive Unsupported Capability (2/7) NOTIFICATIONs, and the capabilities that
 * the next OPEN omits. The scenario tests cover complete sessions.
 */
const CASES: readonly Readonly<{
  name: string
  localCapabilities: readonly CapabilityName[]
  rejections: readonly (readonly [string, number])[]
  expected: string
}>[] = [
  {
    name: 'omits each capability that the peer rejects by name',
    localCapabilities: IPV4_ONLY,
    rejections: [
      ['4900', 0],
      ['0200', 0],
    ],
    expected: BASIC,
  },
  {
    name: 'advances a step if the peer names a capability that is already omitted',
    localCapabilities: IPV4_ONLY,
    rejections: [
      ['0200', 0],
      ['0200', 0],
    ],
    expected: BASIC,
  },
  {
    name: 'accepts a capability length that exceeds the error data',
    localCapabilities: IPV4_ONLY,
    rejections: [['02ff', 0]],
    expected: 'route refresh',
  },
  {
    name: 'advances a step if the peer names a family that was not advertised',
    localCapabilities: IPV4_ONLY,
    rejections: [['010400020001', 0]],
    expected: 'hostname',
  },
  {
    name: 'keeps IPv6 if it is the only family',
    localCapabilities: IPV6_ONLY,
    rejections: [['010400020001', 0]],
    expected: 'hostname',
  },
  {
    name: 'keeps families and 4-octet AS numbers just before one minute of rejections',
    localCapabilities: IPV4_ONLY,
    rejections: [
      ['', 0],
      ['', 0],
      ['', LATE - 1],
    ],
    expected: BASIC,
  },
  {
    name: 'omits all capabilities after one minute of rejections',
    localCapabilities: IPV4_ONLY,
    rejections: [
      ['', 0],
      ['', 0],
      ['', LATE],
    ],
    expected: IPV4_ONLY.join(', '),
  },
  {
    name: 'never sends an OPEN without capabilities for an IPv6-only session',
    localCapabilities: IPV6_ONLY,
    rejections: [
      ['', 0],
      ['', 0],
      ['', LATE],
    ],
    expected: '',
  },
]
for (const { name, localCapabilities, rejections, expected } of CASES) {
  test(`when a BGP peer rejects the local OPEN, the capability fallback ${name}`, () => {
    let fallback = INITIAL_CAPABILITY_FALLBACK
    for (const [at, [data, nowMs]] of rejections.entries()) {
      fallback = advanceFallbackOnRejection(fallback, {
        localCapabilities,
        response: buildNotification(2, 7, Buffer.from(data, 'hex')),
        attempts: at + 1,
        nowMs,
      })
    }
    assert.equal(selectOmittedCapabilities(fallback, localCapabilities).join(', '), expected)
  })
}
