// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildRoute, EGRESS, FakeRibPeer, flushUpdates } from '../../test/framework/builders/bgp/rib-fixture.ts'
import { mustParseIp } from '../../test/framework/builders/must-parse-ip.ts'
import { formatCidr } from '../net/prefix.ts'
import { INITIAL_CODEC_OPTIONS } from './codec/message-types.ts'
import type { PeerRoute } from './originated-routes.ts'
import { Rib } from './rib.ts'
import type { BgpRoute } from './route.ts'

const A = '198.51.100.1/32'
const B = '198.51.100.2/32'
const NET = '198.51.100.0/24'
const IPV6_PREFIX = '2001:db8:1::1/128'

/** Returns a copy of each route for each of the peers. */
function routesForPeers(peers: readonly string[], ...routes: readonly BgpRoute[]): PeerRoute[] {
  return peers.flatMap((peer) => routes.map((route) => ({ peer, route: structuredClone(route) })))
}

type Step = (rib: Rib, peer: FakeRibPeer) => void
const set =
  (service: string, ...routes: readonly BgpRoute[]): Step =>
  (rib) =>
    rib.set(service, routesForPeers(['p'], ...routes))
const flush: Step = (rib, peer) => void flushUpdates(rib, 'p', peer)

const SCENARIOS: Readonly<{ name: string; steps: readonly Step[]; log: readonly string[] }>[] = [
  { name: 'announces a new route', steps: [set('s', buildRoute(A)), flush], log: [`+${A}`] },
  {
    name: 'does not re-announce an unchanged route',
    steps: [set('s', buildRoute(A)), flush, set('s', buildRoute(A)), flush],
    log: [`+${A}`],
  },
  {
    name: 'announces an attribute change without a withdrawal',
    steps: [set('s', buildRoute(A)), flush, set('s', buildRoute(A, { med: 1 })), flush],
    log: [`+${A}`, `+${A}`],
  },
  {
    name: 'sends no UPDATE to an eBGP peer when only LOCAL_PREF changes',
    steps: [set('s', buildRoute(A)), flush, set('s', buildRoute(A, { localPref: 7 })), flush],
    log: [`+${A}`],
  },
  {
    name: 'withdraws a removed route',
    steps: [set('s', buildRoute(A)), flush, set('s'), flush],
    log: [`+${A}`, `-${A}`],
  },
  {
    name: 'sends nothing for a route that is removed before it was advertised',
    steps: [set('s', buildRoute(A)), set('s'), flush],
    log: [],
  },
  {
    name: 'sends nothing for a change that is reverted before the next flush',
    steps: [
      set('s', buildRoute(A)),
      flush,
      set('s'),
      set('s', buildRoute(A, { med: 1 })),
      set('s', buildRoute(A)),
      flush,
    ],
    log: [`+${A}`],
  },
  {
    name: 'sends nothing when a route moves to another Service',
    steps: [set('s', buildRoute(A)), flush, set('s'), set('t', buildRoute(A)), flush],
    log: [`+${A}`],
  },
  {
    name: 'keeps a prefix until its last Service is removed',
    steps: [set('s', buildRoute(A)), set('t', buildRoute(A)), flush, set('s'), flush, set('t'), flush],
    log: [`+${A}`, `-${A}`],
  },
  {
    name: 're-announces a prefix when a second Service adds and removes a community',
    steps: [set('s', buildRoute(A)), flush, set('t', buildRoute(A, { communities: [1] })), flush, set('t'), flush],
    log: [`+${A}`, `+${A}`, `+${A}`],
  },
  {
    name: 'announces an aggregate before withdrawing its more specific routes',
    steps: [set('s', buildRoute(A), buildRoute(B)), flush, set('s', buildRoute(NET)), flush],
    log: [`+${A}`, `+${B}`, `+${NET}`, `-${A}`, `-${B}`],
  },
  {
    name: 'advertises all routes again on a new session',
    steps: [set('s', buildRoute(A)), flush, (rib) => rib.establish('p', EGRESS), flush],
    log: [`+${A}`, `+${A}`],
  },
  {
    name: 'does not send a new session the withdrawals made while it was down',
    steps: [
      set('s', buildRoute(A)),
      flush,
      (rib) => rib.close('p'),
      set('s'),
      (rib) => rib.establish('p', EGRESS),
      flush,
    ],
    log: [`+${A}`],
  },
  {
    name: 're-advertises one family on ROUTE-REFRESH',
    steps: [set('s', buildRoute(A), buildRoute(IPV6_PREFIX)), flush, (rib) => rib.refresh('p', 'ipv6'), flush, flush],
    log: [`+${A}`, `+${IPV6_PREFIX}`, `+${IPV6_PREFIX}`],
  },
  {
    name: 'withdraws a route that was removed after a ROUTE-REFRESH',
    steps: [
      set('s', buildRoute(A), buildRoute(B)),
      flush,
      (rib) => rib.refresh('p', 'ipv4'),
      set('s', buildRoute(B)),
      flush,
    ],
    log: [`+${A}`, `+${B}`, `+${B}`, `-${A}`],
  },
  {
    name: 'sends End-of-RIB once, after all Services are planned',
    steps: [set('s', buildRoute(A)), flush, (rib) => rib.setPlanned(), flush, set('s'), flush],
    log: [`+${A}`, 'end ipv4', 'end ipv6', `-${A}`],
  },
  {
    name: 'sends End-of-RIB after the routes on every session',
    steps: [(rib) => rib.setPlanned(), set('s', buildRoute(A)), flush, (rib) => rib.establish('p', EGRESS), flush],
    log: [`+${A}`, 'end ipv4', 'end ipv6', `+${A}`, 'end ipv4', 'end ipv6'],
  },
  {
    name: 'sends End-of-RIB even if there are no routes',
    steps: [(rib) => rib.setPlanned(), flush],
    log: ['end ipv4', 'end ipv6'],
  },
  {
    name: 're-announces all routes when draining starts and when it stops',
    steps: [
      set('s', buildRoute(A)),
      flush,
      (rib) => rib.updateEgress('p', { draining: true }),
      flush,
      (rib) => rib.updateEgress('p', { draining: false }),
      flush,
    ],
    log: [`+${A}`, `+${A}`, `+${A}`],
  },
  {
    name: 're-announces only the affected family when a next hop changes',
    steps: [
      set('s', buildRoute(A), buildRoute(IPV6_PREFIX)),
      flush,
      (rib) =>
        rib.updateEgress('p', { localAddresses: { ...EGRESS.localAddresses, ipv6: mustParseIp('2001:db8::2') } }),
      flush,
    ],
    log: [`+${A}`, `+${IPV6_PREFIX}`, `+${IPV6_PREFIX}`],
  },
  {
    name: 'withdraws a family when its next hop address is lost',
    steps: [
      set('s', buildRoute(A), buildRoute(IPV6_PREFIX)),
      flush,
      (rib) => rib.updateEgress('p', { localAddresses: { ...EGRESS.localAddresses, ipv6: null } }),
      flush,
    ],
    log: [`+${A}`, `+${IPV6_PREFIX}`, `-${IPV6_PREFIX}`],
  },
]
for (const { name, steps, log } of SCENARIOS) {
  test(`when generating UPDATEs for a peer, the BGP RIB ${name}`, () => {
    const rib = new Rib()
    const peer = new FakeRibPeer()
    rib.establish('p', EGRESS)
    flush(rib, peer)
    for (const step of steps) step(rib, peer)
    assert.deepEqual(peer.log, log)
  })
}

