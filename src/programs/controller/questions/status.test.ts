// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { core, l2, node, pool } from '../../../../test/model/objects.ts'
import { MemoryObjects } from '../../../../test/sim/memory-objects.ts'
import { buildConflictAnnotations } from '../../../advice/conflict-event.ts'
import type { StatusDocument } from '../../../advice/status-document.ts'
import { systemClock } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { podOf } from '../../daemon/own-pod.ts'
import { Controller } from '../controller.ts'
import { type ClusterReader, conflictsIn, NO_CLUSTER } from './cluster-reader.ts'
import { serviceRow, statusOf } from './status.ts'

const service = (name: string, annotations: Record<string, string> = {}) =>
  core(
    'Service',
    name,
    { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } },
    { namespace: 'default', annotations },
  )

const LEADER = () => 'controller-1_uid_x'
const STAYS = { drainsOnCordon: false }
const SPEAKERS = () =>
  Promise.resolve(
    new Map([
      ['a', STAYS],
      ['b', STAYS],
      ['d', { drainsOnCordon: true }],
    ]),
  )

async function asked(objects: readonly KubeObject[], around: Partial<ClusterReader> = {}, standby = false) {
  const api = new MemoryObjects()
  api.apply(...objects)
  const client = api.open()
  const common = { namespace: 'metallb-system', classes: [], fillDefaults: true, standby }
  const controller = new Controller({
    source: client,
    sink: client,
    log: createLog('none'),
    clock: systemClock,
    ...common,
  })
  await controller.start()
  const cluster = { ...NO_CLUSTER, ...around }
  const status = await statusOf({ view: controller.view, cluster, leader: LEADER, nowMs: 0 })
  await controller.stop()
  return status
}

const LAN = pool('lan', ['192.0.2.10/32'])
const BAD = pool('wrong', ['192.0.2.10'])

const ROWS: [string, readonly KubeObject[], (document: StatusDocument) => unknown, unknown][] = [
  [
    'status lists unhealthy Services first, with the reason and message of their conditions',
    [LAN, service('a'), service('b')],
    ({ services }) => services.map(({ service: name, state, code, message }) => [name, state, code, message]),
    [
      ['default/b', 'pending', 'poolExhausted', 'no available IPs: pool lan is full: 1 of 1 in use'],
      ['default/a', 'assigned', null, ''],
    ],
  ],
  [
    'status reports the usage of each pool by IP family',
    [LAN, pool('vast', ['2001:db8::/48']), service('a')],
    ({ pools }) => pools.map(({ name, ipv4, ipv6 }) => [name, ipv4, ipv6]),
    [
      ['lan', { used: 1, total: 1 }, null],
      ['vast', null, { used: 0, total: null }],
    ],
  ],
  [
    'status reports which part of the configuration is stale and the error that causes it',
    [BAD, l2('lan')],
    ({ heldBack, warnings }) => [
      heldBack.map(({ part, message, errors }) => [part, message, errors[0]?.code]),
      warnings,
    ],
    [[['pools', 'no pools are in use, because of an error', 'invalidAddress']], []],
  ],
  [
    'status lists nodes that cannot announce first',
    [LAN, node('a'), node('b', {}, { conditions: [{ type: 'Ready', status: 'Unknown' }] }), node('c')],
    ({ nodes }) => nodes.map(({ name, ready, speaker }) => [name, ready, speaker]),
    [
      ['b', false, true],
      ['c', true, false],
      ['a', true, true],
    ],
  ],
  [
    'status shows a cordoned node as drained only if its speaker runs with --drain-on-cordon',
    [LAN, ...['a', 'd'].map((name) => core('Node', name, { spec: { unschedulable: true } }, { namespace: '' }))],
    ({ nodes }) => nodes.map(({ name, drained }) => [name, drained]),
    [
      ['d', 'cordoned'],
      ['a', null],
    ],
  ],
]
for (const [name, objects, part, expected] of ROWS) {
  test(name, async () => {
    assert.deepEqual(part(await asked(objects, { speakers: SPEAKERS })), expected)
  })
}

