// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type SearchReading, searchFindings } from './report.ts'

const counters = { found: 12, passed: 90, limited: 0, blocked: 0 }
const WELL: SearchReading = { finds: true, obstacle: null, limitation: null, fault: null, counters }
const RISK = { resetRisk: { service: 'shop/web', cause: 'tooManyNodes' } } as const
const blocked = (count: number) => ({ counters: { ...counters, blocked: count } })

const CASES: readonly (readonly [string, Partial<SearchReading>, Partial<SearchReading>, RegExp])[] = [
  ['all is well', {}, {}, /^connections 12 found$/],
  ['only the rule that rejects', {}, { finds: false }, /^$/],
  ['an obstacle', {}, { obstacle: 'IPVS' }, /^connectionsOff open connections are not kept: IPVS$/],
  ['the program starts again', {}, { fault: 'absent' }, /^connections 12 found$/],
  ['the program stays away', { fault: 'absent' }, { fault: 'absent' }, /^connectionsProgramMissing absent$/],
  [
    'a firewall drops the packets',
    blocked(1),
    blocked(2),
    /^connections 12 found,connectionsOff .* `ct state untracked` in OUTPUT$/,
  ],
  ['a limitation that has just begun', {}, { limitation: 'strict' }, /^connections 12 found$/],
  [
    'a limitation that lasts',
    { limitation: 'strict' },
    { limitation: 'strict' },
    /^connections 12 found,connectionsOff strict$/,
  ],
  ['a risk of resets that has just begun', {}, RISK, /^connections 12 found$/],
  ['a risk of resets that lasts', RISK, RISK, /,connectionsResetRisk a connection to shop\/web .* at most 4 nodes/],
  ['the firewall was opened', blocked(2), blocked(2), /^connections 12 found$/],
]
for (const [name, before, now, expected] of CASES) {
  test(`what a speaker reports: ${name}`, () => {
    const findings = searchFindings({ ...WELL, ...before }, { ...WELL, ...now })
    assert.match(findings.map(({ code, message }) => `${code} ${message}`).join(), expected)
  })
}
