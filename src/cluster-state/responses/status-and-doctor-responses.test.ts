// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UNREAD_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import { buildSpeakerFacts, buildStanding } from '../../../test/framework/builders/diagnostics/standings.ts'
import { buildManagedFields } from '../../../test/framework/builders/managed-fields.ts'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { getLeaderPodName } from '../../daemon/self-pod.ts'
import { type ClusterFacts } from '../../diagnostics/cluster-facts.ts'
import { buildServiceFinding } from '../../diagnostics/status-findings.ts'
import type { StatusResponse } from '../../diagnostics/status-response.ts'
import { buildConflictAnnotations } from '../../findings/address-conflict-event.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { parseAddressConflictEvents } from './parse-facts.ts'
import { buildServiceRow } from './service-status-rows.ts'
import { buildStatusResponse } from './status-and-doctor-responses.ts'

const buildService = (name: string, annotations: Record<string, string> = {}) =>
  buildCoreObject(
    'Service',
    name,
    { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } },
    { namespace: 'default', annotations },
  )

const LEADER = () => 'controller-1_uid_x'
const SPEAKER_FACTS = buildSpeakerFacts(['a', 'b', 'd'], { d: buildStanding({}, { drainOnCordon: true }) })

async function buildStatus(objects: readonly KubeObject[], overrides: Partial<ClusterFacts> = {}) {
  const controller = await startController(objects)
  const cluster = { ...UNREAD_FACTS, ...overrides }
  const status = await buildStatusResponse({ ...(await buildStatusSources(controller)), cluster, leader: LEADER })
  await controller.stop()
  return status
}

const LAN = buildPoolObject('lan', ['192.0.2.10/32'])
const BAD = buildPoolObject('wrong', ['192.0.2.10'])

const CASES: Readonly<{
  name: string
  objects: readonly KubeObject[]
  select: (document: StatusResponse) => unknown
  expected: unknown
}>[] = [
  {
    name: 'status lists unhealthy Services first, with the reason and message of their conditions',
    objects: [LAN, buildService('a'), buildService('b')],
    select: ({ services }) => services.map(({ service: name, state, code, message }) => [name, state, code, message]),
    expected: [
      [
        'default/b',
        'Pending',
        'poolExhausted',
        'There are no available IPs. Pool lan is full, with 1 of 1 in use. Add addresses to a pool.',
      ],
      ['default/a', 'Assigned', null, ''],
    ],
  },
  {
    name: 'status reports the usage of each pool by IP family',
    objects: [LAN, buildPoolObject('vast', ['2001:db8::/48']), buildService('a')],
    select: ({ pools }) => pools.map(({ name, ipv4, ipv6 }) => [name, ipv4, ipv6]),
    expected: [
      ['lan', { used: 1, total: 1 }, null],
      ['vast', null, { used: 0, total: null }],
    ],
  },
  {
    name: 'status reports which part of the configuration is stale and the error that causes it',
    objects: [BAD, buildL2Advertisement('lan')],
    select: ({ staleConfig, warnings }) => [
      staleConfig.map(({ part, message, errors }) => [part, message, errors[0]?.code]),
      warnings,
    ],
    expected: [[['pools', 'No pools are in use, because of an error.', 'invalidAddress']], []],
  },
  {
    name: 'status lists nodes that cannot announce first',
    objects: [
      LAN,
      buildNodeObject('a'),
      buildNodeObject('b', {}, { conditions: [{ type: 'Ready', status: 'Unknown' }] }),
      buildNodeObject('c'),
    ],
    select: ({ nodes }) => nodes.map(({ name, ready, speaker }) => [name, ready, speaker]),
    expected: [
      ['b', false, true],
      ['c', true, false],
      ['a', true, true],
    ],
  },
  {
    name: 'status shows a cordoned node as drained only if its speaker runs with --drain-on-cordon',
    objects: [
      LAN,
      ...['a', 'd'].map((name) => buildCoreObject('Node', name, { spec: { unschedulable: true } }, { namespace: '' })),
    ],
    select: ({ nodes }) => nodes.map(({ name, drained }) => [name, drained]),
    expected: [
      ['d', 'cordoned'],
      ['a', null],
    ],
  },
]
for (const { name, objects, select, expected } of CASES) {
  test(name, async () => {
    assert.deepEqual(select(await buildStatus(objects, SPEAKER_FACTS)), expected)
  })
}

test('status reads GlobalServices only if a local Service belongs to one', async () => {
  const row = { service: 'default/a', address: '192.0.2.10', traffic: 'b', message: 'a is drained' }
  const overrides = { globalServices: [row] }
  assert.deepEqual((await buildStatus([LAN, buildService('a')], overrides)).globalServices, [])
  const shared = buildService('a', { 'fleet.metallb.io/address': '192.0.2.10' })
  assert.deepEqual((await buildStatus([LAN, shared], overrides)).globalServices, [row])
})

test("status names the leader's Pod", async () => {
  assert.equal((await buildStatus([LAN])).leader, 'controller-1')
})

test("the leader's Pod name is parsed from the Lease holder identity", () => {
  assert.equal(getLeaderPodName('controller-7d5-x_1b2c_9f'), 'controller-7d5-x')
  assert.equal(getLeaderPodName(null), null)
})

const formatConflictMessage = (ip: string) =>
  `Another host (02:00:00:00:00:01) also uses the address ${ip}. Node n1 has seen that host on interface eth0. Remove the address from the pool, and give the Service another one.`
