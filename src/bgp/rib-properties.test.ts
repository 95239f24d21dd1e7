// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { EGRESS, FakeRibPeer, mustParseCidr, type ReceivedPath } from '../../test/framework/builders/bgp/rib-fixture.ts'
import { formatCidr } from '../net/prefix.ts'
import type { AddressFamily } from './codec/message-types.ts'
import type { PeerRoute } from './originated-routes.ts'
import { buildOutboundAttributes, type OutboundSessionParams } from './outbound-attributes.ts'
import { Rib } from './rib.ts'
import { type BgpRoute, mergeRoutes } from './route.ts'

const PEERS = ['p', 'q']
const PREFIXES = ['192.0.2.1/32', '192.0.2.0/24', '2001:db8::1/128', '2001:db8::/64'].map(mustParseCidr)

/** Reference model kept independently of the RIB: all originated routes, and what each session has sent to its peer. */
type Model = {
  readonly rib: Rib
  readonly services: Map<string, readonly PeerRoute[]>
  readonly sessions: Map<string, Session>
  planned: boolean
}
type Session = {
  egress: OutboundSessionParams
  readonly peer: FakeRibPeer
  running: Generator<Uint8Array | null, void> | null
}
type Command = (model: Model) => void

const peerArb = fc.constantFrom(...PEERS)
const small = fc.integer({ min: 0, max: 1 })
const routeArb: fc.Arbitrary<BgpRoute> = fc.record({
  prefix: fc.constantFrom(...PREFIXES),
  localPref: fc.option(small),
  communities: fc.constantFrom([], [1], [2], [1, 2]),
  largeCommunities: fc.constantFrom([], ['1:2:3']),
  med: fc.option(small),
  prepend: fc.constantFrom([], [64_501]),
})
const egressArb: fc.Arbitrary<OutboundSessionParams> = fc.record({
  asn: fc.constant(64_500),
  transport: fc.constantFrom('ipv4', 'ipv6'),
  localAddresses: fc.constantFrom(EGRESS.localAddresses, { ...EGRESS.localAddresses, ipv6: null }),
  codecOptions: fc.record({
    fourOctetAs: fc.boolean(),
    families: fc
      .constantFrom<readonly AddressFamily[]>(['ipv4'], ['ipv6'], ['ipv4', 'ipv6'])
      .map((families) => new Set(families)),
    extendedNextHop: fc.constantFrom<readonly AddressFamily[]>([], ['ipv4']).map((families) => new Set(families)),
    maxBytes: fc.constantFrom(4096, 65_535),
    internal: fc.boolean(),
  }),
  draining: fc.boolean(),
})

const set = fc
  .tuple(fc.constantFrom('a', 'b', 'c'), fc.array(fc.record({ peer: peerArb, route: routeArb }), { maxLength: 6 }))
  .map(
    ([service, routes]): Command =>
      (model) => {
        model.rib.set(service, routes)
        model.services.set(service, routes)
      },
  )
const establish = fc.tuple(peerArb, egressArb).map(
  ([name, egress]): Command =>
    (model) => {
      model.rib.establish(name, egress)
      model.sessions.set(name, { egress, peer: new FakeRibPeer(egress.codecOptions), running: null })
    },
)
const close = peerArb.map(
  (name): Command =>
    (model) => {
      model.rib.close(name)
      model.sessions.delete(name)
    },
)
const refresh = fc.tuple(peerArb, fc.constantFrom('ipv4', 'ipv6')).map(
  ([name, family]): Command =>
    (model) => {
      model.rib.refresh(name, family)
      model.sessions.get(name)?.peer.expectRefresh(family)
    },
)
const drain = fc.tuple(peerArb, fc.boolean()).map(
  ([name, draining]): Command =>
    (model) => {
      model.rib.updateEgress(name, { draining })
      const session = model.sessions.get(name)
      if (session) session.egress = { ...session.egress, draining }
    },
)
/** Command that sends some of the pending messages. Other commands may run before the rest is sent. */
const sendSome = fc.tuple(peerArb, fc.integer({ min: 1, max: 6 })).map(
  ([name, steps]): Command =>
    (model) => {
      const session = model.sessions.get(name)
      if (!session) return
      for (let step = 0; step < steps; step++) advance(model.rib, name, session)
    },
)
const plan = fc.constant<Command>((model) => {
  model.rib.setPlanned()
  model.planned = true
})

