// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { notification } from './fsm-state.ts'
import { afterRefusal, type Feature, FULL_OFFER, leftOutBy, REFUSING_MS } from './offer.ts'

const SIX: readonly Feature[] = ['IPv6', 'route refresh', '4-octet AS', 'hostname']
const FOUR: readonly Feature[] = ['IPv4', ...SIX.slice(1)]
const [BASIC, LATE] = ['route refresh, hostname', REFUSING_MS]

/**
 * Each case lists the data and time of successive Unsupported Capability (2/7) NOTIFICATIONs, and the capabilities that
 * the next OPEN omits. The scenario tests cover complete sessions.
 */
const CASES: readonly (readonly [string, readonly Feature[], readonly (readonly [string, number])[], string])[] = [
  [
    'omits each capability that the peer rejects by name',
    FOUR,
    [
      ['4900', 0],
      ['0200', 0],
    ],
    BASIC,
  ],
  [
    'advances a step if the peer names a capability that is already omitted',
    FOUR,
    [
      ['0200', 0],
      ['0200', 0],
    ],
    BASIC,
  ],
  ['accepts a capability length that exceeds the error data', FOUR, [['02ff', 0]], 'route refresh'],
  ['advances a step if the peer names a family that was not advertised', FOUR, [['010400020001', 0]], 'hostname'],
  ['keeps IPv6 if it is the only family', SIX, [['010400020001', 0]], 'hostname'],
  [
    'keeps families and 4-octet AS numbers just before one minute of rejections',
    FOUR,
    [
      ['', 0],
      ['', 0],
      ['', LATE - 1],
    ],
    BASIC,
  ],
  [
    'omits all capabilities after one minute of rejections',
    FOUR,
    [
      ['', 0],
      ['', 0],
      ['', LATE],
    ],
    FOUR.join(', '),
  ],
  [
    'never sends an OPEN without capabilities for an IPv6-only session',
    SIX,
    [
      ['', 0],
      ['', 0],
      ['', LATE],
    ],
    '',
  ],
]
for (const [name, ours, refusals, expected] of CASES) {
  test(`BGP capability fallback ${name}`, () => {
    let offer = FULL_OFFER
    for (const [at, [data, nowMs]] of refusals.entries())
      offer = afterRefusal(offer, {
        ours,
        answer: notification(2, 7, Buffer.from(data, 'hex')),
        attempts: at + 1,
        nowMs,
      })
    assert.equal(leftOutBy(offer, ours).join(', '), expected)
  })
}
