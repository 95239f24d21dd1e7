// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildGlobalService } from '../../../../test/framework/builders/model/kube-objects.ts'
import { parseIp } from '../../../net/ip.ts'
import { buildHostnameRecords } from './dns-zone-records.ts'
import { evaluateGlobalService } from './evaluate-global-service.ts'
import type { GlobalServiceEvaluationInput, LeaseQuorumState } from './global-service-evaluation-types.ts'
import { parseGlobalServiceStatus } from './global-service-status-codec.ts'
import { buildHaproxyCommands, buildHaproxyDeadlineCommands } from './haproxy-backend.ts'
import { parseGlobalService } from './parse-global-service.ts'
import { checkLeaseApiServerQuorum, decideLeaseIntent } from './single-active.ts'
import type { LeaseIntent } from './single-active-lease-election.ts'

const requireIp = (text: string) => parseIp(text) ?? assert.fail(text)
const [IP_A, IP_B] = [requireIp('192.0.2.1'), requireIp('192.0.2.2')]
const buildHealth = (health: 'up' | 'down' | 'unknown') => ({ health, sinceMs: 0, reason: '' })
const NOW_MS = 600_000
const NO_HOLDER: LeaseQuorumState = { leadingHolder: null, validUntilWallMs: null, problem: null }
const HELD_LOCALLY: LeaseQuorumState = { ...NO_HOLDER, leadingHolder: 'b', validUntilWallMs: 1_234_999 }

type Case = Readonly<{
  failback?: string
  /** Status fields of cluster a, or null if it is unreadable. */
  a?: object | null
  b?: 'drained' | 'failing'
  leases?: LeaseQuorumState
}>

/** Builds the evaluation input of cluster b, the less preferred of two clusters. */
function buildInput({ failback = 'immediate', a = {}, b, leases = NO_HOLDER }: Case): GlobalServiceEvaluationInput {
  const clusters = [{ name: 'a' }, { name: 'b' }]
  const spec = { policy: 'failover', strict: true, clusters, failback, healthCheck: { tcp: {} } }
  const parsed = parseGlobalService(buildGlobalService('shop', spec))
  const statusOfA =
    a && parseGlobalServiceStatus({ cluster: 'a', endpoints: 1, members: [{ cluster: 'a', health: 'Up' }], ...a })
  const member = {
    type: 'LoadBalancer',
    ips: [IP_B],
    allocationError: null,
    notAnnouncedReason: null,
    probeAt: ['10.0.0.2:30080'],
    ports: [80],
  }
  return {
    service: parsed.ok ? parsed.service : assert.fail('invalid'),
    self: 'b',
    members: ['a', 'b'],
    local: { member, endpoints: 1, isDrained: b === 'drained' },
    remoteStatuses: new Map(statusOfA ? [['a', statusOfA]] : []),
    problems: new Map(),
    observedHealth: new Map(
      Object.entries({ a: buildHealth('unknown'), b: buildHealth(b === 'failing' ? 'down' : 'up') }),
    ),
    addresses: new Map(Object.entries({ a: [IP_A], b: [IP_B] })),
    isConnected: true,
    hasWitness: false,
    leases,
    previous: { route: { announces: false }, healthySinceMs: new Map([['a', NOW_MS - 120_000]]) },
    nowMs: NOW_MS,
  }
}

