// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { systemClock } from '../../lib/clock.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { Controller } from '../controller.ts'
import { DryRun } from './dry-run.ts'
import { suggestFix } from './suggest-fix.ts'

const buildService = (name: string, annotations: Record<string, string> = {}, spec: object = {}) => {
  const sections = { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec } }
  return buildCoreObject('Service', name, sections, { namespace: 'shop', annotations })
}
const buildAnnotatedService = (name: string, value: string) => buildService('web', { [`metallb.io/${name}`]: value })
const EXCLUDED = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
const [LAN, FULL, HERE] = [
  buildPoolObject('lan', ['192.0.2.1-192.0.2.9']),
  buildPoolObject('lan', ['192.0.2.1/32']),
  buildNodeObject('node-1'),
]
const restrictToNamespace = (namespace: string) => ({ serviceAllocation: { namespaces: [namespace] } })

/** Each case has a name, the existing objects, the commands of the smallest fix, and an optional caution. */
const CASES: [string, readonly KubeObject[], readonly string[], caution?: string][] = [
  ['the Service is healthy', [LAN, buildL2Advertisement('all'), HERE, buildService('web')], []],
  [
    'there is no pool and no advertisement',
    [HERE, buildService('web')],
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
    [LAN, buildL2Advertisement('all'), HERE, buildAnnotatedService('loadBalancerIPs', '192.0.2.7/32')],
    ['kubectl annotate -n shop service web --overwrite metallb.io/loadBalancerIPs=192.0.2.7'],
  ],
  [
    'the pool is full',
    [FULL, buildL2Advertisement('all'), HERE, buildService('a'), buildService('web')],
    [
      `kubectl patch -n metallb-system ipaddresspool lan --type merge -p '{"spec":{"addresses":["192.0.2.1/32","192.0.2.2-192.0.2.9"]}}'`,
    ],
  ],
  [
    'the pool is full and another pool has autoAssign off',
    [
      FULL,
      buildPoolObject('spare', ['198.51.100.0/28'], { autoAssign: false }),
      buildL2Advertisement('all'),
      HERE,
      buildService('a'),
      buildService('web'),
    ],
    ['kubectl annotate -n shop service web --overwrite metallb.io/address-pool=spare'],
  ],
  [
    'the pool is restricted to another namespace',
    [
      buildPoolObject('lan', ['192.0.2.1-192.0.2.9'], restrictToNamespace('bank')),
      buildL2Advertisement('all'),
      HERE,
      buildService('web'),
    ],
    [
      `kubectl patch -n metallb-system ipaddresspool lan --type merge -p '{"spec":{"serviceAllocation":{"namespaces":["bank","shop"]}}}'`,
    ],
    'Pool lan is reserved: check with its owners first.',
  ],
  [
    'the pool name is misspelled',
    [LAN, buildL2Advertisement('all'), HERE, buildAnnotatedService('address-pool', 'lam')],
    ['kubectl annotate -n shop service web --overwrite metallb.io/address-pool=lan'],
  ],
  [
    'an annotation key is misspelled',
    [
      LAN,
      buildPoolObject('wan', ['198.51.100.0/28']),
      buildL2Advertisement('all'),
      HERE,
      buildAnnotatedService('adress-pool', 'wan'),
    ],
    ['kubectl annotate -n shop service web --overwrite metallb.io/adress-pool- metallb.io/address-pool=wan'],
  ],
  [
    'the annotation requests an address outside all pools',
    [LAN, buildL2Advertisement('all'), HERE, buildAnnotatedService('loadBalancerIPs', '203.0.113.1')],
    ['kubectl annotate -n shop service web --overwrite metallb.io/loadBalancerIPs-'],
  ],
  [
    'spec.loadBalancerIP requests an address outside all pools',
    [LAN, buildL2Advertisement('all'), HERE, buildService('web', {}, { loadBalancerIP: '203.0.113.1' })],
    [`kubectl patch -n shop service web --type merge -p '{"spec":{"loadBalancerIP":null}}'`],
  ],
  [
    'the pool has no advertisement',
    [LAN, HERE, buildService('web')],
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
      buildPoolObject('wan', ['198.51.100.0/28'], { autoAssign: false }),
      buildL2Advertisement('lan', { ipAddressPools: ['wan'] }),
      HERE,
      buildService('web'),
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
    [LAN, HERE, buildPeerObject('tor'), buildService('web')],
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
    [
      LAN,
      buildL2Advertisement('all'),
      buildNodeObject('node-1', EXCLUDED),
      buildNodeObject('node-2', EXCLUDED),
      buildService('web'),
    ],
    ['kubectl label node node-1 --overwrite node.kubernetes.io/exclude-from-external-load-balancers-'],
  ],
  [
    'the advertisement selects no node',
    [LAN, buildL2Advertisement('all', { nodeSelectors: [{ matchLabels: { rack: 'b' } }] }), HERE, buildService('web')],
    [`kubectl patch -n metallb-system l2advertisement all --type merge -p '{"spec":{"nodeSelectors":null}}'`],
    'This changes L2Advertisement all for other Services, too.',
  ],
  [
    'the sharing key contains a line that looks like a command',
    [
      LAN,
      buildL2Advertisement('all'),
      HERE,
      buildService('a', {
        'metallb.io/allow-shared-ip': 'x\nkubectl delete namespace shop',
        'metallb.io/loadBalancerIPs': '192.0.2.1',
      }),
      buildService('web', { 'metallb.io/loadBalancerIPs': '192.0.2.1' }, { ports: [{ port: 81 }] }),
    ],
    ['kubectl annotate -n shop service web --overwrite metallb.io/loadBalancerIPs-'],
  ],
  [
    'the Service is announced only by BGP',
    [LAN, buildBgpAdvertisement('all'), buildPeerObject('tor'), HERE, buildService('web')],
    [],
  ],
]
for (const [name, objects, expected, caution] of CASES) {
  test(`suggestFix returns ${expected.length === 0 ? 'nothing' : 'the smallest fix'} when ${name}`, async () => {
    const api = new MemoryApiServer()
    api.apply(...objects)
    const client = api.createClient()
    const common = { namespace: 'metallb-system', classes: [], fillDefaults: true, clock: systemClock }
    const controller = new Controller({ source: client, sink: client, log: createLog('none'), ...common })
    await controller.start()
    const { view } = controller
    const endpoints = [{ nodeName: 'node-1', canServe: true, addresses: 1 }]
    const dryRun = new DryRun({ view, key: 'shop/web', endpoints, speakers: null })
    const fix = await suggestFix(view, 'shop/web', dryRun)
    await controller.stop()
    assert.equal(fix?.fix ?? '', expected.join('\n'))
    if (caution !== undefined) assert.deepEqual(fix?.message.split('\n').slice(0, -1), [caution])
  })
}
