// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { Finding } from '../../findings/finding.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { ServiceDryRunner } from './service-dry-run.ts'
import { findFix, formatFix } from './suggest-fix.ts'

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
const selectHost = (name: string) => ({ nodeSelectors: [{ matchLabels: { 'kubernetes.io/hostname': name } }] })
const formatAdvertisementPatch = (spec: object) =>
  `kubectl patch -n metallb-system l2advertisement a --type merge -p '${JSON.stringify({ spec })}'`

/** Each case has a name, the existing objects, the commands of the smallest fix, and an optional caution. */
const CASES: Readonly<{
  name: string
  objects: readonly KubeObject[]
  expected: readonly string[]
  caution?: string
  findings?: readonly Finding[]
}>[] = [
  {
    name: 'the Service is healthy',
    objects: [LAN, buildL2Advertisement('all'), HERE, buildService('web')],
    expected: [],
  },
  {
    name: 'there is no pool and no advertisement',
    objects: [HERE, buildService('web')],
    expected: [
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {"name":"first","namespace":"metallb-system"}
spec: {"addresses":["192.168.1.240-192.168.1.250"]}
END`,
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {"name":"first","namespace":"metallb-system"}
spec: {"ipAddressPools":["first"]}
END`,
    ],
  },
  {
    name: 'the requested address has a prefix length',
    objects: [LAN, buildL2Advertisement('all'), HERE, buildAnnotatedService('loadBalancerIPs', '192.0.2.7/32')],
    expected: ['kubectl annotate -n shop service web --overwrite metallb.io/loadBalancerIPs=192.0.2.7'],
  },
  {
    name: 'the pool is full',
    objects: [FULL, buildL2Advertisement('all'), HERE, buildService('a'), buildService('web')],
    expected: [
      `kubectl patch -n metallb-system ipaddresspool lan --type merge -p '{"spec":{"addresses":["192.0.2.1/32","192.0.2.2-192.0.2.9"]}}'`,
    ],
  },
  {
    name: 'the pool is full and comes after many pools of other namespaces',
    objects: [
      ...Array.from({ length: 20 }, (_, index) =>
        buildPoolObject(`bank-${index}`, [`10.0.${index}.0/28`], restrictToNamespace('bank')),
      ),
      FULL,
      buildL2Advertisement('all'),
      HERE,
      buildService('a'),
      buildService('web'),
    ],
    expected: [
      `kubectl patch -n metallb-system ipaddresspool lan --type merge -p '{"spec":{"addresses":["192.0.2.1/32","192.0.2.2-192.0.2.9"]}}'`,
    ],
  },
  {
    name: 'the pool is full and another pool has autoAssign off',
    objects: [
      FULL,
      buildPoolObject('spare', ['198.51.100.0/28'], { autoAssign: false }),
      buildL2Advertisement('all'),
      HERE,
      buildService('a'),
      buildService('web'),
    ],
    expected: ['kubectl annotate -n shop service web --overwrite metallb.io/address-pool=spare'],
  },
  {
    name: 'the pool is restricted to another namespace',
    objects: [
      buildPoolObject('lan', ['192.0.2.1-192.0.2.9'], restrictToNamespace('bank')),
      buildL2Advertisement('all'),
      HERE,
      buildService('web'),
    ],
    expected: [],
  },
  {
    name: 'the pool name is misspelled',
    objects: [LAN, buildL2Advertisement('all'), HERE, buildAnnotatedService('address-pool', 'lam')],
    expected: ['kubectl annotate -n shop service web --overwrite metallb.io/address-pool=lan'],
  },
  {
    name: 'an annotation key is misspelled',
    objects: [
      LAN,
      buildPoolObject('wan', ['198.51.100.0/28']),
      buildL2Advertisement('all'),
      HERE,
      buildAnnotatedService('adress-pool', 'wan'),
    ],
    expected: ['kubectl annotate -n shop service web --overwrite metallb.io/adress-pool- metallb.io/address-pool=wan'],
  },
  {
    name: 'the annotation requests an address outside all pools',
    objects: [LAN, buildL2Advertisement('all'), HERE, buildAnnotatedService('loadBalancerIPs', '203.0.113.1')],
    expected: ['kubectl annotate -n shop service web --overwrite metallb.io/loadBalancerIPs-'],
  },
  {
    name: 'spec.loadBalancerIP requests an address outside all pools',
    objects: [LAN, buildL2Advertisement('all'), HERE, buildService('web', {}, { loadBalancerIP: '203.0.113.1' })],
    expected: [`kubectl patch -n shop service web --type merge -p '{"spec":{"loadBalancerIP":null}}'`],
  },
  {
    name: 'the pool has no advertisement',
    objects: [LAN, HERE, buildService('web')],
    expected: [
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {"name":"lan","namespace":"metallb-system"}
spec: {"ipAddressPools":["lan"]}
END`,
    ],
  },
  {
    name: 'the pool has no advertisement and its name is used by another one',
    objects: [
      LAN,
      buildPoolObject('wan', ['198.51.100.0/28'], { autoAssign: false }),
      buildL2Advertisement('lan', { ipAddressPools: ['wan'] }),
      HERE,
      buildService('web'),
    ],
    expected: [
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {"name":"lan-2","namespace":"metallb-system"}
spec: {"ipAddressPools":["lan"]}
END`,
    ],
  },
  {
    name: 'the pool has no advertisement and BGPPeers exist',
    objects: [LAN, HERE, buildPeerObject('tor'), buildService('web')],
    expected: [
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {"name":"lan","namespace":"metallb-system"}
spec: {"ipAddressPools":["lan"]}
END`,
    ],
  },
  {
    name: 'all nodes are excluded',
    objects: [
      LAN,
      buildL2Advertisement('all'),
      buildNodeObject('node-1', EXCLUDED),
      buildNodeObject('node-2', EXCLUDED),
      buildService('web'),
    ],
    expected: ['kubectl label node node-1 --overwrite node.kubernetes.io/exclude-from-external-load-balancers-'],
  },
  {
    name: 'the advertisement selects no node',
    objects: [
      LAN,
      buildL2Advertisement('all', { nodeSelectors: [{ matchLabels: { rack: 'b' } }] }),
      HERE,
      buildService('web'),
    ],
    expected: [],
  },
  {
    name: 'a node selector is misspelled',
    objects: [
      LAN,
      buildL2Advertisement('a', selectHost('node1')),
      HERE,
      buildNodeObject('node-2'),
      buildService('web'),
    ],
    expected: [formatAdvertisementPatch(selectHost('node-1'))],
  },
  {
    name: 'a node selector names a node that does not exist yet',
    objects: [LAN, buildL2Advertisement('a', selectHost('node-4')), HERE, buildService('web')],
    expected: [],
  },
  {
    name: 'the advertisement misspells the pool',
    objects: [LAN, buildL2Advertisement('a', { ipAddressPools: ['lna'] }), HERE, buildService('web')],
    expected: [formatAdvertisementPatch({ ipAddressPools: ['lan'] })],
  },
  {
    name: 'a restricted advertisement names an unknown pool',
    objects: [
      LAN,
      buildL2Advertisement('a', { ipAddressPools: ['old'], interfaces: ['eth1'] }),
      HERE,
      buildService('web'),
    ],
    expected: [
      `kubectl apply -f - <<'END'
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {"name":"lan","namespace":"metallb-system"}
spec: {"ipAddressPools":["lan"],"interfaces":["eth1"]}
END`,
    ],
    caution: 'The new L2Advertisement copies its interfaces from L2Advertisement a.',
  },
  {
    name: 'the only node with a Pod has the exclude label with the value false',
    objects: [
      LAN,
      buildL2Advertisement('all'),
      buildNodeObject('node-1', { 'node.kubernetes.io/exclude-from-external-load-balancers': 'false' }),
      buildNodeObject('node-2'),
      buildService('web', {}, { externalTrafficPolicy: 'Local' }),
    ],
    expected: ['kubectl label node node-1 --overwrite node.kubernetes.io/exclude-from-external-load-balancers-'],
    caution: 'The label excludes the node even with the value false.',
  },
  {
    name: 'the only Pod of a Local Service is on a node that the advertisement does not select',
    objects: [
      LAN,
      buildL2Advertisement('edge', selectHost('node-2')),
      HERE,
      buildNodeObject('node-2'),
      buildService('web', {}, { externalTrafficPolicy: 'Local' }),
    ],
    expected: [],
  },
  {
    name: 'the default pool is full, whose addresses the controller would restore',
    objects: [
      buildPoolObject('default', ['192.0.2.1/32'], {}, { 'app.kubernetes.io/managed-by': 'metallb-controller' }),
      buildL2Advertisement('all'),
      HERE,
      buildService('a'),
      buildService('web'),
    ],
    expected: [],
  },
  {
    name: 'a pool of public addresses is full',
    objects: [
      buildPoolObject('wan', ['11.0.0.1/32']),
      buildL2Advertisement('all'),
      HERE,
      buildService('a'),
      buildService('web'),
    ],
    expected: [],
  },
  {
    name: 'the only pool with a free address has a warning',
    objects: [
      buildPoolObject('lan', ['192.0.2.1/32'], { autoAssign: false }),
      buildL2Advertisement('all'),
      HERE,
      buildService('web'),
    ],
    findings: [{ code: 'poolOutsideNetworks', severity: 'warning', message: '', fix: '', pools: ['lan'] }],
    expected: ['kubectl annotate -n shop service web --overwrite metallb.io/address-pool=lan'],
    caution:
      'Pool lan has autoAssign: false, so it may be meant for other Services.\nPool lan has a problem of its own (poolOutsideNetworks). Check it first with "kubectl metallb explain pool lan".',
  },
  {
    name: 'the sharing key contains a line that looks like a command',
    objects: [
      LAN,
      buildL2Advertisement('all'),
      HERE,
      buildService('a', {
        'metallb.io/allow-shared-ip': 'x\nkubectl delete namespace shop',
        'metallb.io/loadBalancerIPs': '192.0.2.1',
      }),
      buildService('web', { 'metallb.io/loadBalancerIPs': '192.0.2.1' }, { ports: [{ port: 81 }] }),
    ],
    expected: ['kubectl annotate -n shop service web --overwrite metallb.io/loadBalancerIPs-'],
  },
  {
    name: 'the Service is announced only by BGP',
    objects: [LAN, buildBgpAdvertisement('all'), buildPeerObject('tor'), HERE, buildService('web')],
    expected: [],
  },
]
for (const { name, objects, expected, caution, findings = [] } of CASES) {
  test(`the fix that explain suggests for a Service is ${expected.length === 0 ? 'nothing' : 'the smallest fix'} when ${name}`, async () => {
    const controller = await startController(objects)
    const { view } = controller
    const endpoints = [{ nodeName: 'node-1', canServe: true, addresses: 1 }]
    const dryRun = new ServiceDryRunner({ view, key: 'shop/web', endpoints, speakers: { standings: new Map() } })
    const found = await findFix(view, 'shop/web', dryRun)
    const fix = found && formatFix(found, findings)
    await controller.stop()
    assert.equal(fix?.fix ?? '', expected.join('\n'))
    if (caution !== undefined) assert.deepEqual(fix?.message.split('\n').slice(0, -1), caution.split('\n'))
  })
}

const DRY_RUN_CASES = [
  { name: 'are for other namespaces', spec: restrictToNamespace('bank'), service: {} },
  { name: 'lack the requested address', spec: {}, service: { loadBalancerIP: '203.0.113.1' } },
  { name: 'lack the IP family', spec: {}, service: { ipFamilies: ['IPv6'] } },
  { name: 'cannot help a Service that has an address', spec: {}, service: {} },
]
for (const { name, spec, service } of DRY_RUN_CASES) {
  test(`findFix spends no dry run on extending pools that ${name}`, async () => {
    const pools = Array.from({ length: 20 }, (_, index) => buildPoolObject(`p${index}`, [`10.0.${index}.0/28`], spec))
    const controller = await startController([
      ...pools,
      buildL2Advertisement('all'),
      HERE,
      buildService('web', {}, service),
    ])
    const runner = new ServiceDryRunner({
      view: controller.view,
      key: 'shop/web',
      endpoints: [],
      speakers: { standings: new Map() },
    })
    const editedKinds = new Set<string>()
    const evaluate: typeof runner.evaluate = (edits) => {
      for (const { object } of edits) editedKinds.add(object.kind)
      return runner.evaluate(edits)
    }

    await findFix(controller.view, 'shop/web', { evaluate, endpoints: [] })
    await controller.stop()

    assert.deepEqual([...editedKinds], ['Service'])
  })
}

type DnsOptions = Readonly<{ namespace?: string; key?: string; spec?: object }>

/** Builds the Service dns-tcp or dns-udp, which requests 192.0.2.5. */
function buildDnsService(protocol: 'TCP' | 'UDP', { namespace = 'shop', key, spec }: DnsOptions = {}): KubeObject {
  const name = `dns-${protocol.toLowerCase()}`
  const annotations = { 'metallb.io/loadBalancerIPs': '192.0.2.5', ...(key && { 'metallb.io/allow-shared-ip': key }) }
  const sections = { spec: { type: 'LoadBalancer', ports: [{ port: 53, protocol }], ...spec } }
  const object = buildCoreObject('Service', name, sections, { namespace, annotations })
  return { ...object, metadata: { ...object.metadata, uid: `uid-of-${name}` } }
}

const selectLocalPods = (app: string) => ({ spec: { externalTrafficPolicy: 'Local', selector: { app } } })
const share = (name: string, key: string) =>
  `kubectl annotate -n shop service ${name} --overwrite metallb.io/allow-shared-ip=${key}`
const SHARE_BOTH = [share('dns-tcp', 'uid-of-dns-udp'), share('dns-udp', 'uid-of-dns-udp')]
const DROP_REQUEST = ['kubectl annotate -n shop service dns-udp --overwrite metallb.io/loadBalancerIPs-']

/** dns-tcp has the address, and dns-udp waits for it. */
const SHARING_CASES: readonly Readonly<{ name: string; tcp?: DnsOptions; udp?: DnsOptions; expected: string[] }>[] = [
  { name: 'neither has a key', expected: SHARE_BOTH },
  { name: 'only the holder has a key', tcp: { key: 'dns' }, expected: [share('dns-udp', 'dns')] },
  { name: 'only the waiting Service has a key', udp: { key: 'dns' }, expected: [share('dns-tcp', 'dns')] },
  {
    name: 'both select the same local Pods',
    tcp: selectLocalPods('a'),
    udp: selectLocalPods('a'),
    expected: SHARE_BOTH,
  },
  {
    name: 'they select different local Pods',
    tcp: selectLocalPods('a'),
    udp: selectLocalPods('b'),
    expected: DROP_REQUEST,
  },
  { name: 'their traffic policies differ', tcp: selectLocalPods('a'), expected: DROP_REQUEST },
  { name: 'they have the same port', udp: { spec: { ports: [{ port: 53 }] } }, expected: DROP_REQUEST },
  { name: 'the holder is in another namespace', tcp: { namespace: 'bank' }, expected: DROP_REQUEST },
  {
    name: 'the holder is in another namespace, and the waiting Service has a key',
    tcp: { namespace: 'bank' },
    udp: { key: 'dns' },
    expected: DROP_REQUEST,
  },
]
for (const { name, tcp, udp, expected } of SHARING_CASES) {
  test(`findFix ${expected === DROP_REQUEST ? 'does not let' : 'lets'} two Services share an address if ${name}`, async () => {
    const services = [buildDnsService('TCP', tcp), buildDnsService('UDP', udp)]
    const controller = await startController([LAN, buildL2Advertisement('all'), HERE, ...services])
    const { view } = controller
    const endpoints = [{ nodeName: 'node-1', canServe: true, addresses: 1 }]
    const dryRun = new ServiceDryRunner({ view, key: 'shop/dns-udp', endpoints, speakers: { standings: new Map() } })

    const found = await findFix(view, 'shop/dns-udp', dryRun)
    const unedited = await dryRun.evaluate([])
    await controller.stop()

    assert.equal(found && formatFix(found, [])?.fix, expected.join('\n'))
    assert.equal(unedited?.error?.code, 'addressInUse')
  })
}
