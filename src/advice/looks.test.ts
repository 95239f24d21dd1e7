// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AddressFlaw } from './look-report.ts'
import { heardIn, type LookReports, lookSummary } from './looks.ts'
import type { ServiceRow, ServiceState } from './status-document.ts'

const rowOf = (ip: string, state: ServiceState = 'announced'): ServiceRow => {
  const announcers = [{ node: 'a', protocol: 'layer2' }] as const
  return { service: `a/${ip}`, state, addresses: [ip], pool: 'a', code: null, message: '', since: null, announcers }
}

function reportsOf(...codes: readonly AddressFlaw['code'][]): LookReports {
  const progress = { seen: 5, wrong: 1, unchecked: 0, inside: 1 }
  return new Map(
    codes.map((code) => [code, { progress, flaws: new Map([['::1', { code, sentence: '' }]]), proxies: '' }]),
  )
}

const CASES: [name: string, LookReports, ServiceRow, expected: string][] = [
  ['nobody answers', reportsOf('addressDark'), rowOf('::1'), 'silent addressDark'],
  ['the worst of two counts', reportsOf('otherNodeAnswers', 'addressDark'), rowOf('::1'), 'disputed otherNodeAnswers'],
  ['another address', reportsOf('addressConflict'), rowOf('::2'), 'announced null'],
  ['the books know why it is silent', reportsOf('addressDark'), rowOf('::1', 'silent'), 'silent null'],
]

for (const [name, reports, row, expected] of CASES) {
  test(`what speakers hear: ${name}`, () => {
    const { state, code } = heardIn(reports)(row)
    assert.equal(`${state} ${code}`, expected)
  })
}

test('old numbers of speakers never count more addresses than there are', () => {
  const summary = lookSummary(
    reportsOf('addressDark'),
    ['::1', '::2', '::3'].map((ip) => rowOf(ip)),
  )
  assert.deepEqual(summary, { seen: 1, wrong: 1, inside: 1, unchecked: 0, warnings: [] })
})
