// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildReadyEndpoint, buildService } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import { explainPing, summarizePing } from './status.ts'

const ON = { pingEnabled: true }
const FAILING = { ...ON, conditions: [{ type: 'metallb.io/pingDisabled', status: 'True' }] }

const CASES: readonly Readonly<{
  name: string
  /** The status of the speakers on n0, n1 and n2. The speaker on n2 is down. */
  statuses: readonly object[]
  service?: Parameters<typeof buildService>[0]
  endpoints?: readonly Endpoint[]
  expected: RegExp
}>[] = [
  {
    name: 'names the chart value if no running speaker has it',
    statuses: [{}, {}, ON],
    expected: /^no speaker .*speaker\.ping=true\)$/,
  },
  {
    name: 'says that ping is on',
    statuses: [ON, ON, {}],
    expected: /^on for 10\.0\.0\.1 from any client, while the Service has a ready endpoint$/,
  },
  {
    name: 'lists the source ranges of each family',
    statuses: [ON],
    service: { ips: ['10.0.0.1', '2001:db8::1'], sourceRanges: ['192.0.2.0/24'] },
    expected: /^on for 10\.0\.0\.1 from 192\.0\.2\.0\/24,.*\non for 2001:db8::1 from any client/,
  },
  {
    name: 'reports malformed source ranges',
    statuses: [ON],
    service: { sourceRanges: ['x'] },
    expected: /^off for .*malformed/,
  },
  {
    name: 'says that a terminating endpoint is not enough',
    statuses: [ON],
    endpoints: [{ ...buildReadyEndpoint('n0'), isTerminating: true }],
    expected: /^off, because the Service has no ready endpoint$/,
  },
  {
    name: 'mentions other Services on a shared address',
    statuses: [ON],
    service: { annotations: { 'metallb.io/allow-shared-ip': 'key' } },
    expected: /on a shared address, .* other Services/,
  },
  {
    name: 'names the nodes that may not answer',
    statuses: [FAILING, {}],
    expected: /^may get no reply through n0 and n1, where ping is off or doctor reports a problem$/m,
  },
]

for (const { name, statuses, service, endpoints = [buildReadyEndpoint('n0')], expected } of CASES) {
  test(`explainPing ${name}`, () => {
    const states = statuses.map((status, at) => ({ metadata: { name: `speaker-n${at}` }, status }))
    const nodes = statuses.map((_, at) => ({ name: `n${at}`, ready: true, speaker: at < 2 }))
    const ping = summarizePing(states.map(parseConfigurationState), nodes)
    const steps = explainPing(buildService(service), endpoints, ping ? { ping } : {})
    assert.match(steps.flatMap(({ facts }) => facts.map(({ text }) => text)).join('\n'), expected)
  })
}

test('explainPing says nothing if the status of the speakers is unreadable', () => {
  assert.deepEqual(explainPing(buildService(), null, { unreadable: { ConfigurationState: 'forbidden' } }), [])
})
