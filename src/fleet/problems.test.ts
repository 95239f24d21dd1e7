// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../lib/ip.ts'
import type { GlobalService } from './global-service.ts'
import { type OtherMember, type OwnMember, otherProblem, ownProblem, sharedProblem, worstOf } from './problems.ts'

const [ADDRESS, ELSEWHERE] = [parseIp('203.0.113.10'), parseIp('192.0.2.1')]
assert.ok(ADDRESS && ELSEWHERE)
const CHECK = { probe: { type: 'tcp', port: null }, intervalMs: 5000, timeoutMs: 1000, passes: 2, fails: 3 } as const
const AT_8080 = { ...CHECK, probe: { type: 'tcp', port: 8080 } } as const
const SERVICE: GlobalService = {
  namespace: 'default',
  name: 'demo',
  createdMs: 0,
  address: ADDRESS,
  clusters: null,
  hostnames: [],
  ttlSeconds: 10,
  weights: new Map(),
  policy: 'all',
  healthCheck: null,
  failbackMs: 0,
  isStrict: false,
}
const FINE: OwnMember = { type: 'LoadBalancer', ips: [ADDRESS], refusal: null, silence: null, probeAt: [], ports: [80] }
const REFUSED = { code: 'addressInNoPool', message: 'no pool holds 203.0.113.10' }

/** Name, fields of the GlobalService, fields of the Service (null: there is none), expected code and words. */
const OWN: readonly (readonly [string, Partial<GlobalService>, Partial<OwnMember> | null, string, RegExp?])[] = [
  ['a Service with the address', {}, {}, ''],
  ['no Service', {}, null, 'memberMissing', /no Service default\/demo; create it/],
  ['another type', {}, { type: 'ClusterIP', ips: [] }, 'memberWithoutAddress', /its type is ClusterIP/],
  [
    'another address',
    {},
    { ips: [ELSEWHERE] },
    'memberWithoutAddress',
    /does not have the address 203\.0\.113\.10 yet/,
  ],
  ['no pool has it', {}, { ips: [], refusal: REFUSED }, 'addressInNoPool', /: no pool holds/],
  [
    'another refusal',
    {},
    { ips: [], refusal: { ...REFUSED, code: 'addressInUse' } },
    'memberWithoutAddress',
    /: no pool/,
  ],
  ['any address, if none is asked for', { address: null }, { ips: [ELSEWHERE] }, ''],
  ['no address at all', { address: null }, { ips: [] }, 'memberWithoutAddress', /does not have an address yet/],
  ['nowhere to probe', { healthCheck: CHECK }, {}, 'noProbeTarget', /no node port/],
  [
    'a health check at a port that the Service lacks',
    { healthCheck: AT_8080 },
    {},
    'noProbeTarget',
    /^spec\.healthCheck\.tcp\.port is 8080, but Service default\/demo .* its ports \(80\)/,
  ],
  ['the same with an address for each cluster', { healthCheck: AT_8080, address: null }, {}, 'noProbeTarget', /8080/],
  [
    'the port exists and has no node port',
    { healthCheck: AT_8080 },
    { ports: [8080] },
    'noProbeTarget',
    /no node port/,
  ],
  ['no node announces it', {}, { silence: 'no session is up' }, 'memberNotAnnounced', /: no session is up/],
  ['a place to probe', { healthCheck: CHECK }, { probeAt: ['10.0.0.1:30080'] }, ''],
]
for (const [name, service, member, code, words = /^$/] of OWN) {
  test(`our own member: ${name}: ${code || 'no problem'}`, () => {
    const problem = ownProblem({ ...SERVICE, ...service }, { member: member && { ...FINE, ...member }, endpoints: 1 })
    assert.equal(problem?.code ?? '', code)
    assert.match(problem?.message ?? '', words)
  })
}

test('without endpoints, nothing else is wrong', () => {
  const member = { ...FINE, silence: 'no endpoints' }
  assert.equal(ownProblem({ ...SERVICE, healthCheck: CHECK }, { member, endpoints: 0 }), null)
})

const READABLE: OtherMember = { access: null, own: null, differences: [], clockMs: 0 }
const ACCESS = { code: 'clusterUnreachable', message: 'cluster b cannot be reached: timeout' } as const
const OTHERS: readonly (readonly [string, Partial<OtherMember>, string, RegExp?])[] = [
  ['the same spec', {}, ''],
  [
    'another spec is worse than slow routers',
    { own: { code: 'slowWithdrawal', message: '' }, differences: ['spec.clusters'] },
    'specsDiffer',
    /spec\.clusters/,
  ],
  ['it cannot be reached', { access: ACCESS, differences: null }, 'clusterUnreachable', /timeout/],
  ['no such GlobalService', { differences: null }, 'notApplied', /cluster b does not have this GlobalService/],
  [
    'another spec',
    { differences: ['spec.ttl', 'spec.policy'] },
    'specsDiffer',
    /b has another spec.ttl and spec.policy/,
  ],
  [
    'what it says of itself',
    { own: { code: 'memberMissing', message: 'none' }, differences: ['spec.ttl'] },
    'memberMissing',
    /none/,
  ],
  [
    'its message is quoted unchanged',
    { own: { code: 'noQuorum', message: 'this cluster cannot serve, and this cluster has none' } },
    'noQuorum',
    /^cluster b reports: this cluster cannot serve, and this cluster has none$/,
  ],
  [
    'it does not name itself',
    { own: { code: 'memberWithoutAddress', message: 'Service default/shop does not have an address yet' } },
    'memberWithoutAddress',
    /^cluster b reports: Service default/,
  ],
  ['a clock one hour ahead', { clockMs: 3_600_000 }, 'clocksDiffer', /60 min ahead of ours/],
  ['a clock one hour behind', { clockMs: -3_600_000 }, 'clocksDiffer', /60 min behind ours/],
  ['a clock one minute ahead', { clockMs: 60_000 }, ''],
]
for (const [name, other, code, words = /^$/] of OTHERS) {
  test(`another member: ${name}: ${code || 'no problem'}`, () => {
    const problem = otherProblem('b', { ...READABLE, ...other })
    assert.equal(problem?.code ?? '', code)
    assert.match(problem?.message ?? '', words)
  })
}

test('of several problems, the worst is named first', () => {
  const problems = (['clocksDiffer', 'clusterUnreachable', 'specsDiffer'] as const).map((code, index) => {
    return [`c${index}`, { code, message: '' }] as const
  })
  assert.equal(worstOf(new Map(problems))?.[0], 'c1')
  assert.equal(worstOf(new Map()), null)
})

test('two clusters with one address, though each should have its own', () => {
  const addresses = (...ips: readonly (typeof ADDRESS)[]) => new Map(ips.map((ip, index) => [`${index}`, [ip]]))
  const own = { address: null }
  assert.equal(sharedProblem('0', own, addresses(ADDRESS, ELSEWHERE)), null)
  assert.equal(sharedProblem('0', SERVICE, addresses(ADDRESS, ADDRESS)), null)
  assert.match(sharedProblem('0', own, addresses(ADDRESS, ADDRESS))?.message ?? '', /^cluster 1 has the address 203/)
})
