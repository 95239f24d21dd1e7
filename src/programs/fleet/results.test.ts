// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { conclude } from '../../fleet/outcome.ts'
import type { FleetOutcome, FleetSituation } from '../../fleet/outcome-types.ts'
import type { MemberHealth } from '../../fleet/sighting.ts'
import { parseIp } from '../../lib/ip.ts'
import type { KubeObject, StatusWrite } from '../../lib/object.ts'
import { listAt, textAt } from '../../lib/unchecked.ts'
import { type FleetResult, Results } from './results.ts'

const ADDRESS = parseIp('203.0.113.10')
assert.ok(ADDRESS)
const NAME = { namespace: 'default', name: 'demo' }
const SERVICE = {
  ...NAME,
  createdMs: 0,
  address: ADDRESS,
  clusters: ['a', 'b'],
  hostnames: [],
  ttlSeconds: 10,
  weights: new Map(),
  policy: 'failover',
  healthCheck: null,
  failbackMs: 0,
  isStrict: false,
} as const

function object(kind: string, fields: object = {}, annotations: Readonly<Record<string, string>> = {}): KubeObject {
  return { apiVersion: 'v1', kind, metadata: { ...NAME, labels: {}, annotations, resourceVersion: '1' }, ...fields }
}

function at(version: string, service: KubeObject): KubeObject {
  return { ...service, metadata: { ...service.metadata, resourceVersion: version } }
}

const MEMBER = { type: 'LoadBalancer', ips: [ADDRESS], refusal: null, silence: null, probeAt: [], ports: [80] }
const OWN = { member: MEMBER, endpoints: 1, isDrained: false }

function outcomeOf(health: MemberHealth, why: string, fields: Partial<FleetSituation> = {}) {
  return conclude({
    service: SERVICE,
    self: 'a',
    members: SERVICE.clusters,
    own: OWN,
    said: new Map(),
    problems: new Map(),
    sightings: new Map([
      ['a', { health: 'up', sinceMs: 0, why: '' }],
      ['b', { health, sinceMs: 0, why }],
    ]),
    addresses: new Map(),
    isConnected: true,
    hasWitness: false,
    before: null,
    nowMs: 0,
    ...fields,
  })
}

/** What is seen of b: `+` up, `1` and `2` down for one reason or another, `.` 100 ms pass, `m` a minute; and the writes. */
const CASES: readonly (readonly [string, string, number])[] = [
  ['the first status', '+', 1],
  ['the same again', '+.+.+', 1],
  ['but for two heartbeats in a minute', '+.+m+', 3],
  ['a change soon after is written after 200 ms', '+1', 1],
  ['as soon as that time is over', '+1..', 2],
  ['back before that: nothing', '+1+..', 1],
  ['another reason alone waits for half a minute', '+...1...2...1...2...', 2],
  ['but is written then', '+...1...2m', 3],
]
for (const [name, story, expected] of CASES) {
  test(`the status of a GlobalService: ${name}: ${story}`, async () => {
    const clock = new SimClock()
    const writes: StatusWrite[] = []
    const writer = { status: (write: StatusWrite) => writes.push(write) }
    let outcome = outcomeOf('up', '')
    const put = () =>
      results.write('default/demo', {
        outcome,
        object: object('GlobalService'),
        service: null,
        problems: [],
        unpublished: [],
      })
    const results = new Results({ writer, leads: () => true, clock, onDue: put })
    for (const letter of story.split('')) {
      if (letter === '.') await clock.advance(100)
      else if (letter === 'm') await clock.advance(60_000)
      else {
        outcome = letter === '+' ? outcomeOf('up', '') : outcomeOf('down', `reason ${letter}`)
        put()
      }
    }
    assert.equal(writes.length, expected)
  })
}

/** Runs a Results for this many unchanging GlobalServices against an API server that stores each write. Returns the writes. */
async function collectIdleWrites(count: number, ms: number) {
  const clock = new SimClock()
  const stored = new Map<string, KubeObject>()
  const writes: { key: string; atMs: number; ageMs: number }[] = []
  const put = (key: string) => {
    const current = stored.get(key) ?? object('GlobalService')
    const named = { ...current, metadata: { ...current.metadata, name: key } }
    results.write(key, { outcome: outcomeOf('up', ''), object: named, service: null, problems: [], unpublished: [] })
  }
  const status = (write: StatusWrite) => {
    const key = write.object.name
    const ageMs = clock.wallMs() - Date.parse(textAt(write.status, 'lastHeartbeatTime'))
    writes.push({ key, atMs: clock.monotonicMs(), ageMs })
    stored.set(key, at(`${writes.length + 1}`, object('GlobalService', { status: write.status })))
    clock.after(10, () => put(key)) // the watch delivers our own write
  }
  const results = new Results({ writer: { status }, leads: () => true, clock, onDue: put })
  for (let index = 0; index < count; index++) put(`demo-${index}`)
  await clock.advance(ms)
  results.close()
  return writes.slice(count)
}

test('Results refreshes lastHeartbeatTime of an unchanged status every 30 s, and its own write causes no other', async () => {
  const writes = await collectIdleWrites(1, 100_000)
  assert.deepEqual(
    writes.map(({ atMs, ageMs }) => [atMs, ageMs < 1000]),
    [30_000, 60_000, 90_000].map((atMs) => [atMs, true]),
  )
})