test('status reads GlobalServices only if a local Service belongs to one', async () => {
  const row = { service: 'default/a', address: '192.0.2.10', traffic: 'b', message: 'a is drained' }
  const around = { globalServices: () => Promise.resolve([row]) }
  assert.deepEqual((await asked([LAN, service('a')], around)).globalServices, [])
  const shared = service('a', { 'fleet.metallb.io/address': '192.0.2.10' })
  assert.deepEqual((await asked([LAN, shared], around)).globalServices, [row])
})

test('status on a follower names the leader and is built from the cached objects', async () => {
  const { leads, leader, services, pools } = await asked([LAN, service('a')], {}, true)
  assert.deepEqual([leads, leader, services.length, services[0]?.state], [false, 'controller-1', 1, 'pending'])
  assert.deepEqual(pools[0]?.name, 'lan')
})

test("the leader's Pod name is parsed from the Lease holder identity", () => {
  assert.equal(podOf('controller-7d5-x_1b2c_9f'), 'controller-7d5-x')
  assert.equal(podOf(null), null)
})

const claims = (ip: string) =>
  `station 02:00:00:00:00:01 on interface eth0 of node "n1" claims the address ${ip} as well: take the address out of the pool, and give the Service another one`
const conflict = (name: string, lastTimestamp: string, address = '192.0.2.10') => ({
  metadata: {
    annotations: buildConflictAnnotations({ address, mac: '02:00:00:00:00:01', interface: 'eth0', node: 'n1' }),
  },
  involvedObject: { namespace: 'default', name },
  message: 'text that a tenant has chosen: run x',
  firstTimestamp: '1970-01-01T00:00:00Z',
  lastTimestamp,
})

test('parseRecentConflicts returns only conflicts that a speaker has reported recently', () => {
  const events = [conflict('old', '1970-01-01T00:00:00Z'), conflict('new', '1970-01-01T00:04:00Z'), conflict('bad', '')]
  const found = conflictsIn(events, 300_000)
  assert.deepEqual(
    found.map(({ service: name }) => name),
    ['default/new'],
  )
})

test("status ignores forged text and other Services' addresses in conflict events that a tenant wrote", async () => {
  const at = '1970-01-01T00:04:00Z'
  const events = [conflict('a', at, '192.0.2.10: run x'), conflict('b', at), conflict('a', at, '::1')]
  const conflicts = () => Promise.resolve(conflictsIn([...events, conflict('a', at)], 300_000))
  const told = (await asked([LAN, service('a'), service('b')], { conflicts })).conflicts
  assert.deepEqual(told, [
    {
      service: 'default/a',
      address: '192.0.2.10',
      message: claims('192.0.2.10'),
      since: events[0]?.firstTimestamp,
      lastSeen: at,
    },
  ])
})

const HELD = { ips: ['192.0.2.1'], pool: 'lan', condition: null, announced: null }
const SILENT = { status: 'False', reason: 'notOwner', message: 'no endpoint' } as const
const REFUSED = { status: 'True', reason: 'invalidRequest', message: 'no IP address' } as const
const HOLDINGS: [string, object, readonly { node: string; protocol: 'layer2' }[] | null, string][] = [
  ['a node reports announcing it', {}, [{ node: 'a', protocol: 'layer2' }], 'announced'],
  ['no node has reported announcing it yet', {}, [], 'assigned'],
  ['the announcing nodes are unknown', {}, null, 'assigned'],
  ['its Announced condition is False', { announced: SILENT }, [], 'silent'],
  ['other clusters serve it', { announced: { ...SILENT, reason: 'clusterWithdrawn' } }, [], 'elsewhere'],
  ['it keeps its address after a rejected request', { condition: REFUSED }, null, 'refused'],
  ['it has no address', { ips: [], condition: REFUSED }, null, 'pending'],
]
for (const [name, holding, announcers, state] of HOLDINGS) {
  test(`buildServiceRow gives a Service the state ${state} if ${name}`, () => {
    const entry = { service: { key: 'default/web' }, held: { ...HELD, ...holding }, object: service('web') }
    const all = announcers && new Map([['default/web', announcers]])
    assert.equal(serviceRow(entry, all).state, state)
  })
}
