// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UNREAD_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import { buildSpeakerFacts, buildStanding } from '../../../test/framework/builders/diagnostics/standings.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { ExplainResponse } from '../../diagnostics/explain-response.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { explain } from './explain.ts'
import { parseSessionRow } from './parse-facts.ts'
import type { AnnouncersByService } from './service-status-rows.ts'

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
    entries = [] as Record<string, string>[],
    cluster = UNREAD_FACTS,
    announcers = null as AnnouncersByService,
  } = {},
): Promise<ExplainResponse> {
  const controller = await startController(objects)
  const sources = {
    ...(await buildStatusSources(controller, announcers)),
    cluster,
    history: { findEntries: () => entries },
  }
  const response = await explain(sources, { kind, name, nowMs: 0 })
  await controller.stop()
  return response
}

const SUMMARY_CASES: Readonly<{ kind: string; name: string; isFound: boolean; summary: RegExp }>[] = [
  {
    kind: 'service',
    name: 'shop/a',
    isFound: true,
    summary: /^it has 192\.0\.2\.1 from pool lan, but the announcing node is unknown$/,
  },
  { kind: 'service', name: 'b', isFound: true, summary: /^it has no address\. There are no available IPs/ },
  {
    kind: 'service',
    name: 'shop/bb',
    isFound: false,
    summary: /Did you mean shop\/b\?$|there are shop\/a and shop\/b$/,
  },
  { kind: 'address', name: '192.0.2.1', isFound: true, summary: /^it is in pool lan, and shop\/a has it$/ },
  { kind: 'address', name: '192.0.2.9', isFound: true, summary: /^it is in no pool, and no Service has it$/ },
  { kind: 'address', name: '192.0.2', isFound: false, summary: /^"192\.0\.2" is not an IP address$/ },
  { kind: 'pool', name: 'lan', isFound: true, summary: /^1 of 1 IPv4 addresses in use$/ },
  {
    kind: 'pool',
    name: 'vip',
    isFound: true,
    summary:
      /^0 of 1 IPv4 addresses in use. Only Services that name the pool get its addresses. The next free address is \S+$/,
  },
  { kind: 'pool', name: 'vpi', isFound: false, summary: /Did you mean vip\?$/ },
  {
    kind: 'peer',
    name: 'tor',
    isFound: false,
    summary: /^there is no BGPPeer with the name "tor"$/,
  },
  { kind: 'node', name: 'node-1', isFound: true, summary: /^it can announce addresses$/ },
  {
    kind: 'node',
    name: 'node-2',
    isFound: true,
    summary: /^it takes no new addresses, because it has the label exclude-from-external-load-balancers/,
  },
]
for (const { kind, name, isFound, summary } of SUMMARY_CASES) {
  test(`explain returns the expected summary for ${kind} ${name}`, async () => {
    const response = await runExplain(kind, name)
    assert.equal(response.found, isFound)
    assert.match(response.summary, summary)
  })
}

const listFacts = ({ steps }: ExplainResponse) =>
  steps.map(({ title, facts }) => [title, facts.map(({ ok, subject, text }) => `${ok} ${subject}: ${text}`)])

test('explain lists why each pool was skipped for a Service without an address', async () => {
  const response = await runExplain('service', 'shop/b')
  assert.deepEqual(listFacts(response).slice(1), [
    ['Pools', ['false lan: has no free address', 'null vip: has autoAssign off, and the Service does not name it']],
  ])
})

const buildPools = (prefix: string, count: number, formatRange: (index: number) => string, spec: object = {}) =>
  Array.from({ length: count }, (_, index) => buildPoolObject(`${prefix}-${index}`, [formatRange(index)], spec))

