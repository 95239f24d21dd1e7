// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { globalService } from '../../test/model/objects.ts'
import { parseIp } from '../lib/ip.ts'
import { balancerCommands, deadlineCommands } from './balancer-port.ts'
import { conclude } from './outcome.ts'
import type { FleetSituation, LeaseView } from './outcome-types.ts'
import { parseGlobalService } from './parse-global-service.ts'
import type { Wish } from './quorum.ts'
import { reportOf } from './report.ts'
import { leaseProblem, wishOf } from './strict.ts'
import { recordsOf } from './zone.ts'

const ipOf = (text: string) => parseIp(text) ?? assert.fail(text)
const [OF_A, OF_B] = [ipOf('192.0.2.1'), ipOf('192.0.2.2')]
const seen = (health: 'up' | 'down' | 'unknown') => ({ health, sinceMs: 0, why: '' })
const NOW_MS = 600_000
const NOBODY: LeaseView = { first: null, sureUntilWallMs: null, problem: null }
const OURS: LeaseView = { ...NOBODY, first: 'b', sureUntilWallMs: 1_234_999 }

type Case = Readonly<{
  failback?: string
  /** Status fields of cluster a, or null if it is unreadable. */
  a?: object | null
  b?: 'drained' | 'failing'
  leases?: LeaseView
}>

/** Builds the evaluation input of cluster b, the less preferred of two clusters. */
function situation({ failback = 'immediate', a = {}, b, leases = NOBODY }: Case): FleetSituation {
  const clusters = [{ name: 'a' }, { name: 'b' }]
  const spec = { policy: 'failover', strict: true, clusters, failback, healthCheck: { tcp: {} } }
  const read = parseGlobalService(globalService('shop', spec))
  const said = a && reportOf({ cluster: 'a', endpoints: 1, members: [{ cluster: 'a', health: 'Up' }], ...a })
  const member = {
    type: 'LoadBalancer',
    ips: [OF_B],
    refusal: null,
    silence: null,
    probeAt: ['10.0.0.2:30080'],
    ports: [80],
  }
  return {
    service: read.ok ? read.service : assert.fail('invalid'),
    self: 'b',
    members: ['a', 'b'],
    own: { member, endpoints: 1, isDrained: b === 'drained' },
    said: new Map(said ? [['a', said]] : []),
    problems: new Map(),
    sightings: new Map(Object.entries({ a: seen('unknown'), b: seen(b === 'failing' ? 'down' : 'up') })),
    addresses: new Map(Object.entries({ a: [OF_A], b: [OF_B] })),
    isConnected: true,
    hasWitness: false,
    leases,
    before: { route: { announces: false }, fineSinceMs: new Map([['a', NOW_MS - 120_000]]) },
    nowMs: NOW_MS,
  }
}

const troubled = (code: string) => ({ members: [{ cluster: 'a', health: 'Up', code }] })
const WISHES: readonly [string, Case, Wish][] = [
  ['the preferred cluster is healthy', {}, 'leave'],
  ['the preferred cluster is healthy and failback is manual', { failback: 'manual' }, 'keep'],
  ['failback to the preferred cluster is not yet due', { failback: '5m' }, 'keep'],
  ['failback to the preferred cluster is due', { failback: '1m' }, 'leave'],
  ['the preferred cluster is unreadable', { a: null }, 'take'],
  ['the preferred cluster is drained', { a: { drained: true } }, 'take'],
  ['the preferred cluster has no endpoints', { a: { endpoints: 0 } }, 'take'],
  ['the preferred cluster cannot reach a quorum', { a: troubled('noQuorum') }, 'take'],
  ['the preferred cluster cannot announce', { a: troubled('memberNotAnnounced') }, 'take'],
  ['the preferred cluster cannot reach one Lease', { a: troubled('quorumAtRisk') }, 'leave'],
  ['the preferred cluster only reports slow route withdrawal', { a: troubled('slowWithdrawal') }, 'leave'],
  ['the local cluster is drained', { b: 'drained', failback: 'manual' }, 'leave'],
  ['the local cluster is drained and the other one is unreachable', { b: 'drained', a: null }, 'take'],
  ['both clusters are drained', { b: 'drained', a: { drained: true } }, 'keep'],
  ['the local cluster is failing and isolated', { b: 'failing', a: null }, 'leave'],
]
for (const [name, given, wish] of WISHES) {
  test(`decideLeaseIntent returns ${wish} when ${name}`, () => {
    const scene = situation(given)
    assert.equal(wishOf(conclude(scene), scene), wish)
  })
}

test('decideLeaseIntent yields to a cluster with a different spec only if that cluster serves', () => {
  const problems = new Map([['a', { code: 'specsDiffer', message: '' } as const]])
  const scenes = [{}, { a: { traffic: 'a' } }].map((given) => ({ ...situation(given), problems }))
  assert.deepEqual(
    scenes.map((scene) => wishOf(conclude(scene), scene)),
    ['take', 'leave'],
  )
})

