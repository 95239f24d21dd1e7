// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
  NAMESPACE,
  withReplacesAnnotation,
} from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { runToCompletion } from '../lib/steps.ts'
import { parseService } from '../model/service/service.ts'
import { buildImpactWarnings } from './impact-warnings.ts'

const services = Object.entries({ db: '192.0.2.1', web: '192.0.2.9', waits: '' }).flatMap(([name, ip]) => {
  const status = { loadBalancer: { ingress: ip === '' ? [] : [{ ip }] } }
  const meta = { namespace: 'shop', labels: { app: name } }
  const parsed = parseService(buildCoreObject('Service', name, { spec: { type: 'LoadBalancer' }, status }, meta), {
    fillDefaults: true,
  })
  return parsed.ok ? parsed.service : []
})
const LAN = buildPoolObject('lan', ['192.0.2.0/28'])
const SMALL = buildPoolObject('lan', ['192.0.2.0/29'])
const ALL = buildL2Advertisement('all')
const ONLY_DB = { serviceSelectors: [{ matchLabels: { app: 'db' } }] }
const PEER_SPEC = { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.1' }

const restrict = (pool: KubeObject, serviceAllocation: object) => ({
  ...pool,
  spec: { addresses: ['192.0.2.0/28'], serviceAllocation },
})
const buildPeer = (name: string, fields = {}): KubeObject => ({
  apiVersion: 'metallb.io/v1beta2',
  kind: 'BGPPeer',
  metadata: { ...LAN.metadata, name },
  spec: { ...PEER_SPEC, ...fields },
})

const CASES: Readonly<{
  name: string
  others: KubeObject[]
  old: KubeObject | null
  updated: KubeObject | null
  warning: RegExp | null
}>[] = [
  {
    name: 'the last pool is deleted',
    others: [],
    old: LAN,
    updated: null,
    warning:
      /^2 Services lose their addresses .*\. The announcements end in 10 s, but kubectl keeps showing the EXTERNAL-IP until a pool exists again\.$/,
  },
  {
    name: 'a pool is deleted',
    others: [buildPoolObject('b', ['198.51.100.0/28'])],
    old: LAN,
    updated: null,
    warning: /^2 Services lose their addresses with the deletion of IPAddressPool lan: shop.db and shop.web\.$/,
  },
  {
    name: 'a pool is renamed and the advertisement lists only the old name',
    others: [
      withReplacesAnnotation(buildPoolObject('office', ['192.0.2.0/28']), 'lan'),
      buildL2Advertisement('a', { ipAddressPools: ['lan'] }),
    ],
    old: LAN,
    updated: null,
    warning:
      /^2 Services lose their last advertisement with the deletion of IPAddressPool lan: shop.db and shop.web\. Add pool office to an/,
  },
  {
    name: 'a pool is renamed and stays advertised',
    others: [withReplacesAnnotation(buildPoolObject('office', ['192.0.2.0/28']), 'lan'), ALL],
    old: LAN,
    updated: null,
    warning: null,
  },
  {
    name: 'an unused pool is deleted',
    others: [LAN],
    old: buildPoolObject('b', ['198.51.100.0/28']),
    updated: null,
    warning: null,
  },
  {
    name: 'a pool shrinks by an address in use',
    others: [],
    old: LAN,
    updated: SMALL,
    warning: /^1 Service loses its address with this change of IPAddressPool lan: shop.web\. Keep/,
  },
  {
    name: 'a pool shrinks by free addresses',
    others: [],
    old: LAN,
    updated: buildPoolObject('lan', ['192.0.2.1-192.0.2.9']),
    warning: null,
  },
  {
    name: 'a pool shrinks by a range that another pool has taken over',
    others: [withReplacesAnnotation(buildPoolObject('b', ['192.0.2.8/29']), 'lan')],
    old: LAN,
    updated: SMALL,
    warning: null,
  },
  {
    name: 'the last advertisement is deleted',
    others: [LAN],
    old: ALL,
    updated: null,
    warning:
      /^2 Services lose their last advertisement with the deletion of L2Advertisement all: .*\. Create another advertisement for the pool\.$/,
  },
  {
    name: 'the last BGPAdvertisement is deleted',
    others: [LAN],
    old: buildBgpAdvertisement('all'),
    updated: null,
    warning: /^2 Services .* with the deletion of BGPAdvertisement all: /,
  },
  {
    name: 'an L2Advertisement is deleted and a BGPAdvertisement remains',
    others: [LAN, buildBgpAdvertisement('b')],
    old: ALL,
    updated: null,
    warning: null,
  },
  {
    name: 'the remaining advertisement selects only one Service',
    others: [LAN, buildL2Advertisement('b', ONLY_DB)],
    old: ALL,
    updated: null,
    warning: /^1 Service .*: shop.web\. Create/,
  },
  {
    name: 'an advertisement is changed to another pool',
    others: [LAN],
    old: ALL,
    updated: buildL2Advertisement('all', { ipAddressPools: ['b'] }),
    warning: /^2 Services .* this change of/,
  },
  {
    name: 'an advertisement no longer selects any node',
    others: [LAN],
    old: ALL,
    updated: buildL2Advertisement('all', { nodeSelectors: [{ matchLabels: { a: 'b' } }] }),
    warning: /^2 Services/,
  },
  {
    name: 'an unused advertisement is deleted',
    others: [LAN],
    old: buildL2Advertisement('b', { ipAddressPools: ['b'] }),
    updated: null,
    warning: null,
  },
  {
    name: 'a pool is restricted to a misspelt namespace',
    others: [],
    old: restrict(LAN, { namespaces: ['shop'] }),
    updated: restrict(LAN, { namespaces: ['shpo'] }),
    warning:
      /^2 Services lose their addresses with this change of IPAddressPool lan: shop.db and shop.web\. Check serviceAllocation and avoidBuggyIPs\.$/,
  },
  {
    name: 'a pool is restricted to the namespace of its Services',
    others: [],
    old: LAN,
    updated: restrict(LAN, { namespaces: ['shop'] }),
    warning: null,
  },
  {
    name: 'a pool selects only one Service',
    others: [],
    old: LAN,
    updated: restrict(LAN, ONLY_DB),
    warning: /^1 Service loses its address .*: shop.web\./,
  },
  {
    name: 'a pool selects another Namespace by its labels',
    others: [buildCoreObject('Namespace', 'other', {}, { namespace: '', labels: { team: 'a' } })],
    old: LAN,
    updated: restrict(LAN, { namespaceSelectors: [{ matchLabels: { team: 'a' } }] }),
    warning: /^2 Services lose their addresses/,
  },
  {
    name: 'a pool selects no Namespace, which lets its Services keep their addresses',
    others: [],
    old: LAN,
    updated: restrict(LAN, { namespaceSelectors: [{ matchLabels: { team: 'a' } }] }),
    warning: null,
  },
  {
    name: 'a new pool replaces one, and excludes its Services',
    others: [LAN],
    old: null,
    updated: restrict(withReplacesAnnotation(buildPoolObject('office', []), 'lan'), ONLY_DB),
    warning: /^1 Service loses its address with this change of IPAddressPool office: shop.web\./,
  },
  {
    name: 'a pool loses the label by which it is advertised',
    others: [buildL2Advertisement('a', { ipAddressPoolSelectors: [{ matchLabels: { zone: 'a' } }] })],
    old: { ...LAN, metadata: { ...LAN.metadata, labels: { zone: 'a' } } },
    updated: LAN,
    warning: /^2 Services lose their last advertisement with this change of IPAddressPool lan/,
  },
  {
    name: 'the only BGP session of a node is reset',
    others: [],
    old: buildPeer('tor'),
    updated: buildPeer('tor', { holdTime: '30s' }),
    warning:
      /^All BGP sessions of node n are reset with this change of BGPPeer tor, because of holdTime\. The routers may lose the routes over them\.$/,
  },
  {
    name: 'the last BGPPeer of a node is deleted',
    others: [],
    old: buildPeer('tor'),
    updated: null,
    warning: /^All BGP sessions of node n end with the deletion of BGPPeer tor\. The routers /,
  },
  {
    name: 'one of two BGPPeers of a node is deleted',
    others: [buildPeer('other', { peerAddress: '10.0.0.2' })],
    old: buildPeer('tor'),
    updated: null,
    warning: null,
  },
  {
    name: 'one of two BGP sessions of a node is reset',
    others: [buildPeer('other', { peerAddress: '10.0.0.2' })],
    old: buildPeer('tor'),
    updated: buildPeer('tor', { holdTime: '30s' }),
    warning: null,
  },
  {
    name: 'a BGP session is reset whose router may be the gateway that the other BGPPeer skips',
    others: [buildPeer('rack', { peerAddress: undefined, dynamicAddress: 'IPv4DefaultGateway' })],
    old: buildPeer('tor'),
    updated: buildPeer('tor', { holdTime: '30s' }),
    warning: /^All BGP sessions of node n are reset with this change of BGPPeer tor/,
  },
  {
    name: 'a BGPPeer changes without a reset',
    others: [],
    old: buildPeer('tor'),
    updated: buildPeer('tor', { connectTime: '5s' }),
    warning: null,
  },
  {
    name: 'a pool in another namespace is deleted',
    others: [LAN],
    old: { ...LAN, metadata: { ...LAN.metadata, namespace: 'default' } },
    updated: null,
    warning: null,
  },
]
for (const { name, others, old, updated, warning } of CASES) {
  test(`the admission webhook returns ${warning ? 'a' : 'no'} warning about affected Services when ${name}`, () => {
    const warnings = runToCompletion(
      buildImpactWarnings(
        { old, updated },
        { objects: [buildNodeObject('n'), ...others].concat(old ?? []), namespace: NAMESPACE, services },
      ),
    )
    assert.match(warnings.join(), warning ?? /^$/)
  })
}

test('the admission webhook warns that a dual-stack Service loses only one address when the IPv6 prefix changes', () => {
  const [old, updated] = [1, 2].map((net) => buildPoolObject('lan', ['192.0.2.0/28', `2001:db8:${net}::/120`]))
  assert.ok(old && updated && services[0])
  const dual = {
    ...services[0],
    key: 'shop/web',
    clusterFamilies: ['ipv4', 'ipv6'] as const,
    ingress: [{ ip: '192.0.2.1' }, { ip: '2001:db8:1::1' }],
  }
  assert.deepEqual(
    runToCompletion(buildImpactWarnings({ old, updated }, { objects: [old], namespace: NAMESPACE, services: [dual] })),
    [
      '1 Service loses its address of one IP family with this change of IPAddressPool lan: shop/web. Keep the addresses that are in use in a pool.',
    ],
  )
})

test('the admission webhook warns about a Service whose address avoidBuggyIPs excludes', () => {
  assert.ok(services[0])
  const holder = { ...services[0], ingress: [{ ip: '192.0.2.0' }] }
  const updated = { ...LAN, spec: { addresses: ['192.0.2.0/28'], avoidBuggyIPs: true } }

  const warnings = buildImpactWarnings(
    { old: LAN, updated },
    { objects: [LAN], namespace: NAMESPACE, services: [holder] },
  )

  assert.match(runToCompletion(warnings).join(), /^1 Service loses its address .*: shop.db\./)
})

for (const { name, ranges, expected } of [
  {
    name: 'one pool',
    ranges: ['192.0.2.0/28'],
    expected:
      '2 Services lose their last advertisement with the deletion of IPAddressPool lan: shop/db and shop/web. Add pool new1 to an advertisement.',
  },
  {
    name: 'two pools',
    ranges: ['192.0.2.0/29', '192.0.2.8/29'],
    expected:
      '2 Services lose their last advertisement with the deletion of IPAddressPool lan: shop/db and shop/web. Add pools new1 and new2 to an advertisement.',
  },
]) {
  test(`the admission webhook asks to advertise the ${name} by which a pool is replaced`, () => {
    const successors = ranges.map((range, index) =>
      withReplacesAnnotation(buildPoolObject(`new${index + 1}`, [range]), 'lan'),
    )
    const objects = [buildNodeObject('n'), ...successors, buildL2Advertisement('a', { ipAddressPools: ['lan'] }), LAN]

    const warnings = runToCompletion(
      buildImpactWarnings({ old: LAN, updated: null }, { objects, namespace: NAMESPACE, services }),
    )

    assert.equal(warnings.join('\n'), expected)
  })
}
