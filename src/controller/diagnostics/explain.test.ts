// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import type { ExplainResponse } from '../../diagnostics/explain-response.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { Controller, type ControllerView } from '../controller.ts'
import type { LinkFindings } from '../status/speaker-inventory.ts'
import { NOOP_CLUSTER_READER } from './cluster-reader.ts'
import { explain } from './explain.ts'

const buildService = (name: string, annotations: Record<string, string> = {}) =>
  buildCoreObject(
    'Service',
    name,
    { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } },
    { namespace: 'shop', annotations },
  )
const OBJECTS = [
  buildPoolObject('lan', ['192.0.2.1/32']),
  buildPoolObject('vip', ['198.51.100.1/32'], { autoAssign: false }),
  buildL2Advertisement('lan', { ipAddressPools: ['lan'] }),
  buildNodeObject('node-1'),
  buildNodeObject('node-2', { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }),
  buildService('a'),
  buildService('b'),
]

async function runExplain(
  kind: string,
  name: string,
  {
    objects = OBJECTS,
    cluster = NOOP_CLUSTER_READER,
    announcers = null as ReturnType<ControllerView['listAnnouncers']>,
  } = {},
): Promise<ExplainResponse> {
  const api = new MemoryApiServer()
  api.apply(...objects)
  const client = api.createClient()
  const common = { namespace: 'metallb-system', classes: [], fillDefaults: true, clock: systemClock }
  const controller = new Controller({ source: client, sink: client, log: createLog('none'), ...common })
  await controller.start()
  const sources = {
    view: { ...controller.view, listAnnouncers: () => announcers },
    cluster,
    history: { findEntries: () => [] },
  }
  const response = await explain(sources, { kind, name, nowMs: 0 })
  await controller.stop()
  return response
}

const SUMMARY_CASES: [string, string, boolean, RegExp][] = [
  ['service', 'shop/a', true, /^it has 192\.0\.2\.1 from pool lan; the announcing node is not known here$/],
  ['service', 'b', true, /^it has no address: no available IPs/],
  ['service', 'shop/bb', false, /did you mean shop\/b\?$|there are shop\/a and shop\/b$/],
  ['address', '192.0.2.1', true, /^it is of pool lan, and shop\/a has it$/],
  ['address', '192.0.2.9', true, /^it is in no pool, and no Service has it$/],
  ['address', '192.0.2', false, /^"192\.0\.2" is not an IP address$/],
  ['pool', 'lan', true, /^1 of 1 IPv4 addresses in use$/],
  [
    'pool',
    'vip',
    true,
    /^0 of 1 IPv4 addresses in use; only Services that name the pool get its addresses; the next free address is \S+$/,
  ],
  ['pool', 'vpi', false, /did you mean vip\?$/],
  ['peer', 'tor', false, /^there is no BGPPeer in use with the name "tor", nor any other$/],
  ['node', 'node-1', true, /^it can announce$/],
  ['node', 'node-2', true, /^nothing new is announced from it: it is excluded by its label/],
]
for (const [kind, name, found, summary] of SUMMARY_CASES) {
  test(`explain returns the expected summary for ${kind} ${name}`, async () => {
    const response = await runExplain(kind, name)
    assert.equal(response.found, found)
    assert.match(response.summary, summary)
  })
}

const listFacts = ({ steps }: ExplainResponse) =>
  steps.map(({ title, facts }) => [title, facts.map(({ ok, subject, text }) => `${ok} ${subject}: ${text}`)])

test('explain lists why each pool was skipped for a Service without an address', async () => {
  const response = await runExplain('service', 'shop/b')
  assert.deepEqual(listFacts(response).slice(1), [
    [
      'Pools',
      [
        'false lan: no available IPs in pool "lan": pool lan is full: 1 of 1 in use',
        'false vip: has autoAssign off, and the Service does not name it',
      ],
    ],
  ])
})

test('explain lists whether each node announces a Service with an address', async () => {
  const response = await runExplain('service', 'shop/a')
  assert.deepEqual(listFacts(response).slice(2), [
    [
      'Layer 2',
      [
        'null node-1: should answer ARP and NDP requests',
        'null node-2: node node-1 answers for 192.0.2.1; node-2 carries the label node.kubernetes.io/exclude-from-external-load-balancers',
      ],
    ],
  ])
})