test('Results writes at most one heartbeat a second, and leaves out no GlobalService', async () => {
  const writes = await collectIdleWrites(50, 80_000)
  assert.equal(new Set(writes.map(({ atMs }) => Math.floor(atMs / 1000))).size, writes.length)
  assert.equal(new Set(writes.map(({ key }) => key)).size, 50)
})

test('the condition Ready names what is not published and the worst problem of a member', () => {
  const problems = new Map([['b', { code: 'clusterUnreachable', message: 'no way to b' } as const]])
  const status = writtenFor(outcomeOf('up', '', { problems }), [
    { code: 'dnsUnreachable', message: 'no names' },
    { code: 'balancerUnreachable', message: 'no balancer' },
  ])
  const [condition] = listAt(status, 'conditions')
  assert.equal(textAt(condition, 'reason'), 'dnsUnreachable')
  assert.equal(textAt(condition, 'message'), 'no names\nno balancer\nno way to b')
})

/** The status that is written for this outcome. */
function writtenFor(outcome: FleetOutcome, unpublished: FleetResult['unpublished'] = []): unknown {
  const writes: StatusWrite[] = []
  const writer = { status: (write: StatusWrite) => writes.push(write) }
  const results = new Results({ writer, leads: () => true, clock: new SimClock(), onDue: () => {} })
  results.write('default/demo', {
    outcome,
    object: object('GlobalService'),
    service: null,
    problems: [],
    unpublished,
  })
  return writes[0]?.status
}

const FAILS = { health: 'down', sinceMs: 0, why: '' } as const
const BY_HAND = { service: { ...SERVICE, failbackMs: 'manual' } } as const
/** Name, what differs, and the conditions with their reasons. */
const CONDITIONS: readonly (readonly [string, Partial<FleetSituation>, string])[] = [
  ['a serves', {}, 'Ready True Ready'],
  ['no endpoints', { members: ['a'], own: { ...OWN, endpoints: 0 } }, 'Ready False noClusterServes'],
  [
    'all fail their checks',
    { sightings: new Map(['a', 'b'].map((name) => [name, FAILS])) },
    'Ready False noClusterServes',
  ],
  ['routers are too slow', { withdrawal: { code: 'slowWithdrawal', message: '' } }, 'Ready False slowWithdrawal'],
  ['failback by hand', BY_HAND, 'Ready True Ready, Warning True failbackWithoutWitness'],
  [
    'a later failback',
    { service: { ...SERVICE, failbackMs: 1000 } },
    'Ready True Ready, Warning True failbackWithoutWitness',
  ],
  ['failback by hand, with a witness', { ...BY_HAND, hasWitness: true }, 'Ready True Ready'],
  ['failback by hand, with three clusters', { ...BY_HAND, members: ['a', 'b', 'c'] }, 'Ready True Ready'],
]
for (const [name, fields, expected] of CONDITIONS) {
  test(`the conditions: ${name}: ${expected}`, () => {
    const conditions = listAt(writtenFor(outcomeOf('up', '', fields)), 'conditions')
    const words = conditions.map((one) => ['type', 'status', 'reason'].map((key) => textAt(one, key)).join(' '))
    assert.equal(words.join(', '), expected)
  })
}

test('the annotations of the Service are written once, and again if somebody removes them', () => {
  const writes: StatusWrite[] = []
  const writer = { status: (write: StatusWrite) => void (write.object.kind === 'Service' && writes.push(write)) }
  const results = new Results({ writer, leads: () => true, clock: new SimClock(), onDue: () => {} })
  const put = (service: KubeObject) => {
    results.write('default/demo', {
      outcome: outcomeOf('up', ''),
      object: object('GlobalService'),
      service,
      problems: [],
      unpublished: [],
    })
  }
  const annotations = { 'fleet.metallb.io/address': '203.0.113.10', 'fleet.metallb.io/rank': '1' }
  put(object('Service'))
  put(object('Service'))
  put(at('2', object('Service', {}, annotations)))
  assert.deepEqual(
    writes.map((write) => write.annotations),
    [{ ...annotations, 'fleet.metallb.io/permits': null }],
  )
  put(at('3', object('Service')))
  assert.equal(writes.length, 2)
})

test('a replica that does not lead writes nothing', () => {
  const writer = { status: () => assert.fail('it writes') }
  const results = new Results({ writer, leads: () => false, clock: new SimClock(), onDue: () => {} })
  const result = {
    outcome: outcomeOf('up', ''),
    object: object('GlobalService'),
    service: object('Service'),
    problems: [],
    unpublished: [],
  }
  results.write('default/demo', result)
  results.release('default/demo', object('Service', {}, { 'fleet.metallb.io/rank': '1' }))
})

test('a replica that leads again does not rely on what it handed in before, which may not have been sent', () => {
  const writes: StatusWrite[] = []
  const writer = { status: (write: StatusWrite) => writes.push(write) }
  const results = new Results({ writer, leads: () => true, clock: new SimClock(), onDue: () => {} })
  const result = {
    outcome: outcomeOf('up', ''),
    object: object('GlobalService'),
    service: object('Service'),
    problems: [],
    unpublished: [],
  }
  results.write('default/demo', result)
  results.write('default/demo', result)
  assert.equal(writes.length, 2)
  results.begin()
  results.write('default/demo', result)
  assert.deepEqual(writes.slice(2), writes.slice(0, 2))
})