const buildProblemStatus = (code: string) => ({ members: [{ cluster: 'a', health: 'Up', code }] })
const INTENT_CASES: readonly Readonly<{ name: string; overrides: Case; intent: LeaseIntent }>[] = [
  { name: 'the preferred cluster is healthy', overrides: {}, intent: 'release' },
  {
    name: 'the preferred cluster is healthy and failback is manual',
    overrides: { failback: 'manual' },
    intent: 'renew',
  },
  { name: 'failback to the preferred cluster is not yet due', overrides: { failback: '5m' }, intent: 'renew' },
  { name: 'failback to the preferred cluster is due', overrides: { failback: '1m' }, intent: 'release' },
  { name: 'the preferred cluster is unreadable', overrides: { a: null }, intent: 'acquire' },
  { name: 'the preferred cluster is drained', overrides: { a: { drained: true } }, intent: 'acquire' },
  { name: 'the preferred cluster has no endpoints', overrides: { a: { endpoints: 0 } }, intent: 'acquire' },
  {
    name: 'the preferred cluster cannot reach a quorum',
    overrides: { a: buildProblemStatus('noQuorum') },
    intent: 'acquire',
  },
  {
    name: 'the preferred cluster cannot announce',
    overrides: { a: buildProblemStatus('memberNotAnnounced') },
    intent: 'acquire',
  },
  {
    name: 'the preferred cluster cannot reach one Lease',
    overrides: { a: buildProblemStatus('quorumAtRisk') },
    intent: 'release',
  },
  {
    name: 'the preferred cluster only reports slow route withdrawal',
    overrides: { a: buildProblemStatus('slowWithdrawal') },
    intent: 'release',
  },
  { name: 'the local cluster is drained', overrides: { b: 'drained', failback: 'manual' }, intent: 'release' },
  {
    name: 'the local cluster is drained and the other one is unreachable',
    overrides: { b: 'drained', a: null },
    intent: 'acquire',
  },
  { name: 'both clusters are drained', overrides: { b: 'drained', a: { drained: true } }, intent: 'renew' },
  { name: 'the local cluster is failing and isolated', overrides: { b: 'failing', a: null }, intent: 'release' },
]
for (const { name, overrides, intent } of INTENT_CASES) {
  test(`decideLeaseIntent decides to ${intent} the Leases of a single-active GlobalService when ${name}`, () => {
    const input = buildInput(overrides)
    assert.equal(decideLeaseIntent(evaluateGlobalService(input), input), intent)
  })
}

test('a cluster releases its single-active Leases to a cluster with a different GlobalService spec only if that cluster serves traffic', () => {
  const problems = new Map([['a', { code: 'specMismatch', message: '' } as const]])
  const inputs = [{}, { a: { traffic: 'a' } }].map((overrides) => ({ ...buildInput(overrides), problems }))
  assert.deepEqual(
    inputs.map((input) => decideLeaseIntent(evaluateGlobalService(input), input)),
    ['acquire', 'release'],
  )
})

function summarizeRouting(overrides: Case) {
  const evaluation = evaluateGlobalService(buildInput(overrides))
  const slots = ['active1', 'backup1', 'own'].map((server) => ({
    server,
    ip: '',
    port: 80,
    weight: 1,
    isEnabled: false,
  }))
  const port = { name: '80:default:shop', service: 'default/shop', targetPort: 80, slots }
  const commands = [...buildHaproxyDeadlineCommands(port, evaluation), ...buildHaproxyCommands(port, evaluation)]
  return {
    announces: evaluation.route.announces,
    message: evaluation.status.message,
    name: buildHostnameRecords('shop.example.com', { ttlSeconds: 1, targets: evaluation.targets })[0]?.contents[0],
    balancer: commands
      .flatMap((command) => /(\w+ addr \S+|own weight 0|int\(\d+\))/.exec(command)?.[0] ?? [])
      .join(', '),
  }
}

const LUA_ERROR = "error('no cluster is known to hold the Leases of this name')"

test("the cluster that holds a single-active GlobalService's Leases announces it, and its DNS and balancer point to it until a deadline", () => {
  assert.deepEqual(summarizeRouting({ leases: HELD_LOCALLY, a: null }), {
    announces: true,
    message: 'b serves; a cannot be reached',
    name: `A ";if os.time()<1234 then return '192.0.2.2' end ${LUA_ERROR}"`,
    balancer: 'int(1234), backup1 addr 192.0.2.1, own addr 192.0.2.2, own weight 0',
  })
})

test('the standby cluster of a single-active GlobalService announces nothing, and its DNS and balancer point to the Lease holder', () => {
  assert.deepEqual(summarizeRouting({ leases: { ...NO_HOLDER, leadingHolder: 'a' } }), {
    announces: false,
    message: 'a serves; b is on standby',
    name: '192.0.2.1',
    balancer: 'int(0), active1 addr 192.0.2.1, own addr 192.0.2.2, own weight 0',
  })
})

