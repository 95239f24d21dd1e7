// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UNPROBED_PORTS_REASON } from '../../../src/features/data-path-probe/messages.ts'
import { evaluateSuccessors } from '../../../src/features/data-path-probe/successors.ts'
import { type DoctorVerdict, findDisagreements } from './doctor-oracle.ts'

const ADDRESSES = new Map([
  ['web', ['192.0.2.1', '2001:db8::1']],
  ['web-2', ['192.0.2.2']],
])
const HEALTHY: DoctorVerdict = { exitStatus: 0, findings: [], notChecked: [] }
const UNREACHABLE: DoctorVerdict = {
  exitStatus: 1,
  findings: [{ code: 'dataPathFailed', severity: 'error', concerns: ['Service default/web'] }],
  notChecked: [],
}
const buildFailures = (count: number, atMs: number) =>
  Array.from({ length: count }, () => ({ ip: '2001:db8::1', atMs, reason: 'timeout' }))
const OUTAGE = buildFailures(30, 125_000)
const MISSED = ['doctor exits with 0, although requests to web fail']
const UNREACHED_SUCCESSOR = {
  service: 'default/web',
  address: '192.0.2.1',
  port: 80,
  protocol: 'layer2',
  node: 'b',
  from: 'a',
  outcome: 'noPeerOnLink',
  probedAtMs: 0,
} as const

const CASES = [
  { name: 'accepts a healthy cluster', verdict: HEALTHY, failures: [], expected: [] },
  { name: 'accepts a reported outage', verdict: UNREACHABLE, failures: OUTAGE, expected: [] },
  { name: 'rejects a silent outage of one family', verdict: HEALTHY, failures: OUTAGE, expected: MISSED },
  {
    name: 'rejects a silent outage beside a warning about past losses',
    verdict: { ...UNREACHABLE, findings: [{ code: 'nodeFlapping', severity: 'warning' }] } satisfies DoctorVerdict,
    failures: OUTAGE,
    expected: MISSED,
  },
  { name: 'accepts a few lost requests', verdict: HEALTHY, failures: buildFailures(9, 125_000), expected: [] },
  {
    name: 'accepts an outage of a Service that is not checked',
    verdict: { ...HEALTHY, notChecked: ['There is no probe result for default/web: no probe is sent'] },
    failures: OUTAGE,
    expected: [],
  },
  {
    name: 'rejects a silent outage while another Service is not checked',
    verdict: { ...HEALTHY, notChecked: ['There is no probe result for default/web-2: no probe is sent'] },
    failures: OUTAGE,
    expected: MISSED,
  },
  {
    name: 'rejects a silent outage while only the successor is not checked',
    verdict: {
      ...HEALTHY,
      notChecked: evaluateSuccessors([UNREACHED_SUCCESSOR], []).notChecked,
    },
    failures: OUTAGE,
    expected: MISSED,
  },
  {
    name: 'rejects a silent outage while only other ports are not checked',
    verdict: { ...HEALTHY, notChecked: [`Some ports of default/web are not probed: ${UNPROBED_PORTS_REASON}.`] },
    failures: OUTAGE,
    expected: MISSED,
  },
  {
    name: 'rejects an alarm that has outlived its outage',
    verdict: UNREACHABLE,
    failures: buildFailures(30, 99_000),
    expected: ['doctor reports dataPathFailed for web, which the client always reaches'],
  },
  {
    name: 'accepts an alarm about a balanced Service whose requests miss a Pod',
    verdict: UNREACHABLE,
    failures: [],
    unbalancedIps: ['192.0.2.1'],
    expected: [],
  },
]

for (const { name, verdict, failures, unbalancedIps = [], expected } of CASES) {
  test(`findDisagreements ${name}`, () => {
    const client = { fromMs: 100_000, toMs: 130_000, addresses: ADDRESSES, failures, unbalancedIps }
    assert.deepEqual(findDisagreements(verdict, client), expected)
  })
}
