// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { notification } from './fsm-state.ts'
import { afterRefusal, type Feature, FULL_OFFER, leftOutBy, REFUSING_MS } from './offer.ts'

const SIX: readonly Feature[] = ['IPv6', 'route refresh', '4-octet AS', 'hostname']
const FOUR: readonly Feature[] = ['IPv4', ...SIX.slice(1)]
const [BASIC, LATE] = ['route refresh, hostname', REFUSING_MS]

/** The data of each 2/7 with its time, and what the next OPEN leaves out. test/scenarios/ has whole sessions. */
const CASES: readonly (readonly [string, readonly Feature[], readonly (readonly [string, number])[], string])[] = [
  [
    'one named after the other',
    FOUR,
    [
      ['4900', 0],
      ['0200', 0],
    ],
    BASIC,
  ],
  [
    'a name that is left out already counts as none',
    FOUR,
    [
      ['0200', 0],
      ['0200', 0],
    ],
    BASIC,
  ],
  ['a length beyond the data', FOUR, [['02ff', 0]], 'route refresh'],
  ['a family that we do not offer', FOUR, [['010400020001', 0]], 'hostname'],
  ['the only family, if it is IPv6', SIX, [['010400020001', 0]], 'hostname'],
  [
    'just before the minute',
    FOUR,
    [
      ['', 0],
      ['', 0],
      ['', LATE - 1],
    ],
    BASIC,
  ],
  [
    'after the minute',
    FOUR,
    [
      ['', 0],
      ['', 0],
      ['', LATE],
    ],
    FOUR.join(', '),
  ],
  [
    'IPv6 alone is never tried without capabilities',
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
  test(`refusals, ${name}`, () => {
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
