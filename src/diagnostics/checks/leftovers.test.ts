// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildSnapshot,
  HEALTHY,
  NOW_MS,
  type SnapshotOverrides,
  WEB,
} from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { DIAGNOSTICS_FEATURES } from '../../cluster-state/responses/features.ts'
import type { KubeObject, ObjectMeta } from '../../lib/kube-object.ts'
import { listDoctorChecks } from '../doctor-checks.ts'
import { runDoctorChecks } from '../run-doctor-checks.ts'
import { findLeftovers } from './leftovers.ts'

const DOCTOR_CHECKS = listDoctorChecks(DIAGNOSTICS_FEATURES)

const finalizers = ['service.kubernetes.io/load-balancer-cleanup']
const buildObject = (metadata: Partial<ObjectMeta>, sections: object = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web', namespace: 'default', labels: {}, annotations: {}, ...metadata },
  spec: { type: 'LoadBalancer' },
  ...sections,
})
const buildDeletedClusterIp = (ageMs: number) =>
  buildObject(
    { finalizers, deletionTimestamp: new Date(NOW_MS - ageMs).toISOString() },
    { spec: { type: 'ClusterIP' } },
  )
const reportAddress = (address: string, name = 'eth0', node = 'n1') => [
  { metadata: { name: `speaker-${node}` }, status: { interfaceAddresses: [{ address, interface: name }] } },
]
/** Reports the Service's address on the interfaces of `holders`, in a cluster whose network is `prefix`. */
const reportHolders = (prefix: string, holders: readonly string[]) =>
  ['n1', 'n2'].map((node) => ({
    metadata: { name: `speaker-${node}` },
    status: {
      networks: [{ prefix }],
      interfaceAddresses: holders.includes(node) ? [{ address: '192.168.1.100', interface: 'eth0' }] : [],
    },
  }))
const serviceObjects = [buildObject({ finalizers })]

const CASES: readonly Readonly<{ name: string; fields: SnapshotOverrides; fix?: RegExp }>[] = [
  { name: 'a finalizer', fields: { serviceObjects }, fix: /^kubectl -n default patch service web -p '.*-cleanup"/ },
  {
    name: 'the finalizer of a Service that is left to another load balancer',
    fields: { serviceObjects, services: [{ ...WEB, code: 'otherLoadBalancer' }] },
  },
  {
    name: 'the finalizer of a Service that the controller has not taken over',
    fields: { serviceObjects, services: [{ ...WEB, pool: null }] },
  },
  {
    name: 'a finalizer that has blocked the deletion of a former LoadBalancer for an hour',
    fields: { serviceObjects: [buildDeletedClusterIp(3_600_000)], services: [] },
    fix: /patch service web/,
  },
  {
    name: 'a finalizer whose load balancer may still be cleaning up',
    fields: { serviceObjects: [buildDeletedClusterIp(60_000)], services: [] },
  },
  {
    name: "Cilium's condition",
    fields: {
      serviceObjects: [buildObject({}, { status: { conditions: [{ type: 'cilium.io/IPAMRequestSatisfied' }] } })],
    },
    fix: /--subresource=status/,
  },
  {
    name: 'the address of a Service on an interface',
    fields: { states: reportAddress('192.168.1.100', 'lo') },
    fix: /^ip address flush dev lo to 192\.168\.1\.100$/,
  },
  {
    name: 'an interface whose name is a shell command, without using the name',
    fields: { states: reportAddress('192.168.1.100', 'a; reboot') },
    fix: /^ip address flush dev '\(unknown\)' to/,
  },
  { name: 'a pool address that no Service has', fields: { states: reportAddress('192.168.1.101') } },
  { name: 'the report of an unknown node', fields: { states: reportAddress('192.168.1.100', 'eth0', 'n9') } },
  {
    name: 'an address outside the pools',
    fields: { states: reportAddress('10.0.0.1'), services: [{ ...WEB, addresses: ['10.0.0.1'] }] },
  },
  {
    name: 'an address that is known to belong to the infrastructure',
    fields: { states: reportAddress('192.168.1.100'), services: [{ ...WEB, state: 'AddressInUse' }] },
  },
]
for (const { name, fields, fix } of CASES) {
  test(`findLeftovers ${fix ? 'reports' : 'ignores'} ${name}`, () => {
    const findings = findLeftovers(buildSnapshot(HEALTHY, fields))
    assert.equal(findings.length, fix ? 1 : 0)
    if (fix) assert.match(findings[0]?.fix ?? '', fix)
  })
}

for (const { name, prefix, holders, count } of [
  { name: 'a routed address that all nodes have', prefix: '10.0.0.0/24', holders: ['n1', 'n2'], count: 0 },
  { name: 'a routed address that only one node has', prefix: '10.0.0.0/24', holders: ['n2'], count: 1 },
  { name: "an address of the nodes' network on all nodes", prefix: '192.168.1.0/24', holders: ['n1', 'n2'], count: 2 },
]) {
  test(`findLeftovers ${count > 0 ? 'reports' : 'ignores'} ${name}`, () => {
    assert.equal(findLeftovers(buildSnapshot(HEALTHY, { states: reportHolders(prefix, holders) })).length, count)
  })
}

test('findLeftovers patches at most 50 Services at once, starting with those that are being deleted', () => {
  const names = Array.from({ length: 200 }, (_, at) => `s${at}`)
  const deleted = { deletionTimestamp: '2026-01-01T00:00:00Z' }
  const [finding] = findLeftovers(
    buildSnapshot(HEALTHY, {
      services: names.map((name) => ({ ...WEB, service: `default/${name}` })),
      serviceObjects: names.map((name) => buildObject({ name, finalizers, ...(name === 's199' && deleted) })),
    }),
  )
  assert.equal(finding?.concerns?.length, 200)
  assert.match(finding.fix, /service s199( s\d+){49} -p/)
  assert.equal(
    finding.message,
    'The Service still has the finalizer service.kubernetes.io/load-balancer-cleanup of another load balancer. The finalizer is blocking a deletion. Turn that load balancer off, and then remove the finalizer.',
  )
})

test('doctor lets a leftover be acknowledged on its pool', () => {
  const [finding] = runDoctorChecks(buildSnapshot(HEALTHY, { serviceObjects }), DOCTOR_CHECKS).findings
  assert.match(finding?.acknowledgeCommand ?? '', /ipaddresspool lan \S+=leftoverFinalizer$/)
})

test('doctor reports a second node that answers for an address as a symptom of the address on its interface', () => {
  const failures = [{ code: 'duplicateResponder', addresses: ['192.168.1.100'], message: 'n1 also answers' }]
  const states = [
    ...reportAddress('192.168.1.100'),
    { metadata: { name: 'speaker-n2' }, status: { l2Probe: { failures } } },
  ]
  const services = [{ ...WEB, state: 'Conflict', code: 'duplicateResponder', message: 'n1 also answers' }] as const
  const { findings } = runDoctorChecks(buildSnapshot(HEALTHY, { states, services }), DOCTOR_CHECKS)
  assert.deepEqual(
    findings.map(({ code, severity }) => `${severity} ${code}`),
    ['error leftoverAddress'],
  )
  assert.match(
    findings[0]?.message ?? '',
    /^n1 has a Service's address on its own interface: 192\.168\.1\.100 on \w+\. .* remove the address on n1\.$/,
  )
})