test('the BGP RIB merges the routes of several Services for one prefix', () => {
  const rib = new Rib()
  const peer = new FakeRibPeer()
  rib.establish('p', EGRESS)
  rib.set('s', routesForPeers(['p'], buildRoute(A, { communities: [2], med: 5 })))
  rib.set('t', routesForPeers(['p'], buildRoute(A, { communities: [1], med: 3, prepend: [64_501] })))
  flushUpdates(rib, 'p', peer)
  assert.deepEqual(peer.table.get(A)?.attributes, {
    origin: 'igp',
    asPath: [{ type: 'sequence', asns: [64_500, 64_501] }],
    med: 3,
    communities: [1, 2],
  })
})

test('the BGP RIB advertises to each peer only the routes intended for that peer', () => {
  const rib = new Rib()
  const [p, q] = [new FakeRibPeer(), new FakeRibPeer()]
  rib.establish('p', EGRESS)
  rib.establish('q', EGRESS)
  rib.set('s', [...routesForPeers(['p', 'q'], buildRoute(A)), ...routesForPeers(['q'], buildRoute(B))])
  flushUpdates(rib, 'p', p)
  flushUpdates(rib, 'q', q)
  assert.deepEqual([p.log, q.log], [[`+${A}`], [`+${A}`, `+${B}`]])
  rib.set('s', routesForPeers(['p'], buildRoute(A)))
  assert.deepEqual([flushUpdates(rib, 'p', p), flushUpdates(rib, 'q', q)], [0, 0])
  assert.deepEqual([p.log.length, q.log.slice(2)], [1, [`-${A}`, `-${B}`]])
})

