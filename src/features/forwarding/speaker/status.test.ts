// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countForwardedConnections, type ForwardingStatus, listForwardingFindings } from './status.ts'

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

const CASES: readonly Readonly<{
  name: string
  before: Partial<ForwardingStatus>
  after: Partial<ForwardingStatus>
  expected: RegExp
}>[] = [
  { name: 'has only the connection count when healthy', before: {}, after: {}, expected: /^12 forwarded$/ },
  {
    name: 'is empty when only the reject rule is enabled',
    before: {},
    after: { isForwardingEnabled: false },
    expected: /^$/,
  },
  {
    name: 'gives the reason why forwarding is disabled',
    before: {},
    after: { disabledReason: 'IPVS' },
    expected: /^forwardingDisabled Connection forwarding is disabled: IPVS\./,
  },
  { name: 'ignores an agent restart', before: {}, after: { agentError: 'absent' }, expected: /^12 forwarded$/ },
  {
    name: 'is empty while the agent stays unavailable',
    before: { agentError: 'absent' },
    after: { agentError: 'absent' },
    expected: /^$/,
  },
  {
    name: 'reports a firewall that drops forwarded packets',
    before: withBlocked(1),
    after: withBlocked(2),
    expected: /^12 forwarded,forwardingDisabled .* "ct state untracked" in OUTPUT\.$/,
  },
  {
    name: 'ignores a limitation seen in only one poll',
    before: {},
    after: { limitation: 'strict' },
    expected: /^12 forwarded$/,
  },
  {
    name: 'reports a limitation seen in two polls',
    before: { limitation: 'strict' },
    after: { limitation: 'strict' },
    expected: /^12 forwarded,forwardingDisabled strict$/,
  },
  { name: 'ignores a reset risk seen in only one poll', before: {}, after: RISK, expected: /^12 forwarded$/ },
  {
    name: 'reports a reset risk seen in two polls',
    before: RISK,
    after: RISK,
    expected: /,forwardingResetRisk A connection to shop\/web .* at most 8 nodes/,
  },
  {
    name: 'clears the firewall finding when packets are no longer dropped',
    before: withBlocked(2),
    after: withBlocked(2),
    expected: /^12 forwarded$/,
  },
]
for (const { name, before, after, expected } of CASES) {
  test(`the status that a speaker reports for connection forwarding ${name}`, () => {
    const findings = listForwardingFindings({ ...HEALTHY, ...before }, { ...HEALTHY, ...after })
    const count = countForwardedConnections({ ...HEALTHY, ...before }, { ...HEALTHY, ...after })
    const parts = findings.map(({ code, message }) => `${code} ${message}`)
    assert.match([...(count === null ? [] : [`${count} forwarded`]), ...parts].join(), expected)
  })
}
