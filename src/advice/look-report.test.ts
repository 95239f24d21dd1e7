// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextConfigurationState } from '../programs/daemon/configuration-state.ts'
import { type AddressFlaw, buildL2ProbeStatus, findingsOf, type LookReport, readLookReport } from './look-report.ts'

const progress = { seen: 12, wrong: 3, unchecked: 2, inside: 1 }
const DARK: AddressFlaw = { code: 'addressDark', sentence: 'a: b' }

function stateOf(report: LookReport): unknown {
  const findings = findingsOf(report)
  return {
    status: nextConfigurationState({
      type: 'valid',
      summary: '',
      findings,
      fields: { l2Probe: buildL2ProbeStatus(report) },
      said: null,
      wallMs: 0,
    }),
  }
}

test('parseL2ProbeReport round-trips the status that a speaker writes', () => {
  const flaws = new Map<string, AddressFlaw>([
    ['192.0.2.1', DARK],
    ['2001:db8::', DARK],
    ['192.0.2.2', { code: 'otherNodeAnswers', sentence: 'c' }],
  ])
  const report = {
    progress,
    flaws,
    checked: new Map([['192.0.2.3', { result: 'OK', node: 'a' } as const]]),
    proxies: 'a router',
  }
  assert.deepEqual(readLookReport(stateOf(report)), report)
})

test('buildL2ProbeStatus truncates thousands of failures to the limits of the CRD', () => {
  const ips = Array.from({ length: 5000 }, (_, at) => `2001:1db8:ffff:ffff:ffff:ffff:ffff:${1000 + at}`)
  const flaws = new Map(ips.map((ip, at) => [ip, { ...DARK, sentence: String(at % 20).repeat(900) }]))
  const read = readLookReport(stateOf({ progress, flaws, checked: new Map(), proxies: '' })).flaws
  assert.equal(read.size, 500)
  assert.ok(read.values().every(({ sentence }) => sentence.length === 500))
})

test('an L2 probe report without addresses produces no findings and no status', () => {
  const nothing = readLookReport({ status: { l2Probe: { ok: -1 } } })
  assert.deepEqual([findingsOf(nothing), buildL2ProbeStatus(nothing)], [[], null])
})