test('the BGP RIB produces the same routing tables regardless of the order of peers and routes', () => {
  const [a, b, six] = [buildRoute(A), buildRoute(B, { med: 7 }), buildRoute(IPV6_PREFIX)]
  const orders = [
    [...routesForPeers(['p'], a, b, six), ...routesForPeers(['q'], a, b, six), ...routesForPeers(['r'], a, b, six)],
    [
      ...routesForPeers(['p', 'r'], a),
      ...routesForPeers(['q'], six, a, b),
      ...routesForPeers(['r'], six, b),
      ...routesForPeers(['p'], b, six),
    ],
    [...routesForPeers(['r'], b, a, a, six), ...routesForPeers(['q', 'p'], a), ...routesForPeers(['p', 'q'], six, b)],
  ]

  const tables = orders.map((routes) => {
    const rib = new Rib()
    return ['p', 'q', 'r'].map((name) => {
      const peer = new FakeRibPeer()
      rib.establish(name, EGRESS)
      rib.set('s', routes)
      flushUpdates(rib, name, peer)
      return new Map([...peer.table].toSorted(([one], [other]) => (one < other ? -1 : 1)))
    })
  })

  assert.deepEqual([...(tables[0]?.[2]?.keys() ?? [])].toSorted(), [A, B, IPV6_PREFIX].toSorted())
  assert.deepEqual(tables[1], tables[0])
  assert.deepEqual(tables[2], tables[0])
})

test('the BGP RIB lists the routes that it does not advertise to a peer, each with the reason', () => {
  const rib = new Rib()
  const large = Array.from({ length: 400 }, (_, at) => `1:1:${at}`)
  rib.set(
    's',
    routesForPeers(['p'], buildRoute(A), buildRoute(IPV6_PREFIX), buildRoute(B, { largeCommunities: large })),
  )
  const listSuppressed = () =>
    [...rib.listSuppressed('p')].map(({ prefix, reason }) => `${formatCidr(prefix)} ${reason}`)
  assert.deepEqual(listSuppressed(), [`${A} notEstablished`, `${IPV6_PREFIX} notEstablished`, `${B} notEstablished`])
  rib.establish('p', { ...EGRESS, codecOptions: INITIAL_CODEC_OPTIONS })
  const peer = new FakeRibPeer(INITIAL_CODEC_OPTIONS)
  flushUpdates(rib, 'p', peer)
  assert.deepEqual(listSuppressed(), [`${IPV6_PREFIX} familyNotNegotiated`, `${B} attributesTooLong`])
  assert.deepEqual(peer.log, [`+${A}`])
  assert.deepEqual([...rib.listSuppressed('unknown')], [])
  rib.refresh('p', 'ipv6')
  assert.equal(rib.isPending('p'), false)
})

test('the BGP RIB lists the advertised routes with their attributes and counts', () => {
  const rib = new Rib()
  rib.establish('p', EGRESS)
  rib.set('s', routesForPeers(['p'], buildRoute(A, { med: 9 })))
  assert.deepEqual([...rib.sent('p')], [])
  flushUpdates(rib, 'p', new FakeRibPeer())
  const [sent, ...others] = [...rib.sent('p')]
  assert.equal(sent && formatCidr(sent.prefix), A)
  assert.equal(sent?.outgoing.attributes.med, 9)
  assert.deepEqual(sent?.outgoing.nextHops, [EGRESS.localAddresses.ipv4])
  assert.deepEqual(others, [])
  assert.deepEqual(rib.getCounts('p'), { sent: 1, pending: 0, attributeSets: 1 })
  rib.set('s', [])
  assert.deepEqual(rib.getCounts('p'), { sent: 1, pending: 1, attributeSets: 1 })
  assert.deepEqual(rib.getCounts('q'), { sent: 0, pending: 0, attributeSets: 0 })
})

test('Rib stops a round of UPDATEs when its session ends, and sends all routes on the next session', () => {
  const rib = new Rib({ slicePrefixes: 1 })
  rib.establish('p', EGRESS)
  rib.set('s', routesForPeers(['p'], buildRoute(A), buildRoute(B)))
  const scanning = rib.generateUpdates('p')
  assert.deepEqual(scanning.next(), { done: false, value: null })
  rib.establish('p', EGRESS)
  const peer = new FakeRibPeer()
  flushUpdates(rib, 'p', peer)
  assert.deepEqual([...scanning], [])
  assert.deepEqual(peer.log, [`+${A}`, `+${B}`])

  rib.set('s', routesForPeers(['p'], buildRoute(A, { med: 1 }), buildRoute(B, { med: 2 })))
  const sending = rib.generateUpdates('p')
  while (sending.next().value === null);
  rib.close('p')
  assert.deepEqual([...sending], [])
  assert.deepEqual([...rib.generateUpdates('p')], [])
})

