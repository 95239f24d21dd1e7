// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgp, core, l2, NAMESPACE, node, pool, replacing } from '../../../../test/model/objects.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { parseService } from '../../../model/service.ts'
import { lossesBy } from './losses.ts'

const services = Object.entries({ db: '192.0.2.1', web: '192.0.2.9', waits: '' }).flatMap(([name, ip]) => {
  const status = { loadBalancer: { ingress: ip === '' ? [] : [{ ip }] } }
  const meta = { namespace: 'shop', labels: { app: name } }
  const parsed = parseService(core('Service', name, { spec: { type: 'LoadBalancer' }, status }, meta), {
    fillDefaults: true,
  })
  return parsed.ok ? parsed.service : []
})
const LAN = pool('lan', ['192.0.2.0/28'])
const SMALL = pool('lan', ['192.0.2.0/29'])
const ALL = l2('all')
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
      [replacing(pool('office', ['192.0.2.0/28']), 'lan'), l2('a', { ipAddressPools: ['lan'] })],
      LAN,
      null,
      /^2 Services lose their last advertisement with IPAddressPool lan: shop.db and shop.web; name pool office in an/,
    ],
    [
      'a pool is renamed and stays advertised',
      [replacing(pool('office', ['192.0.2.0/28']), 'lan'), ALL],
      LAN,
      null,
      null,
    ],
    ['an unused pool is deleted', [LAN], pool('b', ['198.51.100.0/28']), null, null],
    [
      'a pool shrinks by an address in use',
      [],
      LAN,
      SMALL,
      /^1 Service loses its address with this change of IPAddressPool lan: shop.web; keep/,
    ],
    ['a pool shrinks by free addresses', [], LAN, pool('lan', ['192.0.2.1-192.0.2.9']), null],
    [
      'a pool shrinks by a range that another pool has taken over',
      [replacing(pool('b', ['192.0.2.8/29']), 'lan')],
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
    ['the last BGPAdvertisement is deleted', [LAN], bgp('all'), null, /^2 Services .* with BGPAdvertisement all: /],
    ['an L2Advertisement is deleted and a BGPAdvertisement remains', [LAN, bgp('b')], ALL, null, null],
    [
      'the remaining advertisement selects only one Service',
      [LAN, l2('b', ONLY_DB)],
      ALL,
      null,
      /^1 Service .*: shop.web; create/,
    ],
    [
      'an advertisement is changed to another pool',
      [LAN],
      ALL,
      l2('all', { ipAddressPools: ['b'] }),
      /^2 Services .* this change of/,
    ],
    [
      'an advertisement no longer selects any node',
      [LAN],
      ALL,
      l2('all', { nodeSelectors: [{ matchLabels: { a: 'b' } }] }),
      /^2 Services/,
    ],
    ['an unused advertisement is deleted', [LAN], l2('b', { ipAddressPools: ['b'] }), null, null],
    [
      'a pool in another namespace is deleted',
      [LAN],
      { ...LAN, metadata: { ...LAN.metadata, namespace: 'default' } },
      null,
      null,
    ],
  ]
for (const [name, beside, old, fresh, warning] of CASES) {
  test(`buildImpactWarnings returns ${warning ? 'a' : 'no'} warning when ${name}`, () => {
    const said = lossesBy({ old, fresh }, { objects: [node('n'), ...beside, old], namespace: NAMESPACE, services })
    assert.match(said.join(), warning ?? /^$/)
  })
}
