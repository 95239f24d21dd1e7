// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildConfigurationStateStatus } from '../../daemon/configuration-state-status.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import {
  buildL2ProbeFindings,
  buildL2ProbeStatus,
  type L2ProbeFailure,
  type L2ProbeReport,
  parseL2ProbeReport,
} from './report.ts'

const progress = { ok: 12, failed: 3, pending: 2, unverified: 1 }
const UNRESPONSIVE: L2ProbeFailure = { code: 'addressUnresponsive', message: 'a: b' }

function buildConfigurationState(report: L2ProbeReport) {
  const findings = buildL2ProbeFindings(report)
  return {
    status: buildConfigurationStateStatus({
      type: 'valid',
      summary: '',
      findings,
      fields: { l2Probe: buildL2ProbeStatus(report) },
      currentStatus: null,
      wallMs: 0,
    }),
  }
}

test('parseL2ProbeReport round-trips the status that a speaker writes', () => {
  const failures = new Map<string, L2ProbeFailure>([
    ['192.0.2.1', UNRESPONSIVE],
    ['2001:db8::', UNRESPONSIVE],
    ['192.0.2.2', { code: 'duplicateResponder', message: 'c' }],
  ])
  const report = {
    progress,
    failures,
    checked: new Map([['192.0.2.3', { result: 'OK', node: 'a' } as const]]),
    proxyArpMessage: 'a router',
  }
  assert.deepEqual(parseL2ProbeReport(parseConfigurationState(buildConfigurationState(report))), report)
})

test("a speaker's ARP/NDP probe status truncates thousands of failures to the limits of the CRD", () => {
  const ips = Array.from({ length: 5000 }, (_, at) => `2001:1db8:ffff:ffff:ffff:ffff:ffff:${1000 + at}`)
  const failures = new Map(ips.map((ip, at) => [ip, { ...UNRESPONSIVE, message: String(at % 20).repeat(900) }]))
  const read = parseL2ProbeReport(
    parseConfigurationState(buildConfigurationState({ progress, failures, checked: new Map(), proxyArpMessage: '' })),
  ).failures
  assert.equal(read.size, 500)
  assert.ok(read.values().every(({ message }) => message.length === 500))
})

test("a speaker's ARP/NDP probe report without addresses produces no findings and no status", () => {
  const emptyReport = parseL2ProbeReport(parseConfigurationState({ status: { l2Probe: { ok: -1 } } }))
  assert.deepEqual([buildL2ProbeFindings(emptyReport), buildL2ProbeStatus(emptyReport)], [[], null])
})