test('explain gives one line to many pools that it passes over for the same reason', async () => {
  const objects = [
    ...OBJECTS,
    ...buildPools('bank', 200, (index) => `10.0.${index}.0/24`, { serviceAllocation: { namespaces: ['bank'] } }),
    ...buildPools('manual', 5, (index) => `10.1.${index}.0/24`, { autoAssign: false }),
    ...buildPools('six', 4, (index) => `fd00:${index}::/64`),
  ]

  const pools = listFacts(await runExplain('service', 'shop/b', { objects })).find(([title]) => title === 'Pools')

  assert.deepEqual(pools?.[1], [
    'null bank-0, bank-1, bank-10 and 197 more: each has a serviceAllocation that does not select this Service',
    'false lan: has no free address',
    'null manual-0, manual-1, manual-2 and 3 more: each has autoAssign off, and the Service does not name it',
    'false six-0, six-1, six-2 and 1 more: each cannot serve this Service (poolLacksFamily)',
  ])
})

test('explain lists whether each node announces a Service with an address', async () => {
  const response = await runExplain('service', 'shop/a')
  assert.deepEqual(listFacts(response).slice(2), [
    [
      'Layer 2',
      [
        'null node-1: should answer ARP and NDP requests',
        'null node-2: not chosen: the node carries the label node.kubernetes.io/exclude-from-external-load-balancers',
      ],
    ],
  ])
})