function waysOf(given: Case) {
  const outcome = conclude(situation(given))
  const places = ['active1', 'backup1', 'own'].map((server) => ({ server, ip: '', port: 80, weight: 1, isUsed: false }))
  const port = { name: '80:default:shop', service: 'default/shop', targetPort: 80, places }
  const orders = [...deadlineCommands(port, outcome), ...balancerCommands(port, outcome)]
  return {
    announces: outcome.route.announces,
    message: outcome.status.message,
    name: recordsOf('shop.example.com', { ttlSeconds: 1, targets: outcome.targets })[0]?.contents[0],
    balancer: orders.flatMap((order) => /(\w+ addr \S+|own weight 0|int\(\d+\))/.exec(order)?.[0] ?? []).join(', '),
  }
}

const NO_ANSWER = "error('no cluster is known to hold the Leases of this name')"

test('single-active: the Lease holder announces, and its DNS and balancer point to it until a deadline', () => {
  assert.deepEqual(waysOf({ leases: OURS, a: null }), {
    announces: true,
    message: 'b serves; a cannot be reached',
    name: `A ";if os.time()<1234 then return '192.0.2.2' end ${NO_ANSWER}"`,
    balancer: 'int(1234), backup1 addr 192.0.2.1, own addr 192.0.2.2, own weight 0',
  })
})

test('single-active: the standby announces nothing, and its DNS and balancer point to the Lease holder', () => {
  assert.deepEqual(waysOf({ leases: { ...NOBODY, first: 'a' } }), {
    announces: false,
    message: 'a serves; b stands by',
    name: '192.0.2.1',
    balancer: 'int(0), active1 addr 192.0.2.1, own addr 192.0.2.2, own weight 0',
  })
})

test('single-active: a returning preferred cluster does not acquire the Leases while a cluster with strict removed serves', () => {
  const problems = new Map([['a', { code: 'specsDiffer', message: '' } as const]])
  const scene = { ...situation({ a: { traffic: 'a' }, failback: 'manual' }), members: ['b', 'a'], problems }
  assert.equal(wishOf(conclude(scene), scene), 'keep')
})

test('single-active: a cluster that cannot read the Leases points DNS to the member that reports serving', () => {
  const { announces, message, name } = waysOf({ a: { traffic: 'a' } })
  assert.deepEqual([announces, message, name], [false, 'a serves; b stands by', '192.0.2.1'])
})

test('single-active: a cluster does not serve on Leases in its name whose renewal is unconfirmed', () => {
  const { announces, message, name } = waysOf({ leases: { ...NOBODY, first: 'b' } })
  assert.deepEqual([announces, name], [false, `A "${NO_ANSWER}"`])
  assert.equal(message, 'no cluster serves; a and b stand by; the Leases have no holder yet')
})

test('single-active: a Lease holder without endpoints is not reported as serving', () => {
  const holders = [OURS, { ...NOBODY, first: 'a' }].map((leases) => situation({ leases, a: { endpoints: 0 } }))
  for (const scene of holders) {
    const { isServed, status } = conclude({ ...scene, own: { ...scene.own, endpoints: 0 } })
    assert.deepEqual([isServed, status.serving], [false, []])
    assert.equal(status.message, 'no cluster serves; a and b have no endpoints')
  }
})

const FINE = { names: ['a', 'b', 'w'], failures: [], strangers: [], hasTwins: false }
const away = (...names: string[]) => ({ failures: names.map((name) => ({ name, why: 'no answer' })) })
const OTHER = { holder: 'a', apiServers: 'a,b,x' }
const PROBLEMS: readonly [object, string][] = [
  [{ names: [] }, 'noQuorum: strict needs the Leases of exactly three API servers, and this cluster has none;'],
  [{ names: ['a', 'b', 'v', 'w'] }, 'noQuorum: strict needs the Leases of exactly three API servers'],
  [away('a', 'w'), 'noQuorum: this cluster cannot serve, because it cannot use the Leases of a (no answer), w'],
  [away('w'), 'quorumAtRisk: this cluster cannot use the Lease of w (no answer), so'],
  [{ hasTwins: true }, 'quorumAtRisk: two of the Secrets'],
  [{ strangers: [OTHER] }, 'quorumAtRisk: cluster a has its Leases in a, b and x, and'],
  [{ strangers: [OTHER, OTHER] }, 'noQuorum: cluster a has its Leases in a, b and x, and'],
  [{ strangers: [OTHER], ...away('w') }, 'noQuorum: cluster a has its Leases'],
]
for (const [found, start] of PROBLEMS) {
  test(start, () => {
    const problem = leaseProblem({ ...FINE, ...found })
    assert.equal(`${problem?.code}: ${problem?.message}`.slice(0, start.length), start)
  })
}