test('the BGP RIB ends up advertising a route that is re-added while its withdrawal is in progress', () => {
  const rib = new Rib({ slicePrefixes: 1 })
  const peer = new FakeRibPeer()
  rib.establish('p', EGRESS)
  rib.set('s', routesForPeers(['p'], buildRoute(A)))
  rib.set('t', routesForPeers(['p'], buildRoute(B)))
  flushUpdates(rib, 'p', peer)
  rib.set('s', [])
  rib.updateEgress('p', { draining: true }) // As after a refresh, all prefixes are scanned, including new ones.
  const round = rib.generateUpdates('p')
  assert.deepEqual(round.next(), { done: false, value: null })
  rib.set('s', routesForPeers(['p'], buildRoute(A)))
  for (const bytes of round) if (bytes !== null) peer.apply(bytes)
  flushUpdates(rib, 'p', peer)
  assert.deepEqual([...peer.table.keys()].toSorted(), [A, B])
  rib.set('s', [])
  flushUpdates(rib, 'p', peer)
  assert.equal(rib.getCounts('p').sent, 1)
  rib.updateEgress('p', { draining: false })
  assert.equal(rib.getCounts('p').pending, 1, 'the prefix must be removed once no scan is running')
})

test('the BGP RIB rejects two concurrent rounds of UPDATEs for one session', () => {
  const rib = new Rib({ slicePrefixes: 1 })
  rib.establish('p', EGRESS)
  rib.set('s', routesForPeers(['p'], buildRoute(A)))
  rib.generateUpdates('p').next()
  assert.throws(() => rib.generateUpdates('p').next(), assert.AssertionError)
})

const prefix = (at: number) => `10.0.${at >> 8}.${at & 255}/32`
const FOUR_PEERS = ['p', 'q', 'r', 's']
test('the BGP RIB re-evaluates only one prefix when one of 2,000 Services changes, and shares equal path attributes', () => {
  const rib = new Rib({ slicePrefixes: 1 })
  const peers = new Map(FOUR_PEERS.map((name) => [name, new FakeRibPeer()]))
  for (const name of FOUR_PEERS) rib.establish(name, EGRESS)
  for (let at = 0; at < 2000; at++) {
    rib.set(`s${at}`, routesForPeers(FOUR_PEERS, buildRoute(prefix(at), { communities: [1] })))
  }
  for (const [name, peer] of peers) {
    assert.equal(flushUpdates(rib, name, peer), 2000)
    assert.equal(new Set([...rib.sent(name)].map(({ outgoing }) => outgoing)).size, 1)
  }
  rib.set('s77', routesForPeers(FOUR_PEERS, buildRoute(prefix(77), { communities: [2] })))
  for (const [name, peer] of peers) {
    assert.equal(flushUpdates(rib, name, peer), 1)
    assert.equal(peer.log.length, 2001)
  }
})

test('the BGP RIB removes prefixes that are neither originated nor advertised', () => {
  const rib = new Rib()
  rib.set('s', routesForPeers(['p'], buildRoute(A), buildRoute(B)))
  rib.establish('p', EGRESS)
  assert.equal(rib.getCounts('p').pending, 2)
  flushUpdates(rib, 'p', new FakeRibPeer())
  rib.set('s', [])
  rib.establish('q', EGRESS)
  assert.equal(rib.getCounts('q').pending, 2)
  rib.close('p')
  assert.equal(rib.getCounts('q').pending, 0)

  rib.set('s', routesForPeers(['p'], buildRoute(A)))
  rib.set('s', [])
  assert.equal(rib.getCounts('q').pending, 0)

  rib.establish('p', EGRESS)
  const peer = new FakeRibPeer()
  rib.set('s', routesForPeers(['p'], buildRoute(A)))
  flushUpdates(rib, 'p', peer)
  rib.set('s', [])
  flushUpdates(rib, 'p', peer)
  assert.equal(rib.getCounts('q').pending, 0)

  rib.set('s', routesForPeers(['p'], buildRoute(A)))
  flushUpdates(rib, 'p', peer)
  rib.set('s', [])
  rib.establish('p', EGRESS)
  assert.equal(rib.getCounts('q').pending, 0)
})
