// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  advanceFallbackOnRejection,
  type CapabilityName,
  LAST_FALLBACK_DELAY_MS,
  NO_CAPABILITY_FALLBACK,
  selectOmittedCapabilities,
} from './capability-fallback.ts'
import { buildNotification } from './fsm-state.ts'

const IPV6_ONLY: readonly CapabilityName[] = ['IPv6', 'route refresh', '4-octet AS', 'hostname']
const IPV4_ONLY: readonly CapabilityName[] = ['IPv4', ...IPV6_ONLY.slice(1)]
const [BASIC, LATE] = ['route refresh, hostname', LAST_FALLBACK_DELAY_MS]

/**
 * Each case lists the data and time of successive Unsupported Capability (2/7) NOTIFICATIONs, and the capabilities that
 * the next OPEN omits. The scenario tests cover complete sessions.
 */
const CASES: readonly (readonly [string, readonly CapabilityName[], readonly (readonly [string, number])[], string])[] =
  [
    [
      'omits each capability that the peer rejects by name',
      IPV4_ONLY,
      [
        ['4900', 0],
        ['0200', 0],
      ],
      BASIC,
    ],
    [
      'advances a step if the peer names a capability that is already omitted',
      IPV4_ONLY,
      [
        ['0200', 0],
        ['0200', 0],
      ],
      BASIC,
    ],
    ['accepts a capability length that exceeds the error data', IPV4_ONLY, [['02ff', 0]], 'route refresh'],
    [
      'advances a step if the peer names a family that was not advertised',
      IPV4_ONLY,
      [['010400020001', 0]],
      'hostname',
    ],
    ['keeps IPv6 if it is the only family', IPV6_ONLY, [['010400020001', 0]], 'hostname'],
    [
      'keeps families and 4-octet AS numbers just before one minute of rejections',
      IPV4_ONLY,
      [
        ['', 0],
        ['', 0],
        ['', LATE - 1],
      ],
      BASIC,
    ],
    [
      'omits all capabilities after one minute of rejections',
      IPV4_ONLY,
      [
        ['', 0],
        ['', 0],
        ['', LATE],
      ],
      IPV4_ONLY.join(', '),
    ],
    [
      'never sends an OPEN without capabilities for an IPv6-only session',
      IPV6_ONLY,
      [
        ['', 0],
        ['', 0],
        ['', LATE],
      ],
      '',
    ],
  ]
for (const [name, localCapabilities, rejections, expected] of CASES) {
  test(`BGP capability fallback ${name}`, () => {
    let fallback = NO_CAPABILITY_FALLBACK
    for (const [at, [data, nowMs]] of rejections.entries())
      fallback = advanceFallbackOnRejection(fallback, {
        localCapabilities,
        response: buildNotification(2, 7, Buffer.from(data, 'hex')),
        attempts: at + 1,
        nowMs,
      })
    assert.equal(selectOmittedCapabilities(fallback, localCapabilities).join(', '), expected)
  })
}
