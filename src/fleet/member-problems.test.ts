// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../net/ip.ts'
import type { GlobalService } from './global-service.ts'
import {
  checkDuplicateMemberAddress,
  checkLocalMember,
  checkRemoteMember,
  findWorstClusterProblem,
  type LocalMember,
  type RemoteMember,
} from './member-problems.ts'

const [ADDRESS, OTHER_ADDRESS] = [parseIp('203.0.113.10'), parseIp('192.0.2.1')]
assert.ok(ADDRESS && OTHER_ADDRESS)
const CHECK = {
  probe: { type: 'tcp', port: null },
  intervalMs: 5000,
  timeoutMs: 1000,
  successThreshold: 2,
  failureThreshold: 3,
} as const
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
const HEALTHY: LocalMember = {
  type: 'LoadBalancer',
  ips: [ADDRESS],
  allocationError: null,
  notAnnouncedReason: null,
  probeAt: [],
  ports: [80],
}
const ALLOCATION_ERROR = { code: 'addressInNoPool', message: 'no pool holds 203.0.113.10' }

/**
 * Each case has a name, GlobalService fields, Service fields (null if it is missing), and the expected code and
 * message.
 */
const LOCAL_CASES: readonly (readonly [
  string,
  Partial<GlobalService>,
  Partial<LocalMember> | null,
  string,
  RegExp?,
])[] = [
  ['the Service has the address', {}, {}, ''],
  ['the Service is missing', {}, null, 'memberMissing', /no Service default\/demo; create it/],
  [
    'the Service is not a LoadBalancer',
    {},
    { type: 'ClusterIP', ips: [] },
    'memberWithoutAddress',
    /its type is ClusterIP/,
  ],
  [
    'the Service has a different address',
    {},
    { ips: [OTHER_ADDRESS] },
    'memberWithoutAddress',
    /does not have the address 203\.0\.113\.10 yet/,
  ],
  [
    'no pool contains the address',
    {},
    { ips: [], allocationError: ALLOCATION_ERROR },
    'addressInNoPool',
    /: no pool holds/,
  ],
  [
    'allocation fails for another reason',
    {},
    { ips: [], allocationError: { ...ALLOCATION_ERROR, code: 'addressInUse' } },
    'memberWithoutAddress',
    /: no pool/,
  ],
  ['the Service has any address and spec.address is unset', { address: null }, { ips: [OTHER_ADDRESS] }, ''],
  [
    'the Service has no address and spec.address is unset',
    { address: null },
    { ips: [] },
    'memberWithoutAddress',
    /does not have an address yet/,
  ],
  ['there is no probe address', { healthCheck: CHECK }, {}, 'noProbeTarget', /no node port/],
  [
    'the health check port is not a Service port',
    { healthCheck: AT_8080 },
    {},
    'noProbeTarget',
    /^spec\.healthCheck\.tcp\.port is 8080, but Service default\/demo .* its ports \(80\)/,
  ],
  [
    'the health check port is not a Service port and the clusters have separate addresses',
    { healthCheck: AT_8080, address: null },
    {},
    'noProbeTarget',
    /8080/,
  ],
  [
    'the health check port has no node port',
    { healthCheck: AT_8080 },
    { ports: [8080] },
    'noProbeTarget',
    /no node port/,
  ],
  [
    'no node announces the Service',
    {},
    { notAnnouncedReason: 'no session is up' },
    'memberNotAnnounced',
    /: no session is up/,
  ],
  ['there is a probe address', { healthCheck: CHECK }, { probeAt: ['10.0.0.1:30080'] }, ''],
]
for (const [name, service, member, code, pattern = /^$/] of LOCAL_CASES) {
  test(`checkLocalMember reports ${code || 'no problem'} when ${name}`, () => {
    const problem = checkLocalMember(
      { ...SERVICE, ...service },
      { member: member && { ...HEALTHY, ...member }, endpoints: 1 },
    )
    assert.equal(problem?.code ?? '', code)
    assert.match(problem?.message ?? '', pattern)
  })
}

