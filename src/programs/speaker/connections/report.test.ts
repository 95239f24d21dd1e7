// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countForwarded, type SearchReading, searchFindings } from './report.ts'

const counters = { found: 12, passed: 90, limited: 0, blocked: 0 }
const WELL: SearchReading = { finds: true, obstacle: null, limitation: null, fault: null, counters }
const RISK = { resetRisk: { service: 'shop/web', cause: 'tooManyNodes' } } as const
const blocked = (count: number) => ({ counters: { ...counters, blocked: count } })

const CASES: readonly (readonly [string, Partial<SearchReading>, Partial<SearchReading>, RegExp])[] = [
  ['has only the connection count when healthy', {}, {}, /^12 forwarded$/],
  ['is empty when only the reject rule is enabled', {}, { finds: false }, /^$/],
  [
    'gives the reason why forwarding is disabled',
    {},
    { obstacle: 'IPVS' },
    /^connectionsOff open connections are not kept: IPVS$/,
  ],
  ['ignores an agent restart', {}, { fault: 'absent' }, /^12 forwarded$/],
  [
    'reports an agent that stays unavailable',
    { fault: 'absent' },
    { fault: 'absent' },
    /^connectionsProgramMissing absent$/,
  ],
  [
    'reports a firewall that drops forwarded packets',
    blocked(1),
    blocked(2),
    /^12 forwarded,connectionsOff .* `ct state untracked` in OUTPUT$/,
  ],
  ['ignores a limitation seen in only one poll', {}, { limitation: 'strict' }, /^12 forwarded$/],
  [
    'reports a limitation seen in two polls',
    { limitation: 'strict' },
    { limitation: 'strict' },
    /^12 forwarded,connectionsOff strict$/,
  ],
  ['ignores a reset risk seen in only one poll', {}, RISK, /^12 forwarded$/],
  [
    'reports a reset risk seen in two polls',
    RISK,
    RISK,
    /,connectionsResetRisk a connection to shop\/web .* at most 4 nodes/,
  ],
  ['clears the firewall finding when packets are no longer dropped', blocked(2), blocked(2), /^12 forwarded$/],
]
for (const [name, before, now, expected] of CASES) {
  test(`connection forwarding status ${name}`, () => {
    const findings = searchFindings({ ...WELL, ...before }, { ...WELL, ...now })
    const count = countForwarded({ ...WELL, ...before }, { ...WELL, ...now })
    const parts = findings.map(({ code, message }) => `${code} ${message}`)
    assert.match([...(count === null ? [] : [`${count} forwarded`]), ...parts].join(), expected)
  })
}
