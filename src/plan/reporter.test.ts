// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgpAd, node, peer, ready, type Sketch, service, world } from '../../test/plan/sample-world.ts'
import { parseIp } from '../lib/ip.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { Service } from '../model/service.ts'
import { planBgp } from './bgp.ts'
import { otherSender, reportsBgp } from './reporter.ts'
import type { World } from './world.ts'

const NAMES = Array.from({ length: 40 }, (_, at) => `n${at}`)
const SERVICES = Array.from({ length: 60 }, (_, at) => service({ key: `default/web-${at}` }))
const FEW = NAMES.slice(0, 4)
const THREE = ['n1', 'n2', 'n3']

type Case = Readonly<{
  sketch?: Sketch
  fields?: Partial<World>
  endpoints?: readonly Endpoint[]
  own?: Partial<Service>
}>

/** Returns the nodes that announce the Service, and those of them that report its status. */
function answersOf(asked: Service, { sketch = {}, fields = {}, endpoints = [ready('n1')], own = {} }: Case) {
  const whole = { nodes: NAMES.map((name) => node(name)), bgp: [bgpAd(NAMES)], peers: [peer('tor', NAMES)], ...sketch }
  const there = world(whole, fields)
  const the = { ...asked, ...own }
  const announcing = [...there.speakers].filter(
    (name) => planBgp(the, endpoints, { world: there, node: name }).announce,
  )
  return {
    announcing,
    reporting: announcing.filter((name) => reportsBgp(the, endpoints, { world: there, node: name })),
  }
}

const without = (...gone: readonly string[]) => ({ speakers: new Set(NAMES).difference(new Set(gone)) })
const OURS = parseIp('192.168.1.10') ?? assert.fail()
const addressed = NAMES.map((name) => node(name, name === 'n3' ? { addresses: [OURS] } : {}))
const CASES: [string, Case][] = [
  ['all nodes announce', {}],
  ['few nodes have a peer', { sketch: { peers: [peer('tor', FEW)] } }],
  ['few nodes have an advertisement', { sketch: { bgp: [bgpAd(FEW)] } }],
  [
    'few nodes have an endpoint under policy Local',
    { own: { externalTrafficPolicy: 'Local' }, endpoints: FEW.map(ready) },
  ],
  ['few nodes have a speaker', { fields: { speakers: new Set(FEW) } }],
  [
    'most nodes are excluded',
    { sketch: { nodes: NAMES.map((name) => node(name, { excluded: !FEW.includes(name) })) } },
  ],
]
for (const [name, given] of CASES) {
  test(`isBgpStatusReporter picks one announcing node per Service and spreads the Services when ${name}`, () => {
    const answers = SERVICES.map((asked) => answersOf(asked, given))
    assert.ok(answers.every(({ reporting }) => reporting.length === 1))
    const few = new Set(answers.flatMap(({ reporting }) => reporting))
    assert.ok(few.size >= Math.min(4, answers[0]?.announcing.length ?? 0))
  })
}

test("isBgpStatusReporter picks the only node that has the peer's sourceAddress", () => {
  const sketch = { nodes: addressed, peers: [peer('tor', NAMES, { sourceAddress: OURS })] }
  for (const asked of SERVICES) assert.ok(answersOf(asked, { sketch }).reporting.includes('n3'))
})

test('isBgpStatusReporter reassigns only the Services of a node that leaves', () => {
  for (const asked of SERVICES) {
    const [before] = answersOf(asked, {}).reporting
    const [after] = answersOf(asked, { fields: without('n7') }).reporting
    assert.ok(after !== undefined && after !== 'n7' && (before === 'n7' || before === after))
  }
})

/** Case name, the cluster as n1 sees it, and the other node that definitely announces default/web. */
const SENDERS: [string, Sketch, Partial<World>, string | null][] = [
  ['returns a node that has a BGP session', {}, { unheard: new Set(['n1']) }, 'n2'],
  ['skips a node without a BGP session', {}, { unheard: new Set(['n1', 'n2']) }, 'n3'],
  ['returns null if no node has a BGP session', {}, { unheard: new Set(['n1', 'n2', 'n3']) }, null],
  [
    'ignores legacy speakers, whose session state is unknown',
    {},
    { unheard: new Set(['n1']), unaware: new Set(['n2', 'n3']) },
    null,
  ],
  ['skips a drained node', {}, { unheard: new Set(['n1']), drained: new Set(['n2']) }, 'n3'],
  [
    'skips a node that does not announce the Service',
    { bgp: [bgpAd(['n1', 'n3'])] },
    { unheard: new Set(['n1']) },
    'n3',
  ],
  [
    'skips a node whose only session may be with another peer',
    { bgp: [bgpAd(THREE, { peers: new Set(['tor']) })], peers: [peer('tor', THREE), peer('spine', ['n1', 'n2'])] },
    { unheard: new Set(['n1']) },
    'n3',
  ],
  ['returns null without a memberlist', {}, {}, null],
]
for (const [name, sketch, fields, expected] of SENDERS) {
  test(`findOtherBgpAnnouncer ${name}`, () => {
    const whole = {
      nodes: THREE.map((each) => node(each)),
      bgp: [bgpAd(THREE)],
      peers: [peer('tor', THREE)],
      ...sketch,
    }
    const site = { world: world(whole, fields), node: 'n1' }
    assert.equal(otherSender(service(), [ready('n1')], site), expected)
  })
}