test('explain shows the capability fallback message of an established BGP session', async () => {
  const objects = [...OBJECTS, buildPeerObject('tor', { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.1' })]
  const message = 'the peer rejected the OPEN message, so the speaker no longer offers hostname'
  const row = {
    node: 'node-1',
    peer: 'tor',
    router: '10.0.0.1',
    vrf: '',
    state: 'Established',
    bfd: 'N/A',
    message,
  } as const
  const cluster = { ...UNREAD_FACTS, sessions: [row] }
  const [sessions] = listFacts(await runExplain('peer', 'tor', { objects, cluster }))
  assert.deepEqual(sessions, ['Sessions', [`null node-1: Established: ${message}`]])
})

test('explain peer names strictStart if it keeps a session down', async () => {
  const objects = [...OBJECTS, buildPeerObject('tor', { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.1' })]
  const message = 'its BFD profile fast has strictStart, and BFD is not up'
  const status = { node: 'node-1', bgpPeer: 'tor', bgpStatus: 'Idle', bfdStatus: 'down', message }
  const cluster = { ...UNREAD_FACTS, sessions: parseSessionRow({ metadata: { name: 'node-1-tor' }, status }) }

  const [sessions] = listFacts(await runExplain('peer', 'tor', { objects, cluster }))
  assert.match(String(sessions), /node-1: Idle: .*strictStart/)
})

test('explain service states how long a peer without BFD keeps a dead node, from its BGPSessionState', async () => {
  const peer = buildPeerObject('tor', { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.1' })
  const status = {
    node: 'node-1',
    bgpPeer: 'tor',
    bgpStatus: 'Established',
    holdTime: '9s',
    gracefulRestartTime: '60s',
  }
  const cluster = {
    ...UNREAD_FACTS,
    sessions: parseSessionRow({ metadata: { name: 'node-1-tor' }, status }),
  }
  const response = await runExplain('service', 'shop/a', {
    objects: [...OBJECTS, peer, buildBgpAdvertisement('wan')],
    cluster,
  })
  assert.match(String(listFacts(response)), /null : without BFD, peer tor .* for up to 69 s/)
})

test('explain shows which clusters receive the traffic of a multi-cluster Service and why the local cluster does not announce it', async () => {
  const shared = { 'fleet.metallb.io/address': '192.0.2.1', 'fleet.metallb.io/rank': 'withdrawn' }
  const objects = [
    ...OBJECTS.filter(({ metadata }) => metadata.name !== 'a'),
    buildService('a', shared),
    buildBgpAdvertisement('wan'),
  ]
  const row = { service: 'shop/a', address: '192.0.2.1', traffic: 'b,c', message: 'a is drained' }
  const cluster = { ...UNREAD_FACTS, globalServices: [row] }
  const [, clusters, , layer2, routes] = listFacts(await runExplain('service', 'shop/a', { objects, cluster }))
  assert.deepEqual(clusters, [
    'Clusters',
    [
      'null : several clusters share the address through the GlobalService shop/a',
      'true : clients reach clusters b and c: a is drained',
      'null : this cluster has withdrawn its routes',
    ],
  ])
  assert.match(String(layer2), /^Layer 2,null node-1 and node-2: Several clusters share the address 192\.0\.2\.1/)
  assert.match(String(routes), /^BGP,null node-1 and node-2: This cluster has withdrawn shop\/a/)
})

test('explain does not expect a cordoned node to announce if its speaker runs with --drain-on-cordon', async () => {
  const cordoned = buildCoreObject('Node', 'node-1', { spec: { unschedulable: true } }, { namespace: '' })
  const objects = [...OBJECTS.filter(({ kind }) => kind !== 'Node'), cordoned, buildNodeObject('node-2')]
  for (const { drainsOnCordon, facts } of [
    {
      drainsOnCordon: true,
      facts: ['null node-1: not chosen: the node is drained', 'null node-2: should answer ARP and NDP requests'],
    },
    {
      drainsOnCordon: false,
      facts: ['null node-1: should answer ARP and NDP requests', 'null node-2: standby'],
    },
  ] as const) {
    const standing = buildStanding({ drained: drainsOnCordon }, { drainOnCordon: drainsOnCordon })
    const cluster = { ...UNREAD_FACTS, ...buildSpeakerFacts(['node-1', 'node-2'], { 'node-1': standing }) }
    assert.deepEqual(listFacts(await runExplain('service', 'shop/a', { objects, cluster })).at(-1), ['Layer 2', facts])
  }
})

const POOL = { 'metallb.io/address-pool': 'lan' }
const CLASS = (loadBalancerClass: string) => ({ type: 'LoadBalancer', loadBalancerClass })
const UNHANDLED_CASES: Readonly<{
  name: string
  spec: object
  annotations: Record<string, string>
  summary: RegExp
  codes: string[]
}>[] = [
  {
    name: 'a ClusterIP Service with a pool annotation',
    spec: { type: 'ClusterIP' },
    annotations: POOL,
    summary: /^it is of type ClusterIP, /,
    codes: ['notLoadBalancer'],
  },
  {
    name: 'a NodePort Service without annotations',
    spec: { type: 'NodePort' },
    annotations: {},
    summary: /^it is of type NodePort, /,
    codes: [],
  },
  {
    name: 'a Service with externalIPs',
    spec: { externalIPs: ['203.0.113.1'] },
    annotations: POOL,
    summary: /^it is of type ClusterIP, /,
    codes: [],
  },
  {
    name: 'a Service with the mistaken class "metallb"',
    spec: CLASS('metallb'),
    annotations: {},
    summary: /create it again without/,
    codes: ['otherClass'],
  },
  {
    name: 'a Service of another class that has no address',
    spec: CLASS('example.org/lb'),
    annotations: {},
    summary: /No other controller has assigned this Service an/,
    codes: [],
  },
]
for (const { name, spec, annotations, summary, codes } of UNHANDLED_CASES) {
  test(`metallb explain gives an explanation for ${name}`, async () => {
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

test('explain names the AddressReservation that holds the address of a Service, and no other', async () => {
  const reservations = [
    { name: 'door', spec: { addresses: ['192.0.2.1'], service: 'shop/a' } },
    { name: 'spare', spec: { addresses: ['198.51.100.1'] } },
  ].map(({ name, spec }) => {
    const metadata = { name, namespace: 'metallb-system', labels: {}, annotations: {} }
    return { apiVersion: 'ipam.metallb.io/v1alpha1', kind: 'AddressReservation', metadata, spec }
  })
  const { steps } = await runExplain('service', 'a', { objects: [...OBJECTS, ...reservations] })
  const facts = steps.find(({ title }) => title === 'Reservations')?.facts ?? []
  assert.match(facts.map(({ text }) => text).join('\n'), /^reserved for shop\/a by AddressReservation door[^\n]*$/)
})

const OUTSIDE: Readonly<{ kind: string; name: string; pools: string; announcer: string; isIncluded: boolean }>[] = [
  { kind: 'service', name: 'a', pools: 'lan', announcer: 'node-1', isIncluded: true },
  { kind: 'service', name: 'a', pools: 'far and lan', announcer: 'node-1', isIncluded: true },
  { kind: 'service', name: 'a', pools: 'lan-2', announcer: 'node-1', isIncluded: false },
  { kind: 'service', name: 'a', pools: 'lan', announcer: 'node-2', isIncluded: false },
  { kind: 'address', name: '192.0.2.1', pools: 'lan', announcer: 'node-1', isIncluded: true },
  { kind: 'pool', name: 'lan', pools: 'lan', announcer: 'node-2', isIncluded: true },
  { kind: 'pool', name: 'vip', pools: 'lan', announcer: 'node-1', isIncluded: false },
]
for (const { kind, name, pools, announcer, isIncluded } of OUTSIDE) {
  test(`explain ${kind} ${name} shows the finding that node-1 is outside the network of pool ${pools} only if relevant (announcer ${announcer})`, async () => {
    const message = `pool ${pools} is announced on Layer 2, and no network of this node contains it`
    const conditions = [{ type: 'metallb.io/poolOutsideNetworks', status: 'True', message }]
    const details = [{ code: 'poolOutsideNetworks', message, pools: pools.split(/, | and /) }]
    const states = [{ metadata: { name: 'speaker-node-1' }, status: { conditions, findings: details } }].map(
      parseConfigurationState,
    )
    const announcers = new Map([['shop/a', [{ node: announcer, protocol: 'layer2' } as const]]])
    const { findings } = await runExplain(kind, name, { cluster: { ...UNREAD_FACTS, states }, announcers })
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

test('explain marks no fault for a healthy Service beside a pool with autoAssign off', async () => {
  const { steps } = await runExplain('service', 'shop/a')
  assert.deepEqual(
    steps.flatMap(({ facts }) => facts.filter(({ ok }) => ok === false)),
    [],
  )
})

test('explain speaks of no requested pool for a Service that requests only an address', async () => {
  const objects = [...OBJECTS, buildService('c', { 'metallb.io/loadBalancerIPs': '198.51.100.1' })]
  const pools = listFacts(await runExplain('service', 'c', { objects })).find(([title]) => title === 'Pools')
  assert.deepEqual(pools?.[1], ['null lan: does not contain the requested address', 'true vip: allocated 198.51.100.1'])
})

test('explain shows the error of a BGPPeer that is not in use', async () => {
  const objects = [...OBJECTS, buildPeerObject('tor', { passwordSecret: { name: 'elsewhere' } })]
  const { found, findings } = await runExplain('peer', 'tor', { objects })
  assert.ok(found)
  assert.ok(findings.some(({ code }) => code === 'unknownSecret'))
})

test('explain shows an ineffective restriction for the Services of its pool', async () => {
  const objects = [...OBJECTS, buildL2Advertisement('edge', { ipAddressPools: ['lan'], interfaces: ['eth1'] })]
  const { findings } = await runExplain('service', 'a', { objects })
  assert.deepEqual(
    findings.map(({ code, severity }) => `${severity} ${code}`),
    ['warning ineffectiveRestriction'],
  )
})

test('explain omits the log entries that repeat why a Service has no address', async () => {
  const entries = [
    { service: 'shop/b', level: 'warn', code: 'noPools', msg: 'earlier failure' },
    { service: 'shop/b', level: 'info', code: 'poolExhausted', msg: 'cleared' },
    { service: 'shop/b', level: 'warn', code: 'poolExhausted', msg: 'current failure' },
  ]
  const { history } = await runExplain('service', 'shop/b', { entries })
  assert.deepEqual(
    history.map(({ message }) => message),
    ['earlier failure', 'cleared'],
  )
})

test("explain pool lists a BGPPeer's address as used by others", async () => {
  const objects = [buildPoolObject('lan', ['192.0.2.0/24']), buildPeerObject('tor', { peerAddress: '192.0.2.1' })]

  const { summary, steps } = await runExplain('pool', 'lan', { objects })

  assert.match(summary, /\. 192\.0\.2\.1 is the address of BGPPeer tor\. /)
  assert.deepEqual(
    steps.find(({ title }) => title === 'Used by others')?.facts.map(({ text }) => text),
    ['the address of BGPPeer tor (allocated only on request)'],
  )
})
