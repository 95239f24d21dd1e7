// SPDX-License-Identifier: Apache-2.0
/**
 * Verifies that replanning only the Services that a change affects gives the same results as replanning all Services.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { bgpAd, l2Ad, node, peer, ready, type Sketch, service, world } from '../../../test/plan/sample-world.ts'
import { ringView } from '../../../test/speaker/ring-view.ts'
import { parseCidr } from '../../lib/prefix.ts'
import { dutiesOf } from '../../plan/asker.ts'
import { planBgp } from '../../plan/bgp.ts'
import { planL2 } from '../../plan/l2.ts'
import { reportsBgp } from '../../plan/reporter.ts'
import { planSearch } from '../../plan/search.ts'
import { NodeSegment } from '../../plan/segment.ts'
import type { Site, World } from '../../plan/world.ts'
import type { Known } from './catalog.ts'
import { Footing } from './footing.ts'
import { GateTally } from './ring/gate-tally.ts'
import { decodeMetadata, type Metadata } from './ring/ring-metadata.ts'
import { changedSince, type RingMember, Roster } from './ring/ring-view.ts'
import { silenceWith } from './speaker-view.ts'

const NETWORK = parseCidr('10.0.0.0/16') ?? assert.fail()
const BARE = decodeMetadata(Uint8Array.of(0x4d, 0x62, 1)) ?? assert.fail()
const PLAIN: Metadata = { ...BARE, announces: true, networks: [NETWORK] }
const namesUpTo = (length: number) => Array.from({ length }, (_, at) => `n${at}`)

/**
 * The queries that speaker components run after a plan. Each gets a separate dependency index, so that one query cannot
 * mask a missing dependency of another.
 */
const QUESTIONS: Readonly<Record<string, (known: Known, site: Site) => unknown>> = {
  layer2({ service: asked, endpoints }, site) {
    const plan = planL2(asked, endpoints, site)
    return plan.announce ? plan : plan.reason
  },
  bgp: ({ service: asked, endpoints }, site) => planBgp(asked, endpoints, site),
  duties: ({ service: asked, endpoints }, site) => dutiesOf(asked, endpoints, site),
  reports: ({ service: asked, endpoints }, site) => reportsBgp(asked, endpoints, site),
  silence: ({ service: asked, endpoints }, site) =>
    silenceWith({ interfaces: new Set(), cards: [] })(asked, endpoints, site),
  search({ service: asked, endpoints }, site) {
    const [answers, segment] = [planL2(asked, endpoints, site).announce, segmentIn(site.world)]
    return planSearch(asked, endpoints, { ...site, answers, owners: [], segments: { ipv4: segment, ipv6: segment } })
  },
}

const segments = new WeakMap<World, NodeSegment>()

function segmentIn(given: World): NodeSegment {
  const all = () => [...given.model.nodes.keys()].map((name, at) => ({ name, address: ipOf(at), asksOn: true }))
  const segment = segments.get(given) ?? new NodeSegment(all(), (name) => !given.speakers.has(name))
  segments.set(given, segment)
  return segment
}

function ipOf(last: number) {
  return { family: 'ipv4', bits: BigInt(0xc0a8_0001 + last) } as const
}

/**
 * Builds a mix of Services: plain ones, ones with a health check, and ones with Pods on a few nodes, many nodes or
 * none.
 */
function servicesAmong(names: readonly string[], count: number): Known[] {
  return Array.from({ length: count }, (_, at) => {
    const pods = [null, null, null, names.slice(at % 5, (at % 5) + 3), names.slice(2), []][at % 6]
    const annotations = at % 6 === 1 ? { 'metallb.io/healthCheckNodePort': '8080' } : {}
    const fields = { key: `default/web-${at}`, ips: [`10.0.${at >> 8}.${at & 255}`], annotations }
    const asked = service({ ...fields, externalTrafficPolicy: pods ? 'Local' : 'Cluster' })
    return { service: asked, uid: '', endpoints: (pods ?? ['n0']).map(ready) }
  })
}

/**
 * Simulates the speaker on n0 running one query. It replans incrementally on membership changes, as speaker.ts does.
 */
function follower(question: (known: Known, site: Site) => unknown, services: readonly Known[], sketch: Sketch) {
  const [footing, tally, answers] = [new Footing('n0'), new GateTally(), new Map<string, unknown>()]
  const [fixed, roster] = [world(sketch), new Roster()]
  let before: Readonly<{ view: ReturnType<typeof ringView>; world: World }> | null = null
  return (members: readonly RingMember[]) => {
    for (const name of fixed.speakers.difference(new Set(members.map((one) => one.name)))) roster.delete(name)
    for (const member of members) roster.set(member)
    const view = roster.view(tally)
    const now = { ...fixed, ...view }
    const { nodes, rules } = changedSince(before?.view ?? null, view)
    const touched = before && !rules ? footing.touched(nodes, before.world, now) : null
    const isRechecked = tally.takeChanged().length > 0
    before = { view, world: now }
    const due = services.filter(({ service: { key, annotations } }) => {
      return !touched || touched.includes(key) || (isRechecked && Object.keys(annotations).length > 0)
    })
    for (const known of due) {
      footing.forget(known.service.key)
      answers.set(known.service.key, question(known, footing.siteOf(known.service.key, now)))
    }
    const anew = { ...fixed, ...ringView(members, new GateTally()) }
    const fresh = () => services.map((known) => question(known, { world: anew, node: 'n0' }))
    return { asked: due.length, answers: [...answers.values()], fresh }
  }
}

