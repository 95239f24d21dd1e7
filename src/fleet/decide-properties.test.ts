// SPDX-License-Identifier: Apache-2.0
/**
 * Property tests: the statuses of remote clusters, any of which may be compromised, must not harm the local cluster's
 * routes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { parseIp } from '../lib/ip.ts'
import type { GlobalService } from './global-service.ts'
import { conclude } from './outcome.ts'
import type { FleetOutcome, FleetSituation } from './outcome-types.ts'
import { type FleetStatus, reportOf } from './report.ts'
import type { Seen } from './sighting.ts'

const NAMES = ['a', 'b', 'c', 'd']
const ADDRESS = parseIp('203.0.113.10') ?? null
const SERVICE: GlobalService = {
  namespace: 'default',
  name: 'shop',
  createdMs: 0,
  address: ADDRESS,
  clusters: NAMES,
  hostnames: [],
  ttlSeconds: 10,
  weights: new Map(),
  policy: 'failover',
  healthCheck: null,
  failbackMs: 0,
  isStrict: false,
}
const MEMBER = {
  type: 'LoadBalancer',
  ips: ADDRESS ? [ADDRESS] : [],
  refusal: null,
  silence: null,
  probeAt: [],
  ports: [80],
}

/** Generates a status, without the cluster name, as the API server of a compromised cluster might return it. */
const aStatus = fc.record({
  endpoints: fc.nat(2),
  drained: fc.boolean(),
  announces: fc.boolean(),
  rank: fc.nat(9),
  connected: fc.boolean(),
  traffic: fc.constantFrom(...NAMES, 'a,b', ''),
  members: fc.subarray(NAMES).chain((names) =>
    fc.tuple(
      ...names.map((cluster) =>
        fc.record({
          cluster: fc.constant(cluster),
          health: fc.constantFrom('Up', 'Down', 'Unknown'),
          code: fc.constantFrom('', 'memberMissing', 'memberNotAnnounced'),
        }),
      ),
    ),
  ),
})
/**
 * Generates the remote statuses and local probe results at one point in time. The local cluster never observes itself
 * as down.
 */
const aMoment = fc.record({
  said: fc.dictionary(fc.constantFrom(...NAMES), aStatus),
  seen: fc.dictionary(fc.constantFrom(...NAMES), fc.constantFrom('up', 'down', 'unknown')),
  own: fc.constantFrom('up', 'unknown'),
  isConnected: fc.boolean(),
  passedMs: fc.constantFrom<number>(0, 200, 1000, 6000, 70_000),
})
const aStory = fc.array(aMoment, { minLength: 1, maxLength: 8 })
type Moment = (typeof aStory extends fc.Arbitrary<infer Story extends readonly unknown[]> ? Story : never)[number]

type Place = Pick<FleetSituation, 'service' | 'self' | 'before'>

/** Evaluates the GlobalService at each step in a healthy cluster. Only the statuses of `readableClusters` are used. */
function* outcomes(story: readonly Moment[], place: Place, speakers: readonly string[]): Generator<FleetOutcome> {
  const { service, self } = place
  let { before } = place
  let nowMs = 1e6
  for (const { said, seen, own, isConnected, passedMs } of story) {
    nowMs += passedMs
    const heard = speakers.flatMap((name): [string, FleetStatus][] => {
      const status = name !== self && said[name] ? reportOf({ ...said[name], cluster: name }) : null
      return status ? [[name, status]] : []
    })
    const sightings = NAMES.map((name): [string, Seen] => {
      return [name, { health: name === self ? own : (seen[name] ?? 'unknown'), sinceMs: 0, why: '' }]
    })
    const outcome = conclude({
      service,
      self,
      members: NAMES,
      own: { member: MEMBER, endpoints: 1, isDrained: false },
      said: new Map(heard),
      problems: new Map(),
      sightings: new Map(sightings),
      addresses: new Map(NAMES.map((name) => [name, MEMBER.ips])),
      isConnected,
      hasWitness: false,
      before,
      nowMs,
    })
    before = outcome.memory
    yield outcome
  }
}

for (const policy of ['all', 'failover', 'weighted'] as const) {
  test(`policy ${policy}: statuses of remote clusters never worsen the route rank of a healthy cluster`, () => {
    const property = fc.property(aStory, fc.constantFrom(...NAMES), (story, self) => {
      const place = { service: { ...SERVICE, policy }, self, before: null }
      const alone = outcomes(story, place, [])
      let hasSeenFailure = false
      for (const { route, choices, status } of outcomes(story, place, NAMES)) {
        // The cluster may take rank 0 to replace a cluster that it has observed as down.
        hasSeenFailure ||= [...status.report.sightings.values()].some(({ health }) => health === 'down')
        const rank: number = hasSeenFailure && status.report.rank === 0 ? 0 : 1 + NAMES.indexOf(self)
        assert.deepEqual(route, { announces: true, rank: policy === 'failover' ? rank : null })
        assert.equal(choices.find(({ name }) => name === self)?.flaw, null)
        const { value } = alone.next()
        const report = { ...value?.status.report, rank: status.report.rank }
        assert.deepEqual([status.report, status.problems], [report, value?.status.problems])
      }
    })
    fc.assert(property, { numRuns: 1000 })
  })
}

const HOLDING = { route: { announces: true, rank: 1 }, fineSinceMs: new Map() } as const
const WAITING = { ...HOLDING, route: { announces: true, rank: 1 + NAMES.length } } as const

for (const failbackMs of [60_000, 'manual'] as const) {
  test(`failback ${failbackMs}: the preferred cluster keeps its traffic regardless of remote statuses`, () => {
    const place = { service: { ...SERVICE, failbackMs }, self: 'a', before: HOLDING }
    const property = fc.property(aStory, (story) => {
      for (const { route } of outcomes(story, place, NAMES)) assert.deepEqual(route, HOLDING.route)
    })
    fc.assert(property, { numRuns: 1000 })
  })
}

const SERVES = { endpoints: 1, drained: false, announces: true, rank: 0, connected: true, traffic: 'c', members: [] }
const aLie = (passedMs: number): Moment => {
  return { said: { c: SERVES }, seen: { b: 'up' }, own: 'up', isConnected: true, passedMs }
}

test('a less preferred cluster that always claims to be active cannot prevent failback to the preferred cluster', () => {
  const place = { service: { ...SERVICE, failbackMs: 60_000 }, self: 'a', before: WAITING }
  const ranks = [...outcomes([0, 59_000, 7000].map(aLie), place, ['c'])].map(({ route }) => route)
  assert.deepEqual(ranks, [WAITING.route, WAITING.route, HOLDING.route])
})

test('DNS targets follow the order of spec.clusters even if a remote cluster reports a better rank', () => {
  const story = [{ ...aLie(0), said: { b: { ...SERVES, rank: 1 }, c: SERVES } }]
  const place = { service: { ...SERVICE, address: null }, self: 'd', before: null }
  const [outcome] = outcomes(story, place, ['b', 'c'])
  assert.deepEqual(
    outcome?.targets.map(({ cluster }) => cluster),
    ['b', 'c', 'd', 'a'],
  )
})
