// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgp, core, l2, node, peer, pool } from '../../../../test/model/objects.ts'
import { MemoryObjects } from '../../../../test/sim/memory-objects.ts'
import { systemClock } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { Controller } from '../controller.ts'
import { Rehearsal } from './rehearsal.ts'
import { remedyFor } from './remedy.ts'

const service = (name: string, annotations: Record<string, string> = {}, spec: object = {}) => {
  const sections = { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec } }
  return core('Service', name, sections, { namespace: 'shop', annotations })
}
const asks = (name: string, value: string) => service('web', { [`metallb.io/${name}`]: value })
const EXCLUDED = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
const [LAN, FULL, HERE] = [pool('lan', ['192.0.2.1-192.0.2.9']), pool('lan', ['192.0.2.1/32']), node('node-1')]
const pinned = (namespace: string) => ({ serviceAllocation: { namespaces: [namespace] } })

/** Each case has a name, the existing objects, the commands of the smallest fix, and an optional caution. */
const ROWS: [string, readonly KubeObject[], readonly string[], caution?: string][] = [
  ['the Service is healthy', [LAN, l2('all'), HERE, service('web')], []],
  [
    'there is no pool and no advertisement',
    [HERE, service('web')],
    [
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: first, namespace: metallb-system}
spec: {"addresses":["192.168.1.240-192.168.1.250"]}
END`,
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: first, namespace: metallb-system}
spec: {"ipAddressPools":["first"]}
END`,
    ],
  ],
  [
    'the requested address has a prefix length',
    [LAN, l2('all'), HERE, asks('loadBalancerIPs', '192.0.2.7/32')],
    ['kubectl annotate -n shop service web --overwrite metallb.io/loadBalancerIPs=192.0.2.7'],
  ],
  [
    'the pool is full',
    [FULL, l2('all'), HERE, service('a'), service('web')],
    [
      `kubectl patch -n metallb-system ipaddresspool lan --type merge -p '{"spec":{"addresses":["192.0.2.1/32","192.0.2.2-192.0.2.9"]}}'`,
    ],
  ],
  [
    'the pool is full and another pool has autoAssign off',
    [FULL, pool('spare', ['198.51.100.0/28'], { autoAssign: false }), l2('all'), HERE, service('a'), service('web')],
    ['kubectl annotate -n shop service web --overwrite metallb.io/address-pool=spare'],
  ],
  [
    'the pool is restricted to another namespace',
    [pool('lan', ['192.0.2.1-192.0.2.9'], pinned('bank')), l2('all'), HERE, service('web')],
    [
      `kubectl patch -n metallb-system ipaddresspool lan --type merge -p '{"spec":{"serviceAllocation":{"namespaces":["bank","shop"]}}}'`,
    ],
    'Pool lan is reserved: ask first those whose it is.',
  ],
  [
    'the pool name is misspelled',
    [LAN, l2('all'), HERE, asks('address-pool', 'lam')],
    ['kubectl annotate -n shop service web --overwrite metallb.io/address-pool=lan'],
  ],
  [
    'an annotation key is misspelled',
    [LAN, pool('wan', ['198.51.100.0/28']), l2('all'), HERE, asks('adress-pool', 'wan')],
    ['kubectl annotate -n shop service web --overwrite metallb.io/adress-pool- metallb.io/address-pool=wan'],
  ],
  [
    'the annotation requests an address outside all pools',
    [LAN, l2('all'), HERE, asks('loadBalancerIPs', '203.0.113.1')],
    ['kubectl annotate -n shop service web --overwrite metallb.io/loadBalancerIPs-'],
  ],
  [
    'spec.loadBalancerIP requests an address outside all pools',
    [LAN, l2('all'), HERE, service('web', {}, { loadBalancerIP: '203.0.113.1' })],
    [`kubectl patch -n shop service web --type merge -p '{"spec":{"loadBalancerIP":null}}'`],
  ],
  [
    'the pool has no advertisement',
    [LAN, HERE, service('web')],
    [
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: lan, namespace: metallb-system}
spec: {"ipAddressPools":["lan"]}
END`,
    ],
  ],
  [
    'the pool has no advertisement and its name is used by another one',
    [
      LAN,
      pool('wan', ['198.51.100.0/28'], { autoAssign: false }),
      l2('lan', { ipAddressPools: ['wan'] }),
      HERE,
      service('web'),
    ],
    [
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: lan-too, namespace: metallb-system}
spec: {"ipAddressPools":["lan"]}
END`,
    ],
  ],
  [
    'the pool has no advertisement and BGPPeers exist',
    [LAN, HERE, peer('tor'), service('web')],
    [
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {name: lan, namespace: metallb-system}
spec: {"ipAddressPools":["lan"]}
END`,
    ],
  ],
  [
    'all nodes are excluded',
    [LAN, l2('all'), node('node-1', EXCLUDED), node('node-2', EXCLUDED), service('web')],
    ['kubectl label node node-1 --overwrite node.kubernetes.io/exclude-from-external-load-balancers-'],
  ],
  [
    'the advertisement selects no node',
    [LAN, l2('all', { nodeSelectors: [{ matchLabels: { rack: 'b' } }] }), HERE, service('web')],
    [`kubectl patch -n metallb-system l2advertisement all --type merge -p '{"spec":{"nodeSelectors":null}}'`],
    'This changes L2Advertisement all for other Services, too.',
  ],
  [
    'the sharing key contains a line that looks like a command',
    [
      LAN,
      l2('all'),
      HERE,
      service('a', {
        'metallb.io/allow-shared-ip': 'x\nkubectl delete namespace shop',
        'metallb.io/loadBalancerIPs': '192.0.2.1',
      }),
      service('web', { 'metallb.io/loadBalancerIPs': '192.0.2.1' }, { ports: [{ port: 81 }] }),
    ],
    ['kubectl annotate -n shop service web --overwrite metallb.io/loadBalancerIPs-'],
  ],
  ['the Service is announced only by BGP', [LAN, bgp('all'), peer('tor'), HERE, service('web')], []],
]
for (const [name, objects, expected, caution] of ROWS) {
  test(`suggestFix returns ${expected.length === 0 ? 'nothing' : 'the smallest fix'} when ${name}`, async () => {
    const api = new MemoryObjects()
    api.apply(...objects)
    const client = api.open()
    const common = { namespace: 'metallb-system', classes: [], fillDefaults: true, clock: systemClock }
    const controller = new Controller({ source: client, sink: client, log: createLog('none'), ...common })
    await controller.start()
    const { view } = controller
    const endpoints = [{ nodeName: 'node-1', canServe: true, addresses: 1 }]
    const rehearsal = new Rehearsal({ view, key: 'shop/web', endpoints, speakers: null })
    const remedy = await remedyFor(view, 'shop/web', rehearsal)
    await controller.stop()
    assert.equal(remedy?.fix ?? '', expected.join('\n'))
    if (caution !== undefined) assert.deepEqual(remedy?.message.split('\n').slice(0, -1), [caution])
  })
}
