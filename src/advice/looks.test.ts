// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AddressFlaw, L2ProbeResult } from './look-report.ts'
import { heardIn, type LookReports, lookSummary } from './looks.ts'
import type { ServiceRow, ServiceState } from './status-document.ts'

const rowOf = (ip: string, state: ServiceState = 'announced'): ServiceRow => {
  const announcers = [{ node: 'a', protocol: 'layer2' }] as const
  return { service: `a/${ip}`, state, addresses: [ip], pool: 'a', code: null, message: '', since: null, announcers }
}

function reportsOf(...codes: readonly AddressFlaw['code'][]): LookReports {
  const checked = new Map<string, L2ProbeResult>([
    ['::2', { result: 'OK', node: 'a' }],
    ['::3', { result: 'Unverified', node: 'a' }],
    ['::4', { result: 'OK', node: 'b' }],
  ])
  const progress = { seen: 5, wrong: 1, unchecked: 0, inside: 1 }
  return new Map(
    codes.map((code) => [code, { progress, checked, flaws: new Map([['::1', { code, sentence: '' }]]), proxies: '' }]),
  )
}

const CASES: [name: string, LookReports, ServiceRow, expected: string][] = [
  ['marks a Service as not announced if no node replies', reportsOf('addressDark'), rowOf('::1'), 'silent addressDark'],
  [
    'uses the more severe of two probe failures',
    reportsOf('otherNodeAnswers', 'addressDark'),
    rowOf('::1'),
    'disputed otherNodeAnswers',
  ],
  ['ignores a failure of another address', reportsOf('addressConflict'), rowOf('::2'), 'announced null'],
  [
    'keeps an existing reason why the Service is not announced',
    reportsOf('addressDark'),
    rowOf('::1', 'silent'),
    'silent null',
  ],
]

for (const [name, reports, row, expected] of CASES) {
  test(`createProbeResultMerger ${name}`, () => {
    const { state, code } = heardIn(reports)(row)
    assert.equal(`${state} ${code}`, expected)
  })
}

test('createProbeResultMerger marks an address as verified only if its current owner replied', () => {
  const reports = reportsOf('addressDark')
  const rows = ['::1', '::2', '::3', '::4', '::5'].map((ip) => rowOf(ip)).map(heardIn(reports))
  assert.deepEqual(
    rows.map(({ check }) => check),
    [undefined, 'seen', 'inside', 'unchecked', 'unchecked'],
  )
  assert.deepEqual(lookSummary(reports, rows), { seen: 1, wrong: 1, inside: 1, unchecked: 2, warnings: [] })
})
