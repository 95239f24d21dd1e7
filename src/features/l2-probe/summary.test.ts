// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServiceState, ServiceStatusRow } from '../../diagnostics/status-response.ts'
import type { L2ProbeFailure, L2ProbeResult } from './report.ts'
import { createProbeResultMerger, type L2ProbeReportsByNode, summarizeL2Probes } from './summary.ts'

const buildServiceRow = (ip: string, state: ServiceState = 'Announced'): ServiceStatusRow => {
  const announcers = [{ node: 'a', protocol: 'layer2' }] as const
  return { service: `a/${ip}`, state, addresses: [ip], pool: 'a', code: null, message: '', since: null, announcers }
}

function buildReports(...codes: readonly L2ProbeFailure['code'][]): L2ProbeReportsByNode {
  const checked = new Map<string, L2ProbeResult>([
    ['::2', { result: 'OK', node: 'a' }],
    ['::3', { result: 'Unverified', node: 'a' }],
    ['::4', { result: 'OK', node: 'b' }],
  ])
  const progress = { ok: 5, failed: 1, pending: 0, unverified: 1 }
  return new Map(
    codes.map((code) => [
      code,
      { progress, checked, failures: new Map([['::1', { code, message: '' }]]), proxyArpMessage: '' },
    ]),
  )
}

const CASES: Readonly<{ name: string; reports: L2ProbeReportsByNode; row: ServiceStatusRow; expected: string }>[] = [
  {
    name: 'marks a Service as not announced if no node replies',
    reports: buildReports('addressUnresponsive'),
    row: buildServiceRow('::1'),
    expected: 'NotAnnounced addressUnresponsive',
  },
  {
    name: 'uses the more severe of two probe failures',
    reports: buildReports('duplicateResponder', 'addressUnresponsive'),
    row: buildServiceRow('::1'),
    expected: 'Conflict duplicateResponder',
  },
  {
    name: 'ignores a failure of another address',
    reports: buildReports('addressConflict'),
    row: buildServiceRow('::2'),
    expected: 'Announced null',
  },
  {
    name: 'keeps an existing reason why the Service is not announced',
    reports: buildReports('addressUnresponsive'),
    row: buildServiceRow('::1', 'NotAnnounced'),
    expected: 'NotAnnounced null',
  },
]

for (const { name, reports, row, expected } of CASES) {
  test(`when merging the speakers' ARP/NDP probe results, createProbeResultMerger ${name}`, () => {
    const { state, code } = createProbeResultMerger(reports)(row)
    assert.equal(`${state} ${code}`, expected)
  })
}

test('merged ARP/NDP probe results mark an address as verified only if the node that currently owns it replied', () => {
  const reports = buildReports('addressUnresponsive')
  const rows = ['::1', '::2', '::3', '::4', '::5']
    .map((ip) => buildServiceRow(ip))
    .map(createProbeResultMerger(reports))
  assert.deepEqual(
    rows.map(({ check }) => check),
    [undefined, 'ok', 'unverified', 'pending', 'pending'],
  )
  assert.deepEqual(summarizeL2Probes(reports, rows), { ok: 1, failed: 1, unverified: 1, pending: 2, warnings: [] })
})

for (const { name, ip = '::5', pending = 0, isUpstream = false, expected } of [
  { name: 'only its owner can probe it', ip: '::3', expected: /no other speaker has received a reply/ },
  { name: 'thousands of probes are queued', pending: 3000, expected: /the first probe is queued/ },
  { name: "only MetalLB's speaker is on its link", isUpstream: true, expected: /MetalLB's speaker announces it/ },
  { name: 'its prober is silent', expected: /no probe has run yet.*logs/ },
]) {
  test(`createProbeResultMerger says why an address is not verified if ${name}`, () => {
    const reports = new Map(
      Array.from(buildReports('addressConflict'), ([node, one]) => [
        node,
        { ...one, progress: { ...one.progress, pending } },
      ]),
    )
    const speakers = new Map([['a', { ...(isUpstream && { isUpstream }) }]])
    assert.match(createProbeResultMerger(reports, speakers)(buildServiceRow(ip)).l2ProbeReason ?? '', expected)
  })
}
