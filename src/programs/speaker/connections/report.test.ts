// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countForwarded, type SearchReading, searchFindings } from './report.ts'

const counters = { found: 12, passed: 90, limited: 0, blocked: 0 }
const WELL: SearchReading = { finds: true, obstacle: null, limitation: null, fault: null, counters }
const RISK = { resetRisk: { service: 'shop/web', cause: 'tooManyNodes' } } as const
const blocked = (count: number) => ({ counters: { ...counters, blocked: count } })

const CASES: readonly (readonly [string, Partial<SearchReading>, Partial<SearchReading>, RegExp])[] = [
  ['all is well', {}, {}, /^12 forwarded$/],
  ['only the rule that rejects', {}, { finds: false }, /^$/],
  ['an obstacle', {}, { obstacle: 'IPVS' }, /^connectionsOff open connections are not kept: IPVS$/],
  ['the program starts again', {}, { fault: 'absent' }, /^12 forwarded$/],
  ['the program stays away', { fault: 'absent' }, { fault: 'absent' }, /^connectionsProgramMissing absent$/],
  [
    'a firewall drops the packets',
    blocked(1),
    blocked(2),
    /^12 forwarded,connectionsOff .* `ct state untracked` in OUTPUT$/,
  ],
  ['a limitation that has just begun', {}, { limitation: 'strict' }, /^12 forwarded$/],
  [
    'a limitation that lasts',
    { limitation: 'strict' },
    { limitation: 'strict' },
    /^12 forwarded,connectionsOff strict$/,
  ],
  ['a risk of resets that has just begun', {}, RISK, /^12 forwarded$/],
  ['a risk of resets that lasts', RISK, RISK, /,connectionsResetRisk a connection to shop\/web .* at most 4 nodes/],
  ['the firewall was opened', blocked(2), blocked(2), /^12 forwarded$/],
]
for (const [name, before, now, expected] of CASES) {
  test(`what a speaker reports: ${name}`, () => {
    const findings = searchFindings({ ...WELL, ...before }, { ...WELL, ...now })
    const count = countForwarded({ ...WELL, ...before }, { ...WELL, ...now })
    const parts = findings.map(({ code, message }) => `${code} ${message}`)
    assert.match([...(count === null ? [] : [`${count} forwarded`]), ...parts].join(), expected)
  })
}
