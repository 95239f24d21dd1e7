// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeCompetingLoadBalancer, findStatusFieldManager } from './competing-load-balancers.ts'

const CASES = [
  { manager: 'k3s-cloud-controller-manager', hasClass: false, hint: /--disable=servicelb\.$/, fix: /restart k3s$/ },
  { manager: 'rke2', hasClass: false, hint: /--enable-servicelb\.$/, fix: /^$/ },
  { manager: 'cilium-operator-lb-ipam', hasClass: false, hint: /defaultLBServiceIPAM=none/, fix: /-ipam":"none"/ },
  { manager: 'cilium-operator-lb-ipam', hasClass: true, hint: /enableLBIPAM=false/, fix: /"enable-lb-ipam":"false"/ },
  { manager: 'kube-vip', hasClass: true, hint: /svc_enable=false/, fix: /svc_enable=false$/ },
  { manager: 'kube-vip-cloud-provider', hasClass: false, hint: /cloud provider keeps/, fix: /--replicas=0$/ },
  { manager: 'purelb', hasClass: false, hint: /^purelb keeps .*loadBalancerClass of its own\.$/, fix: /^$/ },
  { manager: '', hasClass: false, hint: /^Another controller keeps .* Turn off the other load balancer\.$/, fix: /^$/ },
] as const
for (const { manager, hasClass, hint, fix } of CASES) {
  test(`describeCompetingLoadBalancer says how to turn off '${manager}' for a Service ${hasClass ? 'with' : 'without'} a class`, () => {
    const remediation = describeCompetingLoadBalancer(manager, hasClass)
    assert.match(remediation.message, hint)
    assert.match(remediation.fix, fix)
  })
}

const ADDRESSES = { 'f:status': { 'f:loadBalancer': { 'f:ingress': {} } } }
const buildEntry = (manager: string, time: string, fieldsV1: object = ADDRESSES) => ({ manager, time, fieldsV1 })

const MANAGER_CASES: readonly Readonly<{ name: string; managedFields: unknown; writer: string }>[] = [
  { name: 'no managedFields', managedFields: undefined, writer: '' },
  {
    name: 'only this controller',
    managedFields: [buildEntry('metallb-controller', '2026-12-20T10:00:00Z')],
    writer: '',
  },
  {
    name: 'returns the other manager even if this controller wrote later',
    managedFields: [
      buildEntry('k3s', '2026-12-20T10:00:00Z'),
      buildEntry('metallb-controller', '2026-12-20T10:00:01Z'),
    ],
    writer: 'k3s',
  },
  {
    name: 'returns the latest of several managers',
    managedFields: [buildEntry('a', '2026-12-20T10:00:00Z'), buildEntry('b', '2026-12-20T10:00:01Z')],
    writer: 'b',
  },
  {
    name: 'ignores a manager that writes only conditions',
    managedFields: [buildEntry('c', '2026-12-20T10:00:00Z', { 'f:status': { 'f:conditions': {} } })],
    writer: '',
  },
  { name: 'malformed input', managedFields: [null, 7, { manager: 7, fieldsV1: ADDRESSES }], writer: '' },
]
for (const { name, managedFields, writer } of MANAGER_CASES) {
  test(`findStatusFieldManager identifies from managedFields who else wrote a Service's status: ${name}`, () => {
    assert.equal(findStatusFieldManager({ metadata: { managedFields } }), writer)
  })
}
