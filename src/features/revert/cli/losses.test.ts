// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of what a rollback to MetalLB loses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildCoreObject, buildPoolObject, NAMESPACE } from '../../../../test/framework/builders/model/kube-objects.ts'
import { findLosses, formatLoss } from './losses.ts'
import { parseTarget } from './target.ts'

const SPEAKERS = {
  spec: { template: { spec: { containers: [{ name: 'speaker', args: ['--compatibility=kube-vip'] }] } } },
}

function buildPinnedService(name: string, spec: object = {}) {
  const sections = {
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } },
  }
  return buildCoreObject('Service', name, sections, {
    namespace: 'shop',
    annotations: { 'kube-vip.io/loadbalancerIPs': '192.0.2.1' },
  })
}

const IPV4_RANGE = '192.0.2.0/24'
const PREFERS_DUAL_STACK = buildCoreObject(
  'Service',
  'a',
  {
    spec: {
      type: 'LoadBalancer',
      ports: [{ port: 80 }],
      ipFamilyPolicy: 'PreferDualStack',
      clusterIPs: ['10.96.0.9', 'fd00:96::9'],
      loadBalancerIP: '192.0.2.1',
    },
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } },
  },
  { namespace: 'shop' },
)

const CASES = [
  {
    name: 'a PreferDualStack Service that requests one address of an IPv4 pool',
    objects: [PREFERS_DUAL_STACK, buildPoolObject('lan', [IPV4_RANGE])],
    expected:
      'Service shop/a: gets no address when it is created again, because it has PreferDualStack and requests only one. Request one of each IP family, or use SingleStack',
  },
  {
    name: 'a PreferDualStack Service that requests one address of a dual-stack pool',
    objects: [PREFERS_DUAL_STACK, buildPoolObject('lan', [IPV4_RANGE, '2001:db8::/120'])],
    expected:
      'Service shop/a: loses its address, because it has PreferDualStack and requests only one. Request one of each IP family, or use SingleStack',
  },
  {
    name: 'one Service that may get another address',
    objects: [buildPinnedService('a')],
    expected:
      'Service shop/a: may get another address when it is created again, because MetalLB ignores the annotation of Cilium or kube-vip. Set metallb.io/loadBalancerIPs to one address of each IP family, and remove spec.loadBalancerIP',
  },
  {
    name: 'one Service that loses its addresses',
    objects: [buildPinnedService('a', { ipFamilyPolicy: 'RequireDualStack' })],
    expected:
      'Service shop/a: loses its addresses, because MetalLB ignores the annotation of Cilium or kube-vip that requests them. Set metallb.io/loadBalancerIPs to one address of each IP family, and remove spec.loadBalancerIP',
  },
  {
    name: 'two Services that share an address',
    objects: [buildPinnedService('a'), buildPinnedService('b')],
    expected:
      'Each of the Services shop/a and shop/b: may lose its shared address, because MetalLB ignores the sharing rules of Cilium and kube-vip. Set metallb.io/allow-shared-ip',
  },
]
for (const { name, objects, expected } of CASES) {
  test(`formatLoss names ${name}`, () => {
    const [loss] = findLosses({ objects, namespace: NAMESPACE, target: parseTarget({}, '0.16.1') }, SPEAKERS)
    assert.equal(loss && formatLoss(loss), expected)
  })
}
