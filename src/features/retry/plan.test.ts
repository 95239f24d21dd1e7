// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterState,
  buildReadyEndpoint,
  buildService,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import { formatIp } from '../../net/ip.ts'
import { planRetry } from './plan.ts'

const NOW_MS = 100_000
const DEATHS = new Map(Object.entries({ 'long-dead': 10_000, dead: 50_000, 'just-dead': 99_000 }))
const HTTP = { protocol: 'TCP', port: 80 }
const live = buildReadyEndpoint('live')
const dead = buildReadyEndpoint('dead')
const longDead = buildReadyEndpoint('long-dead')
const justDead = buildReadyEndpoint('just-dead')

const CASES: readonly Readonly<{
  name: string
  service?: Parameters<typeof buildService>[0]
  endpoints?: readonly Endpoint[]
  expected: readonly string[]
}>[] = [
  { name: 'lasts for 90 s after the death', expected: ['10.0.0.1 80 until 140000'] },
  {
    name: 'counts from the later of two deaths',
    endpoints: [justDead, dead, live],
    expected: ['10.0.0.1 80 until 189000'],
  },
  {
    name: 'covers the TCP ports of both families',
    service: { ips: ['10.0.0.1', '2001:db8::1'], ports: [HTTP, { protocol: 'UDP', port: 53 }] },
    expected: ['10.0.0.1 80 until 140000', '2001:db8::1 80 until 140000'],
  },
  { name: 'ignores a death of 90 s ago', endpoints: [longDead, live], expected: [] },
  { name: 'skips a Service without a Pod on a dead node', endpoints: [live], expected: [] },
  { name: 'skips a Service whose only Pod is dead', endpoints: [dead], expected: [] },
  { name: 'skips a Service whose other Pod died long ago', endpoints: [dead, longDead], expected: [] },
  {
    name: 'does not start for a dead Pod that is not ready',
    endpoints: [{ ...dead, canServe: false }, live],
    expected: [],
  },
  { name: 'does not count on a Pod that is not ready', endpoints: [dead, { ...live, canServe: false }], expected: [] },
  { name: 'does not count on a terminating Pod', endpoints: [dead, { ...live, isTerminating: true }], expected: [] },
  { name: 'does not count on an external endpoint', endpoints: [dead, { ...live, nodeName: null }], expected: [] },
  { name: 'skips the policy Local', service: { externalTrafficPolicy: 'Local' }, expected: [] },
  { name: 'skips session affinity', service: { hasAffinity: true }, expected: [] },
  { name: 'skips an address outside the pools', service: { ips: ['203.0.113.1'] }, expected: [] },
]

for (const { name, service, endpoints = [dead, live], expected } of CASES) {
  test(`planRetry ${name}`, () => {
    const input = { model: buildClusterState({}).model, deaths: DEATHS, nowMs: NOW_MS }
    const ports = planRetry(buildService({ ports: [HTTP], ...service }), endpoints, input)
    assert.deepEqual(
      ports.map(({ ip, port, untilMs }) => `${formatIp(ip)} ${port} until ${untilMs}`),
      expected,
    )
  })
}
