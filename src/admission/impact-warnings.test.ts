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
import { parseService } from '../model/service.ts'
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

const CASES: [name: string, beside: KubeObject[], old: KubeObject, fresh: KubeObject | null, warning: RegExp | null][] =
  [
    [
      'a pool is deleted',
      [],
      LAN,
      null,
      /^2 Services lose their addresses with IPAddressPool lan: shop.db and shop.web$/,
    ],
    [
      'a pool is renamed and the advertisement lists only the old name',
      [
        withReplacesAnnotation(buildPoolObject('office', ['192.0.2.0/28']), 'lan'),
        buildL2Advertisement('a', { ipAddressPools: ['lan'] }),
      ],
      LAN,
      null,
      /^2 Services lose their last advertisement with IPAddressPool lan: shop.db and shop.web; name pool office in an/,
    ],
    [
      'a pool is renamed and stays advertised',
      [withReplacesAnnotation(buildPoolObject('office', ['192.0.2.0/28']), 'lan'), ALL],
      LAN,
      null,
      null,
    ],
    ['an unused pool is deleted', [LAN], buildPoolObject('b', ['198.51.100.0/28']), null, null],
    [
      'a pool shrinks by an address in use',
      [],
      LAN,
      SMALL,
      /^1 Service loses its address with this change of IPAddressPool lan: shop.web; keep/,
    ],
    ['a pool shrinks by free addresses', [], LAN, buildPoolObject('lan', ['192.0.2.1-192.0.2.9']), null],
    [
      'a pool shrinks by a range that another pool has taken over',
      [withReplacesAnnotation(buildPoolObject('b', ['192.0.2.8/29']), 'lan')],
      LAN,
      SMALL,
      null,
    ],
    [
      'the last advertisement is deleted',
      [LAN],
      ALL,
      null,
      /^2 Services lose their last advertisement with L2Advertisement all: /,
    ],
    [
      'the last BGPAdvertisement is deleted',
      [LAN],
      buildBgpAdvertisement('all'),
      null,
      /^2 Services .* with BGPAdvertisement all: /,
    ],
    [
      'an L2Advertisement is deleted and a BGPAdvertisement remains',
      [LAN, buildBgpAdvertisement('b')],
      ALL,
      null,
      null,
    ],
    [
      'the remaining advertisement selects only one Service',
      [LAN, buildL2Advertisement('b', ONLY_DB)],
      ALL,
      null,
      /^1 Service .*: shop.web; create/,
    ],
    [
      'an advertisement is changed to another pool',
      [LAN],
      ALL,
      buildL2Advertisement('all', { ipAddressPools: ['b'] }),
      /^2 Services .* this change of/,
    ],
    [
      'an advertisement no longer selects any node',
      [LAN],
      ALL,
      buildL2Advertisement('all', { nodeSelectors: [{ matchLabels: { a: 'b' } }] }),
      /^2 Services/,
    ],
    ['an unused advertisement is deleted', [LAN], buildL2Advertisement('b', { ipAddressPools: ['b'] }), null, null],
    [
      'a pool in another namespace is deleted',
      [LAN],
      { ...LAN, metadata: { ...LAN.metadata, namespace: 'default' } },
      null,
      null,
    ],
  ]
for (const [name, others, old, updated, warning] of CASES) {
  test(`buildImpactWarnings returns ${warning ? 'a' : 'no'} warning when ${name}`, () => {
    const warnings = buildImpactWarnings(
      { old, updated },
      { objects: [buildNodeObject('n'), ...others, old], namespace: NAMESPACE, services },
    )
    assert.match(warnings.join(), warning ?? /^$/)
  })
}
