// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DoctorCheckResult, DoctorResponse } from '../diagnostics/run-doctor-checks.ts'
import { renderDoctorReport } from './doctor.ts'

const PLAIN = { width: 80, paint: (_: unknown, text: string) => text }
const buildCheck = (subject: string, fields: Partial<DoctorCheckResult> = {}): DoctorCheckResult => ({
  group: 'cluster',
  subject,
  result: 'passed',
  summary: 'no problem found',
  findings: [],
  notChecked: [],
  ...fields,
})
const RP_FILTER_FINDING = {
  concerns: ['Node node-1'],
  code: 'reversePathFilter',
  severity: 'warning',
  message: 'the reverse-path filter of eth1 is strict, and drops requests of clients that are reached by eth0',
  fix: 'sysctl -w net.ipv4.conf.eth1.rp_filter=2',
} as const
const POOL_FULL_FINDING = {
  concerns: ['Service default/web'],
  code: 'poolExhausted',
  severity: 'error',
  message: 'pool lan is full; add addresses',
  fix: '',
} as const

const DRAINED_NOTE = {
  concerns: ['Node node-2'],
  code: 'nodeDrained',
  severity: 'note',
  message: 'it is drained',
  fix: '',
} as const
const ACKNOWLEDGED = { ...RP_FILTER_FINDING, acknowledgedBy: 'Node node-1' }

const RESPONSE: DoctorResponse = {
  findings: [{ ...RP_FILTER_FINDING, acknowledgeCommand: 'kubectl annotate' }, POOL_FULL_FINDING, DRAINED_NOTE],
  checks: [
    buildCheck('Pools', { notChecked: ['UDP ports'] }),
    buildCheck('BGP sessions', { result: 'notApplicable', summary: 'no BGPPeer is in use' }),
    buildCheck('Webhooks', { result: 'unknown', summary: 'no answer' }),
    buildCheck('kube-proxy', { result: 'unknown', summary: 'no answer' }),
    buildCheck('Drains', { summary: '1 node drained', findings: [2] }),
    buildCheck('Reverse-path filter', { result: 'failed', summary: 'strict on 1 node', findings: [0] }),
    buildCheck('Address allocation', { result: 'failed', summary: '0 of 1 allocated', findings: [1] }),
    buildCheck('Announcements', { result: 'failed', summary: '0 of 1 announced', findings: [1] }),
  ],
}

test('renderDoctorReport prints errors, warnings, unknown checks, notes and what is not checked, in this order', () => {
  assert.equal(
    renderDoctorReport(RESPONSE, PLAIN).text,
    `✗ Address allocation: 0 of 1 allocated
    pool lan is full; add addresses (poolExhausted)
      Affects: Service default/web

✗ Announcements: 0 of 1 announced
      See poolExhausted above.

! Reverse-path filter: strict on 1 node
    the reverse-path filter of eth1 is strict, and drops requests of clients
    that are reached by eth0 (reversePathFilter)
      Affects: Node node-1
      Run on the node:
        sysctl -w net.ipv4.conf.eth1.rp_filter=2
      If this is intended, acknowledge the warning:
        kubectl annotate

? 2 checks could not run: no answer
      Not run: Webhooks, kube-proxy

Notes:
  Note: it is drained (nodeDrained)
      Affects: Node node-2

Not checked:
  - UDP ports

2 checks passed, 1 not applicable; -v lists them.
2 problems found; 2 checks could not run.
Run "metallb explain service NAMESPACE/NAME" for a suggested fix.
`,
  )
})

test('renderDoctorReport with verbose ticks only the checks that passed without a finding', () => {
  const lines = renderDoctorReport(RESPONSE, PLAIN, { verbose: true }).text.split('\n')
  assert.deepEqual(
    lines.filter((line) => /^[✓i-] /.test(line)),
    [
      '✓ Pools: no problem found',
      'i Drains: 1 node drained (see the notes)',
      '- BGP sessions: not applicable: no BGPPeer is in use',
    ],
  )
})

test('renderDoctorReport sums up a healthy cluster in four lines, and lists the limits only with verbose', () => {
  const phrases = [
    '1000 BGP sessions established',
    '10000 of 10000 Services announced',
    'ARP/NDP replies for 10000 addresses',
    '40000 data paths connected',
  ]
  const checks = phrases.map((verified) => buildCheck(verified, { verified, limits: ['the router'] }))
  assert.equal(
    renderDoctorReport({ findings: [], checks }, PLAIN).text,
    `Verified: 1000 BGP sessions established, 10000 of 10000 Services announced,
ARP/NDP replies for 10000 addresses, 40000 data paths connected.
4 checks passed, 0 not applicable; -v lists them.
No problems found.
`,
  )
  const { text } = renderDoctorReport({ findings: [], checks }, PLAIN, { verbose: true })
  assert.match(text, /^Never checked:\n {2}- the router\n\n/)
})

const UNKNOWN_CHECK = buildCheck('a', { result: 'unknown', summary: 'x' })
const FAILED_CHECK = buildCheck('b', { result: 'failed', findings: [0] })
const SUMMARY_CASES: readonly (DoctorResponse & Readonly<{ name: string; status: number; expected: RegExp }>)[] = [
  { name: 'all checks pass', findings: [], checks: [buildCheck('a')], status: 0, expected: /\nNo problems found\.\n$/ },
  {
    name: 'there is a warning',
    findings: [RP_FILTER_FINDING],
    checks: [FAILED_CHECK],
    status: 1,
    expected: /\n1 problem found\.\n$/,
  },
  {
    name: 'a check cannot run',
    findings: [],
    checks: [UNKNOWN_CHECK],
    status: 2,
    expected: /\nThe result is unknown: 1 check could not run\.\n$/,
  },
  {
    name: 'one check fails and one cannot run',
    findings: [RP_FILTER_FINDING],
    checks: [UNKNOWN_CHECK, FAILED_CHECK],
    status: 1,
    expected: /\n1 problem found; 1 check could not run\.\n$/,
  },
  {
    name: 'there is a note',
    findings: [DRAINED_NOTE],
    checks: [buildCheck('a', { findings: [0] })],
    status: 0,
    expected: /Note: it is drained[^]*No problems found/,
  },
  {
    name: 'a warning is acknowledged',
    findings: [ACKNOWLEDGED],
    checks: [buildCheck('a', { findings: [0] })],
    status: 0,
    expected: /Acknowledged on Node node-1: the reverse-path/,
  },
  {
    name: 'something cannot be checked by design',
    findings: [],
    checks: [buildCheck('a', { notChecked: ['UDP'] })],
    status: 0,
    expected: /^Not checked:\n {2}- UDP\n/,
  },
]
for (const { name, status, expected, ...response } of SUMMARY_CASES) {
  test(`renderDoctorReport returns exit status ${status} when ${name}`, () => {
    const report = renderDoctorReport(response, PLAIN)
    assert.equal(report.status, status)
    assert.match(report.text, expected)
  })
}

test('renderDoctorReport escapes terminal control characters', () => {
  const text = 'a\u001b[2Jb'
  const findings = [{ ...POOL_FULL_FINDING, message: text, fix: text, acknowledgeCommand: text }]
  const checks = [
    { ...FAILED_CHECK, summary: text, notChecked: [text] },
    { ...UNKNOWN_CHECK, summary: text },
  ]
  assert.doesNotMatch(renderDoctorReport({ findings, checks, remarks: [text] }, PLAIN).text, /(?!\n)\p{Cc}/u)
})