/** Advances a session by one message or yield. Returns false if the peer is up to date. */
function advance(rib: Rib, name: string, session: Session): boolean {
  if (!session.running && !rib.isPending(name)) return false
  session.running ??= rib.generateUpdates(name)
  const { done, value } = session.running.next()
  if (done === true) session.running = null
  else if (value !== null) session.peer.apply(value)
  return true
}

function computeExpectedTable(
  { services }: Model,
  name: string,
  egress: OutboundSessionParams,
): Map<string, ReceivedPath> {
  const merged = new Map<string, BgpRoute>()
  for (const { peer, route } of [...services.values()].flat()) {
    if (peer !== name) continue
    const text = formatCidr(route.prefix)
    const other = merged.get(text)
    merged.set(text, other ? mergeRoutes(other, route) : route)
  }
  const table = new Map<string, ReceivedPath>()
  for (const [text, route] of merged) {
    const outgoing = buildOutboundAttributes(route, route.prefix.family, egress)
    if (typeof outgoing === 'string') continue
    table.set(text, { attributes: outgoing.attributes, nextHops: outgoing.nextHops })
  }
  return table
}

const commands = fc.oneof(
  { weight: 6, arbitrary: set },
  { weight: 6, arbitrary: sendSome },
  { weight: 2, arbitrary: establish },
  { weight: 1, arbitrary: close },
  { weight: 1, arbitrary: refresh },
  { weight: 1, arbitrary: drain },
  { weight: 1, arbitrary: plan },
)

test('the BGP RIB sends every peer the merged routes of all Services without redundant UPDATEs, for any sequence of operations', async () => {
  await fc.assert(
    fc.property(fc.array(commands, { maxLength: 40 }), (history) => {
      const model: Model = {
        rib: new Rib({ slicePrefixes: 1 }),
        services: new Map(),
        sessions: new Map(),
        planned: false,
      }
      for (const name of PEERS) establishFirst(model, name)
      for (const command of history) command(model)
      for (const [name, session] of model.sessions) {
        while (advance(model.rib, name, session));
        checkPeer(model, name, session)
      }
    }),
    { numRuns: 600 },
  )
})

function establishFirst({ rib, sessions }: Model, name: string): void {
  rib.establish(name, EGRESS)
  sessions.set(name, { egress: EGRESS, peer: new FakeRibPeer(), running: null })
}

function sortTable(table: ReadonlyMap<string, ReceivedPath>): [string, ReceivedPath][] {
  return [...table].toSorted(([a], [b]) => (a < b ? -1 : 1))
}

function checkPeer(model: Model, name: string, { peer, egress }: Session): void {
  const expected = computeExpectedTable(model, name, egress)
  assert.deepEqual(sortTable(peer.table), sortTable(expected))
  assert.deepEqual(peer.redundant, [])
  assert.deepEqual([...peer.awaitingRefresh], [])
  const ends = peer.log.filter((line) => line.startsWith('end'))
  const families = model.planned ? [...egress.codecOptions.families] : []
  assert.deepEqual(ends.toSorted(), families.map((family) => `end ${family}`).toSorted())
  const attributeSets = new Set([...model.rib.sent(name)].map(({ outgoing }) => outgoing)).size
  assert.deepEqual(model.rib.getCounts(name), { sent: expected.size, pending: 0, attributeSets })
  assert.equal([...model.rib.listSuppressed(name)].length, countDesiredPrefixes(model, name) - expected.size)
}

function countDesiredPrefixes({ services }: Model, name: string): number {
  const routes = [...services.values()].flat().filter(({ peer }) => peer === name)
  return new Set(routes.map(({ route }) => formatCidr(route.prefix))).size
}