/** The metadata fields in which a member differs from the default, or a dead or upstream MetalLB member. */
type State = Partial<Metadata> | 'dead' | 'metallb'

const checked = (state: 'passing' | 'failing') => ({ gates: new Map([['8080/', state]] as const) })
const turn = (at: number, waits: boolean) => ({ seniority: { turn: at, waits } })

/**
 * Groups of member states. Each group is small, so that states that interact are likely to occur together. The first
 * state applies to the members that never change.
 */
const THEMES: readonly (readonly [Partial<Metadata>, ...State[]])[] = [
  [{}, {}, 'dead', { announces: false }],
  [{ mute: true }, {}, {}, 'dead', { networks: [] }, { lacking: new Set(['eth1']) }],
  [{ mute: true }, { drained: true }, { drained: true }, { unheard: true }, {}, 'dead'],
  [{ mute: true }, { drained: true }, {}, 'metallb', 'metallb', 'dead'],
  [{ mute: true, ...turn(9, false) }, turn(0, false), turn(1, true), turn(2, false), turn(2, true), 'dead'],
  [{ networks: [] }, checked('passing'), checked('failing'), { drained: true }, 'dead'],
]

/**
 * Generates histories in which a few nodes change state. Advertisements select all nodes, the changing nodes, or two of
 * them other than n0.
 */
function histories(names: readonly string[], players: readonly string[], states: readonly State[]) {
  const state = fc.constantFrom(...states)
  const change = fc.tuple(fc.constantFrom(...players), state)
  return fc.record({
    first: fc.tuple(...players.map((one) => fc.tuple(fc.constant(one), state))),
    steps: fc.array(fc.array(change, { minLength: 1, maxLength: 2 }), { minLength: 10, maxLength: 10 }),
    preferred: fc.subarray(players.slice(0, 3), { maxLength: 1 }),
    selected: fc.constantFrom(names, players, players, players.slice(1, 3)),
    isRouted: fc.constantFrom(false, false, true),
  })
}

/** Converts member states to memberlist members. The local node n0 is always alive. */
function membersOf(states: ReadonlyMap<string, State>): RingMember[] {
  return [...states].flatMap(([name, state]): RingMember[] => {
    if (typeof state !== 'string')
      return [{ name, metadata: { ...PLAIN, ...state, ...(name === 'n0' && { announces: true }) } }]
    if (name === 'n0') return [{ name, metadata: { ...PLAIN, ...turn(2, false) } }]
    return state === 'dead' ? [] : [{ name, metadata: null }]
  })
}

for (const [name, question] of Object.entries(QUESTIONS)) {
  const needsRoutes = name === 'bgp' || name === 'reports'

  test(`PlanDependencyIndex gives the same results as a full replan after any membership changes (query: ${name})`, () => {
    // Connection forwarding has a shortcut above 64 nodes, which looks for eight nodes that outrank the local one.
    const [names, players] = name === 'search' ? [namesUpTo(78), namesUpTo(13)] : [namesUpTo(23), namesUpTo(6)]
    const services = servicesAmong(names, 18)
    for (const theme of THEMES) {
      const property = fc.property(fc.noBias(histories(names, players, theme)), (history) => {
        const { first, steps, preferred, selected, isRouted } = history
        const routed = { bgp: [bgpAd(selected)], peers: [peer('router', names)] }
        const l2 = [l2Ad(selected, { scores: new Map(preferred.map((one) => [one, 1])), interfaces: ['eth1'] })]
        const ads = isRouted || needsRoutes ? routed : { l2 }
        const follow = follower(question, services, { nodes: names.map((one) => node(one)), ...ads })
        const states = new Map<string, State>(names.map((one) => [one, theme[0]]))
        for (const step of [first, ...steps]) {
          for (const [one, state] of step) states.set(one, state)
          const { answers, fresh } = follow(membersOf(states))
          assert.deepEqual(answers, fresh())
        }
      })
      fc.assert(property, { numRuns: name === 'layer2' ? 20 : name === 'search' ? 3 : 6 })
    }
  })

  test(`PlanDependencyIndex replans few Services when one of 200 speakers leaves and rejoins (query: ${name})`, () => {
    const names = namesUpTo(200)
    const services = servicesAmong(names, 300).filter(({ endpoints }) => endpoints.length === 1)
    const ads = needsRoutes ? { bgp: [bgpAd(names)], peers: [peer('router', names)] } : { l2: [l2Ad(names)] }
    const follow = follower(question, services, { nodes: names.map((one) => node(one)), ...ads })
    const all = names.map((one) => ({ name: one, metadata: PLAIN }))
    const [first, ...later] = [all, all.toSpliced(1, 1), all].map((members) => follow(members).asked)
    assert.equal(first, services.length)
    for (const asked of later) assert.ok(asked < services.length / 8, `${asked} Services were replanned`)
  })
}

test('a node that is being deleted advertises its routes again when the only other node loses its BGP sessions', () => {
  const names = namesUpTo(20)
  const nodes = names.map((one) => ({ ...node(one), leaving: one === 'n0' ? ('deleted' as const) : null }))
  const sketch = { nodes, bgp: [bgpAd(['n0', 'n1'])], peers: [peer('router', names)] }
  const follow = follower(
    (one, site) => planBgp(one.service, one.endpoints, site).announce,
    servicesAmong(names, 1),
    sketch,
  )
  for (const unheard of [false, true, false]) {
    const members = names.map((one) => ({ name: one, metadata: { ...PLAIN, unheard: unheard && one === 'n1' } }))
    assert.deepEqual(follow(members).answers, [unheard])
  }
})
