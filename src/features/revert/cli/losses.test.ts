// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of what a rollback to MetalLB loses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildCoreObject, NAMESPACE } from '../../../../test/framework/builders/model/kube-objects.ts'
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

const CASES = [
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