test('checkLocalMember reports no announcement or probe problem for a Service without endpoints', () => {
  const member = { ...HEALTHY, notAnnouncedReason: 'no endpoints' }
  assert.equal(checkLocalMember({ ...SERVICE, healthCheck: CHECK }, { member, endpoints: 0 }), null)
})

const READABLE: RemoteMember = { accessProblem: null, reportedProblem: null, differences: [], clockSkewMs: 0 }
const ACCESS = { code: 'clusterUnreachable', message: 'cluster b cannot be reached: timeout' } as const
const REMOTE_CASES: readonly (readonly [string, Partial<RemoteMember>, string, RegExp?])[] = [
  ['the specs are equal', {}, ''],
  [
    'the specs differ and the cluster reports slow withdrawal',
    { reportedProblem: { code: 'slowWithdrawal', message: '' }, differences: ['spec.clusters'] },
    'specMismatch',
    /spec\.clusters/,
  ],
  ['the cluster is unreachable', { accessProblem: ACCESS, differences: null }, 'clusterUnreachable', /timeout/],
  [
    'the cluster does not have the GlobalService',
    { differences: null },
    'notApplied',
    /cluster b does not have this GlobalService/,
  ],
  [
    'the specs differ',
    { differences: ['spec.ttl', 'spec.policy'] },
    'specMismatch',
    /b has a different spec.ttl and spec.policy/,
  ],
  [
    'the specs differ and the cluster reports a more severe problem',
    { reportedProblem: { code: 'memberMissing', message: 'none' }, differences: ['spec.ttl'] },
    'memberMissing',
    /none/,
  ],
  [
    'its message is quoted unchanged',
    { reportedProblem: { code: 'noQuorum', message: 'this cluster cannot serve, and this cluster has none' } },
    'noQuorum',
    /^cluster b reports: this cluster cannot serve, and this cluster has none$/,
  ],
  [
    'the remote message does not mention its cluster',
    { reportedProblem: { code: 'memberWithoutAddress', message: 'Service default/shop does not have an address yet' } },
    'memberWithoutAddress',
    /^cluster b reports: Service default/,
  ],
  ['the remote clock is one hour ahead', { clockSkewMs: 3_600_000 }, 'clockSkew', /60 min ahead of the local clock/],
  ['the remote clock is one hour behind', { clockSkewMs: -3_600_000 }, 'clockSkew', /60 min behind the local clock/],
  ['the remote clock is one minute ahead', { clockSkewMs: 60_000 }, ''],
]
for (const [name, other, code, pattern = /^$/] of REMOTE_CASES) {
  test(`checkRemoteMember reports ${code || 'no problem'} when ${name}`, () => {
    const problem = checkRemoteMember('b', { ...READABLE, ...other })
    assert.equal(problem?.code ?? '', code)
    assert.match(problem?.message ?? '', pattern)
  })
}

test('findWorstClusterProblem returns the cluster with the most severe problem', () => {
  const problems = (['clockSkew', 'clusterUnreachable', 'specMismatch'] as const).map((code, index) => {
    return [`c${index}`, { code, message: '' }] as const
  })
  assert.equal(findWorstClusterProblem(new Map(problems))?.[0], 'c1')
  assert.equal(findWorstClusterProblem(new Map()), null)
})

test('checkDuplicateMemberAddress reports two clusters with the same address only if spec.address is unset', () => {
  const buildAddresses = (...ips: readonly (typeof ADDRESS)[]) => new Map(ips.map((ip, index) => [`${index}`, [ip]]))
  const separate = { address: null }
  assert.equal(checkDuplicateMemberAddress('0', separate, buildAddresses(ADDRESS, OTHER_ADDRESS)), null)
  assert.equal(checkDuplicateMemberAddress('0', SERVICE, buildAddresses(ADDRESS, ADDRESS)), null)
  assert.match(
    checkDuplicateMemberAddress('0', separate, buildAddresses(ADDRESS, ADDRESS))?.message ?? '',
    /^cluster 1 has the same address 203/,
  )
})