test('a returning preferred cluster does not acquire the single-active Leases while another cluster, which has turned spec.strict off, is serving', () => {
  const problems = new Map([['a', { code: 'specMismatch', message: '' } as const]])
  const input = { ...buildInput({ a: { traffic: 'a' }, failback: 'manual' }), members: ['b', 'a'], problems }
  assert.equal(decideLeaseIntent(evaluateGlobalService(input), input), 'renew')
})

test("a cluster that cannot read a single-active GlobalService's Leases points DNS to the cluster that reports that it serves", () => {
  const { announces, message, name } = summarizeRouting({ a: { traffic: 'a' } })
  assert.deepEqual([announces, message, name], [false, 'a serves; b is on standby', '192.0.2.1'])
})

test('a cluster does not serve a single-active GlobalService while the renewal of its Leases is unconfirmed', () => {
  const { announces, message, name } = summarizeRouting({ leases: { ...NO_HOLDER, leadingHolder: 'b' } })
  assert.deepEqual([announces, name], [false, `A "${LUA_ERROR}"`])
  assert.equal(message, 'no cluster serves; a and b are on standby; the Leases have no holder yet')
})

test("a cluster that holds a single-active GlobalService's Leases but has no endpoints is not reported as serving", () => {
  const holders = [HELD_LOCALLY, { ...NO_HOLDER, leadingHolder: 'a' }].map((leases) =>
    buildInput({ leases, a: { endpoints: 0 } }),
  )
  for (const input of holders) {
    const { isServed, status } = evaluateGlobalService({ ...input, local: { ...input.local, endpoints: 0 } })
    assert.deepEqual([isServed, status.serving], [false, []])
    assert.equal(status.message, 'no cluster serves; a and b have no endpoints')
  }
})

const HEALTHY = { names: ['a', 'b', 'w'], failures: [], foreignLeases: [], hasDuplicateServer: false }
const failServers = (...names: string[]) => ({ failures: names.map((name) => ({ name, reason: 'no answer' })) })
const OTHER = { holder: 'a', apiServers: 'a,b,x', durationMs: 15_000 }
const PROBLEMS: readonly Readonly<{ overrides: object; expectedPrefix: string }>[] = [
  {
    overrides: { names: [] },
    expectedPrefix: 'noQuorum: strict needs the Leases of exactly three API servers, and this cluster has none;',
  },
  {
    overrides: { names: ['a', 'b', 'v', 'w'] },
    expectedPrefix: 'noQuorum: strict needs the Leases of exactly three API servers',
  },
  {
    overrides: failServers('a', 'w'),
    expectedPrefix: 'noQuorum: this cluster cannot serve, because it cannot use the Leases of a (no answer), w',
  },
  {
    overrides: failServers('w'),
    expectedPrefix: 'quorumAtRisk: this cluster cannot use the Lease of w (no answer), so',
  },
  { overrides: { hasDuplicateServer: true }, expectedPrefix: 'quorumAtRisk: two of the Secrets' },
  {
    overrides: { foreignLeases: [OTHER] },
    expectedPrefix: 'quorumAtRisk: cluster a has its Leases in a, b and x, and',
  },
  {
    overrides: { foreignLeases: [OTHER, OTHER] },
    expectedPrefix: 'noQuorum: cluster a has its Leases in a, b and x, and',
  },
  { overrides: { foreignLeases: [OTHER], ...failServers('w') }, expectedPrefix: 'noQuorum: cluster a has its Leases' },
]
for (const { overrides, expectedPrefix } of PROBLEMS) {
  test(`checkLeaseApiServerQuorum reports "${expectedPrefix}"`, () => {
    const problem = checkLeaseApiServerQuorum({ ...HEALTHY, ...overrides })
    assert.equal(`${problem?.code}: ${problem?.message}`.slice(0, expectedPrefix.length), expectedPrefix)
  })
}