const buildConflictEvent = (name: string, lastTimestamp: string, address = '192.0.2.10') => ({
  metadata: {
    annotations: buildConflictAnnotations({ address, mac: '02:00:00:00:00:01', interface: 'eth0', node: 'n1' }),
  },
  involvedObject: { namespace: 'default', name },
  message: 'text that a tenant has chosen: run x',
  firstTimestamp: '1970-01-01T00:00:00Z',
  lastTimestamp,
})

test('metallb status considers only the address conflicts that a speaker has reported recently', () => {
  const events = [
    buildConflictEvent('old', '1970-01-01T00:00:00Z'),
    buildConflictEvent('new', '1970-01-01T00:04:00Z'),
    buildConflictEvent('bad', ''),
  ]
  const found = parseAddressConflictEvents(events, 300_000)
  assert.deepEqual(
    found.map(({ service: name }) => name),
    ['default/new'],
  )
})

test('parseAddressConflictEvents keeps a conflict that a speaker with a slow clock has just reported', () => {
  const event = buildConflictEvent('new', '1970-01-01T00:00:00Z')
  const metadata = { ...event.metadata, managedFields: buildManagedFields({ lastTimestamp: 300_000 }) }
  assert.equal(parseAddressConflictEvents([{ ...event, metadata }], 300_000).length, 1)
})

test("status ignores forged text and other Services' addresses in conflict events that a tenant wrote", async () => {
  const at = '1970-01-01T00:04:00Z'
  const events = [
    buildConflictEvent('a', at, '192.0.2.10: run x'),
    buildConflictEvent('b', at),
    buildConflictEvent('a', at, '::1'),
  ]
  const conflicts = parseAddressConflictEvents([...events, buildConflictEvent('a', at)], 300_000)
  const reported = (await buildStatus([LAN, buildService('a'), buildService('b')], { conflicts })).conflicts
  assert.deepEqual(reported, [
    {
      service: 'default/a',
      address: '192.0.2.10',
      message: formatConflictMessage('192.0.2.10'),
      since: events[0]?.firstTimestamp,
      lastSeen: at,
    },
  ])
})

const WITH_ADDRESS = { ips: ['192.0.2.1'], pool: 'lan', condition: null, announced: null }
const NOT_ANNOUNCED = { status: 'False', reason: 'notOwner', message: 'no endpoint' } as const
const REJECTED = { status: 'True', reason: 'invalidRequest', message: 'no IP address' } as const
const STATE_CASES: Readonly<{
  name: string
  statusFields: object
  announcers: readonly { node: string; protocol: 'layer2' }[] | null
  state: string
}>[] = [
  {
    name: 'a node reports announcing it',
    statusFields: {},
    announcers: [{ node: 'a', protocol: 'layer2' }],
    state: 'Announced',
  },
  { name: 'no node has reported announcing it yet', statusFields: {}, announcers: [], state: 'Assigned' },
  { name: 'the announcing nodes are unknown', statusFields: {}, announcers: null, state: 'Assigned' },
  {
    name: 'its Announced condition is False',
    statusFields: { announced: NOT_ANNOUNCED },
    announcers: [],
    state: 'NotAnnounced',
  },
  {
    name: 'other clusters serve it',
    statusFields: { announced: { ...NOT_ANNOUNCED, reason: 'clusterWithdrawn' } },
    announcers: [],
    state: 'Standby',
  },
  {
    name: 'it keeps its address after a rejected request',
    statusFields: { condition: REJECTED },
    announcers: null,
    state: 'RequestRejected',
  },
  { name: 'it has no address', statusFields: { ips: [], condition: REJECTED }, announcers: null, state: 'Pending' },
]
for (const { name, statusFields, announcers, state } of STATE_CASES) {
  test(`metallb status shows a Service in the state ${state} if ${name}`, () => {
    const entry = {
      service: { key: 'default/web' },
      current: { ...WITH_ADDRESS, ...statusFields },
      object: buildService('web'),
    }
    const all = announcers && new Map([['default/web', announcers]])
    assert.equal(buildServiceRow(entry, all).state, state)
  })
}

const DUAL_STACK = ['ipv4', 'ipv6'] as const
for (const { clusterFamilies, ips, reason, expected } of [
  { clusterFamilies: DUAL_STACK, ips: ['192.0.2.1'], reason: 'poolExhausted', expected: 'warning' },
  { clusterFamilies: DUAL_STACK, ips: ['2001:db8::1'], reason: 'addressInNoPool', expected: 'warning' },
  { clusterFamilies: DUAL_STACK, ips: [], reason: 'poolExhausted', expected: 'error' },
  { clusterFamilies: DUAL_STACK, ips: ['192.0.2.1', '2001:db8::1'], reason: 'addressInNoPool', expected: 'error' },
  { clusterFamilies: DUAL_STACK, ips: ['192.0.2.1'], reason: 'invalidRequest', expected: 'error' },
  { clusterFamilies: DUAL_STACK, ips: ['192.0.2.1'], reason: 'otherLoadBalancer', expected: 'error' },
  { clusterFamilies: ['ipv4'], ips: ['192.0.2.1'], reason: 'addressInNoPool', expected: 'error' },
] as const) {
  test(`metallb status rates ${reason} as ${expected} for a Service with ${ips.length} of ${clusterFamilies.length} addresses`, () => {
    const entry = {
      service: { key: 'default/web', clusterFamilies },
      current: { ...WITH_ADDRESS, ips, condition: { ...REJECTED, reason } },
      object: buildService('web'),
    }
    assert.equal(buildServiceFinding(buildServiceRow(entry, null)).severity, expected)
  })
}
