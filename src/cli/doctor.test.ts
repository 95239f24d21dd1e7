// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DoctorCheckResult } from '../diagnostics/run-doctor-checks.ts'
import { renderDoctorReport } from './doctor.ts'

const PLAIN = { width: 80, paint: (_: unknown, text: string) => text }
const buildCheck = (group: string, title: string, fields: Partial<DoctorCheckResult> = {}): DoctorCheckResult => ({
  group,
  subject: title,
  result: 'passed',
  summary: '',
  notChecked: [],
  findings: [],
  ...fields,
})
const PASSING_CHECK = buildCheck('speakers', 'Kubernetes creates the speakers')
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

test('renderDoctorReport prints a status mark per check, its findings, and each fix command on a separate line', () => {
  const response = {
    findings: [RP_FILTER_FINDING, POOL_FULL_FINDING],
    checks: [
      PASSING_CHECK,
      buildCheck('nodes', 'the reverse-path filter does not drop client traffic', { findings: [0] }),
      buildCheck('services', 'all Services have an address', { findings: [1] }),
      buildCheck('services', 'no pool is full', { findings: [1] }),
      buildCheck('services', 'all addresses are announced', { result: 'unknown', summary: 'no answer' }),
    ],
  }
  assert.deepEqual(renderDoctorReport(response, PLAIN), {
    status: 1,
    text: `SPEAKERS
  ✓ Kubernetes creates the speakers

NODES
  ! the reverse-path filter does not drop client traffic
    node-1
      the reverse-path filter of eth1 is strict, and drops requests of clients
      that are reached by eth0 (reversePathFilter)
      run on the node:
        sysctl -w net.ipv4.conf.eth1.rp_filter=2

SERVICES
  ✗ all Services have an address
    default/web
      pool lan is full; add addresses (poolExhausted)
  ✗ no pool is full
      see poolExhausted above
  ? all addresses are announced
      unknown: no answer

2 problems found; 1 check could not run.
Run "metallb explain service NAMESPACE/NAME" for a suggested fix.
`,
  })
})

const SUMMARY_CASES: readonly Readonly<{
  name: string
  checks: readonly DoctorCheckResult[]
  status: number
  summary: RegExp
}>[] = [
  { name: 'all checks pass', checks: [PASSING_CHECK], status: 0, summary: /\n\nNo problems found\.\n$/ },
  {
    name: 'a check finds a problem',
    checks: [buildCheck('a', 'b', { findings: [0] })],
    status: 1,
    summary: /\n1 problem found\.\n$/,
  },
  {
    name: 'a check cannot run',
    checks: [PASSING_CHECK, buildCheck('a', 'b', { result: 'unknown', summary: 'x' })],
    status: 2,
    summary: /No problems found; 1 check could not run\.\n$/,
  },
]
for (const { name, checks, status, summary } of SUMMARY_CASES) {
  test(`renderDoctorReport returns exit code ${status} when ${name}`, () => {
    const report = renderDoctorReport({ findings: status === 1 ? [RP_FILTER_FINDING] : [], checks }, PLAIN)
    assert.equal(report.status, status)
    assert.match(report.text, summary)
  })
}

test('renderDoctorReport escapes terminal control characters in findings', () => {
  const findings = [{ ...POOL_FULL_FINDING, message: 'a\u001b[2Jb', fix: 'c\u001b[2J' }]
  assert.doesNotMatch(
    renderDoctorReport({ findings, checks: [buildCheck('a', 'b', { findings: [0] })] }, PLAIN).text,
    /(?!\n)\p{Cc}/u,
  )
})