test('explain shows the capability fallback message of an established BGP session', async () => {
  const objects = [...OBJECTS, buildPeerObject('tor', { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.1' })]
  const message = 'the peer rejected our OPEN, so it now omits hostname'
  const row = { node: 'node-1', peer: 'tor', router: '10.0.0.1', vrf: '', state: 'Established', bfd: 'N/A', message }
  const cluster = { ...NOOP_CLUSTER_READER, sessions: () => Promise.resolve([row]) }
  const [sessions] = listFacts(await runExplain('peer', 'tor', { objects, cluster }))
  assert.deepEqual(sessions, ['Sessions', [`null node-1: Established: ${message}`]])
})

test('explain shows which clusters receive the traffic of a shared Service and why this one does not announce it', async () => {
  const shared = { 'fleet.metallb.io/address': '192.0.2.1', 'fleet.metallb.io/rank': 'withdrawn' }
  const objects = [
    ...OBJECTS.filter(({ metadata }) => metadata.name !== 'a'),
    buildService('a', shared),
    buildBgpAdvertisement('wan'),
  ]
  const row = { service: 'shop/a', address: '192.0.2.1', traffic: 'b,c', message: 'a is drained' }
  const cluster = { ...NOOP_CLUSTER_READER, globalServices: () => Promise.resolve([row]) }
  const [, clusters, , layer2, routes] = listFacts(await runExplain('service', 'shop/a', { objects, cluster }))
  assert.deepEqual(clusters, [
    'Clusters',
    [
      'null : several clusters share it by the GlobalService shop/a',
      'true : clients reach clusters b and c: a is drained',
      'null : this cluster has withdrawn its routes',
    ],
  ])
  assert.match(String(layer2), /^Layer 2,null node-1 and node-2: several clusters share the address 192\.0\.2\.1/)
  assert.match(String(routes), /^BGP,null node-1 and node-2: this cluster has withdrawn shop\/a/)
})

test('explain does not expect a cordoned node to announce if its speaker runs with --drain-on-cordon', async () => {
  const cordoned = buildCoreObject('Node', 'node-1', { spec: { unschedulable: true } }, { namespace: '' })
  const objects = [...OBJECTS.filter(({ kind }) => kind !== 'Node'), cordoned, buildNodeObject('node-2')]
  for (const [drainsOnCordon, facts] of [
    [
      true,
      [
        'null node-1: node node-2 answers for 192.0.2.1; node-1 is drained',
        'null node-2: should answer ARP and NDP requests',
      ],
    ],
    [false, ['null node-1: should answer ARP and NDP requests', 'null node-2: node node-1 answers for 192.0.2.1']],
  ] as const) {
    const speakers = new Map(['node-1', 'node-2'].map((name) => [name, { drainsOnCordon }]))
    const cluster = { ...NOOP_CLUSTER_READER, speakers: () => Promise.resolve(speakers) }
    assert.deepEqual(listFacts(await runExplain('service', 'shop/a', { objects, cluster })).at(-1), ['Layer 2', facts])
  }
})

const NO_CARRIER = 'there is no carrier on eth1'
const OFF = { spec: { taints: [{ key: 'node.kubernetes.io/out-of-service' }] } }
/**
 * Each case has a name, the fields of node-1 (the hash winner), its speaker's findings, the announcing node, and the
 * expected facts.
 */
const SKIPPED_NODE_CASES: [string, object, LinkFindings, string | null, string[], flags?: object][] = [
  [
    'is waiting for failback',
    {},
    {},
    'node-2',
    [
      'null node-1: comes first by the hash, but node-2 answers, as --l2-failback allows',
      'true node-2: should answer ARP and NDP requests, and its speaker confirms it',
    ],
    { failbackFlag: '--l2-failback' },
  ],
  [
    'has no carrier',
    {},
    { noCarrier: NO_CARRIER },
    'node-2',
    [
      `false node-1: comes first in the election, but node-2 answers; its speaker reports: ${NO_CARRIER}`,
      'true node-2: should answer ARP and NDP requests, and its speaker confirms it',
    ],
  ],
  [
    'does not announce and has reported no reason',
    {},
    {},
    'node-2',
    [
      'false node-1: comes first in the election, but node-2 answers; its speaker may be down, or lack a carrier, a network or a health check',
      'true node-2: should answer ARP and NDP requests, and its speaker confirms it',
    ],
  ],
  [
    'has no carrier and no other node announces',
    {},
    { noCarrier: NO_CARRIER },
    null,
    [
      `false node-1: should answer ARP and NDP requests, but its speaker does not confirm it; its speaker reports: ${NO_CARRIER}`,
      'null node-2: node node-1 answers for 192.0.2.1',
    ],
  ],
  [
    'is out of service',
    { ...OFF, status: { conditions: [{ type: 'Ready', status: 'False' }] } },
    {},
    'node-2',
    [
      'null node-1: node node-2 answers for 192.0.2.1; node-1 is not ready and has the taint node.kubernetes.io/out-of-service',
      'true node-2: should answer ARP and NDP requests, and its speaker confirms it',
    ],
  ],
]
for (const [name, first, links, answering, facts, flags] of SKIPPED_NODE_CASES) {
  test(`explain gives the reason when the Layer 2 hash winner ${name}`, async () => {
    const nodes = [buildCoreObject('Node', 'node-1', first, { namespace: '' }), buildNodeObject('node-2')]
    const objects = [...OBJECTS.filter(({ kind }) => kind !== 'Node'), ...nodes]
    const speakers = new Map([
      ['node-1', { drainsOnCordon: false, links, ...flags }],
      ['node-2', { drainsOnCordon: false, links: {} }],
    ])
    const cluster = { ...NOOP_CLUSTER_READER, speakers: () => Promise.resolve(speakers) }
    const announcers = new Map([['shop/a', answering ? [{ node: answering, protocol: 'layer2' as const }] : []]])
    const steps = listFacts(await runExplain('service', 'shop/a', { objects, cluster, announcers }))
    assert.deepEqual(
      steps.find(([title]) => title === 'Layer 2'),
      ['Layer 2', facts],
    )
  })
}

const POOL = { 'metallb.io/address-pool': 'lan' }
const CLASS = (loadBalancerClass: string) => ({ type: 'LoadBalancer', loadBalancerClass })
const UNHANDLED_CASES: [
  name: string,
  spec: object,
  annotations: Record<string, string>,
  summary: RegExp,
  codes: string[],
][] = [
  [
    'a ClusterIP Service with a pool annotation',
    { type: 'ClusterIP' },
    POOL,
    /^it is of type ClusterIP, /,
    ['notLoadBalancer'],
  ],
  ['a NodePort Service without annotations', { type: 'NodePort' }, {}, /^it is of type NodePort, /, []],
  ['a Service with externalIPs', { externalIPs: ['203.0.113.1'] }, POOL, /^it is of type ClusterIP, /, []],
  ['a Service with the mistaken class "metallb"', CLASS('metallb'), {}, /create it again without/, ['otherClass']],
  [
    'a Service of another class that has no address',
    CLASS('example.org/lb'),
    {},
    /no other controller has assigned it an/,
    [],
  ],
]
for (const [name, spec, annotations, summary, codes] of UNHANDLED_CASES) {
  test(`explain describes ${name}`, async () => {
    const sections = { spec: { ports: [{ port: 80 }], ...spec } }
    const objects = [...OBJECTS, buildCoreObject('Service', 'c', sections, { namespace: 'shop', annotations })]
    const response = await runExplain('service', 'c', { objects })
    assert.match(response.summary, summary)
    assert.deepEqual(
      response.findings.map(({ code }) => code),
      codes,
    )
  })
}

test('explain lists the reservation annotation among the requests of a Service', async () => {
  const objects = [...OBJECTS, buildService('c', { 'ipam.metallb.io/reservation': 'door' })]
  assert.match(String(listFacts(await runExplain('service', 'c', { objects }))[0]), /requests \S+reservation: door/)
})

const OUTSIDE: [kind: string, name: string, pools: string, announcer: string, isReported: boolean][] = [
  ['service', 'a', 'lan', 'node-1', true],
  ['service', 'a', 'far and lan', 'node-1', true],
  ['service', 'a', 'lan-2', 'node-1', false],
  ['service', 'a', 'lan', 'node-2', false],
  ['address', '192.0.2.1', 'lan', 'node-1', true],
  ['pool', 'lan', 'lan', 'node-2', true],
  ['pool', 'vip', 'lan', 'node-1', false],
]
for (const [kind, name, pools, announcer, isIncluded] of OUTSIDE) {
  test(`explain ${kind} ${name} filters the finding that node-1 is outside the network of pool ${pools} (announcer ${announcer})`, async () => {
    const message = `pool ${pools} is announced on Layer 2, and no network of this node contains it`
    const conditions = [{ type: 'metallb.io/poolOutsideNetworks', status: 'True', message }]
    const details = [{ code: 'poolOutsideNetworks', message, pools: pools.split(/, | and /) }]
    const states = () =>
      Promise.resolve([{ metadata: { name: 'speaker-node-1' }, status: { conditions, findings: details } }])
    const announcers = new Map([['shop/a', [{ node: announcer, protocol: 'layer2' } as const]]])
    const { findings } = await runExplain(kind, name, { cluster: { ...NOOP_CLUSTER_READER, states }, announcers })
    assert.equal(
      findings.some(({ code }) => code === 'poolOutsideNetworks'),
      isIncluded,
    )
  })
}

const requestShared = (key: string) => ({
  'metallb.io/loadBalancerIPs': '192.0.2.1',
  'metallb.io/allow-shared-ip': key,
})

test('explain names the holder of an address in another namespace but does not suggest its sharing key', async () => {
  const spec = { type: 'LoadBalancer', ports: [{ port: 443 }] }
  const explainWithHolderIn = (namespace: string) => {
    const holder = buildCoreObject('Service', 'a', { spec }, { namespace, annotations: requestShared('secret') })
    const objects = [
      ...OBJECTS.filter(({ kind }) => kind !== 'Service'),
      holder,
      buildService('b', requestShared('guess')),
    ]
    return runExplain('service', 'shop/b', { objects })
  }
  const foreign = JSON.stringify(await explainWithHolderIn('bank'))
  assert.match(foreign, /in use by bank\/a/)
  assert.doesNotMatch(foreign, /secret/)
  assert.match((await explainWithHolderIn('shop')).remediation?.fix ?? '', /secret/)
})
