// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countForwarded, type ForwardingStatus, listForwardingFindings } from './status.ts'

const counters = { found: 12, passed: 90, limited: 0, blocked: 0 }
const HEALTHY: ForwardingStatus = {
  isForwardingEnabled: true,
  disabledReason: null,
  limitation: null,
  agentError: null,
  counters,
}
const RISK = { resetRisk: { service: 'shop/web', cause: 'tooManyNodes' } } as const
const withBlocked = (count: number) => ({ counters: { ...counters, blocked: count } })

const CASES: readonly (readonly [string, Partial<ForwardingStatus>, Partial<ForwardingStatus>, RegExp])[] = [
  ['has only the connection count when healthy', {}, {}, /^12 forwarded$/],
  ['is empty when only the reject rule is enabled', {}, { isForwardingEnabled: false }, /^$/],
  [
    'gives the reason why forwarding is disabled',
    {},
    { disabledReason: 'IPVS' },
    /^forwardingDisabled connection forwarding is disabled: IPVS$/,
  ],
  ['ignores an agent restart', {}, { agentError: 'absent' }, /^12 forwarded$/],
  [
    'reports an agent that stays unavailable',
    { agentError: 'absent' },
    { agentError: 'absent' },
    /^forwardingAgentMissing absent$/,
  ],
  [
    'reports a firewall that drops forwarded packets',
    withBlocked(1),
    withBlocked(2),
    /^12 forwarded,forwardingDisabled .* `ct state untracked` in OUTPUT$/,
  ],
  ['ignores a limitation seen in only one poll', {}, { limitation: 'strict' }, /^12 forwarded$/],
  [
    'reports a limitation seen in two polls',
    { limitation: 'strict' },
    { limitation: 'strict' },
    /^12 forwarded,forwardingDisabled strict$/,
  ],
  ['ignores a reset risk seen in only one poll', {}, RISK, /^12 forwarded$/],
  [
    'reports a reset risk seen in two polls',
    RISK,
    RISK,
    /,forwardingResetRisk a connection to shop\/web .* at most 4 nodes/,
  ],
  ['clears the firewall finding when packets are no longer dropped', withBlocked(2), withBlocked(2), /^12 forwarded$/],
]
for (const [name, before, now, expected] of CASES) {
  test(`connection forwarding status ${name}`, () => {
    const findings = listForwardingFindings({ ...HEALTHY, ...before }, { ...HEALTHY, ...now })
    const count = countForwarded({ ...HEALTHY, ...before }, { ...HEALTHY, ...now })
    const parts = findings.map(({ code, message }) => `${code} ${message}`)
    assert.match([...(count === null ? [] : [`${count} forwarded`]), ...parts].join(), expected)
  })
}
