// SPDX-License-Identifier: Apache-2.0
/**
 * Follows the third-party enterprise guide, resetting the cluster for each section. Titles start with the block
 * numbers.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, beforeEach, test } from 'node:test'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { formatCondition } from '../controller/controller-fixture.ts'
import { GuideClusterFixture } from './guide-fixture.ts'
import { readGuideBlock, replaceOrFail, selectYamlDocuments } from './guide-text.ts'

/** Objects that a section of the guide requires but does not create. */
const L2_ADVERTISEMENT_FOR_ALL = `apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: all, namespace: metallb-system }
`
const CORE = `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: core, namespace: metallb-system }
spec: { addresses: [10.0.3.200/29] }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: core, namespace: metallb-system }
spec: { communities: [high-priority] }
`
const PROFILE = selectYamlDocuments(readGuideBlock('4.6-peers.yaml'), 'kind: BFDProfile')
const INTERNAL_LABEL = '  labels: { metallb.io/class: internal }\n'
let cluster: GuideClusterFixture

before(async () => {
  cluster = await GuideClusterFixture.create()
  const common = { 'kubernetes.io/os': 'linux' }
  const [primary, secondary] = [{ 'metallb.io/bgp-node': 'primary' }, { 'metallb.io/bgp-node': 'secondary' }]
  await cluster.addNodes({
    east: { address: '10.0.2.10', labels: { ...common, ...primary, 'topology.kubernetes.io/zone': 'zone-a' } },
    west: { address: '10.0.2.11', labels: { ...common, ...secondary, 'topology.kubernetes.io/zone': 'zone-b' } },
  })
  await cluster.startController()
})
after(async () => await cluster.close())
beforeEach(async () => {
  await cluster.clear()
  const names = ['bgp-auth', 'bgp-auth-primary', 'bgp-auth-secondary']
  await cluster.kubectl('delete', 'secret', '-n', 'metallb-system', '--ignore-not-found', ...names)
})

/** Returns the YAML of a minimal LoadBalancer Service with additional metadata. */
const buildServiceYaml = (name: string, metadata = '') => `apiVersion: v1
kind: Service
metadata: { name: ${name}${metadata} }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
`

async function makeSecret(name: string, password: string): Promise<void> {
  const literal = `--from-literal=password=${password}`
  const { status, stdout } = await cluster.kubectl(
    'create',
    'secret',
    'generic',
    name,
    literal,
    '--namespace=metallb-system',
  )
  assert.deepEqual([status, stdout], [0, `secret/${name} created\n`])
}

async function makePeerSecrets(): Promise<void> {
  for (const which of ['primary', 'secondary']) {
    await makeSecret(`bgp-auth-${which}`, `secure-bgp-password-${which}`)
    const label = ['app.kubernetes.io/managed-by=metallb', '--namespace=metallb-system']
    assert.equal((await cluster.kubectl('label', 'secret', `bgp-auth-${which}`, ...label)).status, 0)
  }
}

test('4.5: in a third-party guide as written, a missing document separator merges two objects, so no L2Advertisement is created', async () => {
  await makeSecret('bgp-auth', 'secret')
  const [pool, advertisement, ...rest] = readGuideBlock('4.5-pools.yaml').split('---\n')
  const asWritten = [pool, `${advertisement}${rest[0]}`, ...rest.slice(1)].join('---\n')
  const { stdout } = await cluster.applyOrFail(`${asWritten}---\n${PROFILE}`)
  assert.deepEqual(stdout.trimEnd().split('\n'), [
    'ipaddresspool.metallb.io/layer2-pool created',
    'ipaddresspool.metallb.io/bgp-pool-production created',
    'bgppeer.metallb.io/router-1 created',
    'bgpadvertisement.metallb.io/production-advertisement created',
    'bfdprofile.metallb.io/default-bfd created',
  ])
})

test("4.5: once a third-party guide's manifest is corrected, layer 2 and BGP pools work, and automatic assignment uses the first pool by name", async () => {
  await makeSecret('bgp-auth', 'secret')
  const { stdout } = await cluster.applyOrFail(`${readGuideBlock('4.5-pools.yaml')}---\n${PROFILE}`)
  assert.match(stdout, /^l2advertisement\.metallb\.io\/layer2-advertisement created$/m)
  await cluster.applyOrFail(
    `${buildServiceYaml('plain')}---\n${buildServiceYaml('chosen', ', annotations: { metallb.io/address-pool: layer2-pool }')}`,
  )
  assert.equal(await cluster.waitForAddress('plain'), '10.0.3.200')
  assert.equal(await cluster.waitForAddress('chosen'), '10.0.3.100')
  await cluster.waitForConfigState('Valid')
})

test("4.6, 4.10: in a third-party guide's setup, the configuration is invalid until the BGP password Secrets exist", async () => {
  await cluster.applyOrFail(`${readGuideBlock('4.6-peers.yaml')}---\n${CORE}`)
  await cluster.waitForConfigState('Invalid', 'bgp-auth-primary')
  await makePeerSecrets()
  await cluster.waitForConfigState('Valid')
  await cluster.applyOrFail(buildServiceYaml('plain'))
  assert.equal(await cluster.waitForAddress('plain'), '10.0.3.200')
})

test("4.6: the webhook denies a third-party guide's BGPPeer for the primary router because its earlier peer has the same address", async () => {
  await cluster.applyOrFail(readGuideBlock('4.5-pools.yaml'))
  const { status, stdout, stderr } = await cluster.apply(readGuideBlock('4.6-peers.yaml'))
  assert.equal(status, 1)
  for (const word of ['core-router-primary', 'router-1', '10.0.1.1', 'peersShareAddress'])
    assert.ok(stderr.includes(word), stderr)
  assert.deepEqual(stdout.trimEnd().split('\n'), [
    'bfdprofile.metallb.io/default-bfd created',
    'community.metallb.io/production-community created',
    'bgppeer.metallb.io/core-router-secondary created',
  ])
})

test("4.7: in a third-party guide's setup, a Service's zone label selects its pool", async () => {
  await cluster.applyOrFail(readGuideBlock('4.7-zones.yaml'))
  const buildZonalServiceYaml = (zone: string) =>
    buildServiceYaml(`in-${zone}`, `, labels: { metallb.io/zone: ${zone} }`)
  await cluster.applyOrFail(
    [buildZonalServiceYaml('zone-a'), buildZonalServiceYaml('zone-b'), buildServiceYaml('nowhere')].join('---\n'),
  )
  assert.equal(await cluster.waitForAddress('in-zone-a'), '10.0.3.100')
  assert.equal(await cluster.waitForAddress('in-zone-b'), '10.0.3.130')
  await cluster.waitForAssignedCondition('nowhere', 'False NoAvailablePool')
  await cluster.waitForEvents('nowhere', ['Warning AllocationFailed 1'])
})

test("4.7, 4.8: the webhook denies a third-party guide's pools that overlap its earlier pools, and admits its other objects", async () => {
  await cluster.applyOrFail(readGuideBlock('4.5-pools.yaml'))
  const zones = await cluster.apply(readGuideBlock('4.7-zones.yaml'))
  assert.deepEqual([zones.status, zones.stdout], [1, 'l2advertisement.metallb.io/zone-aware-advertisement created\n'])
  for (const word of ['zone-a-pool', 'zone-b-pool', 'layer2-pool', 'poolOverlap'])
    assert.ok(zones.stderr.includes(word))
  const classes = await cluster.apply(readGuideBlock('4.8-classes.yaml'))
  assert.equal(classes.status, 1)
  for (const word of ['internal-pool', 'layer2-pool', 'poolOverlap']) assert.ok(classes.stderr.includes(word))
  assert.match(classes.stdout, /^ipaddresspool\.metallb\.io\/external-pool created\nservice\/internal-app created$/m)
})

test("4.8, 4.15: in a third-party guide's setup, load balancer classes under metallb.io/ are handled without a flag", async () => {
  await cluster.applyOrFail(`${readGuideBlock('4.8-classes.yaml')}---\n${L2_ADVERTISEMENT_FOR_ALL}`)
  assert.equal(await cluster.waitForAddress('internal-app'), '10.0.3.100')
  await cluster.applyOrFail(readGuideBlock('4.15-frontends.yaml'))
  assert.equal(await cluster.waitForAddress('web-frontend-lb'), '192.168.1.100')
  assert.equal(await cluster.waitForAddress('api-gateway-lb'), '10.0.3.101', 'internal-app does not share its address')
  for (const name of ['internal-app', 'web-frontend-lb', 'api-gateway-lb'])
    await cluster.waitForEvents(name, ['Normal IPAllocated 1'])
})

const isUnannounced = (service: Manifest | undefined) =>
  formatCondition(service, 'Announced') === 'False noMatchingAdvertisement'

test('4.8: in a third-party guide that omits the advertisement, the Service gets an address and reports that it is not announced', async () => {
  await cluster.applyOrFail(readGuideBlock('4.8-classes.yaml'))
  assert.equal(await cluster.waitForAddress('internal-app'), '10.0.3.100')
  const target = { path: '/api/v1/namespaces/default/services', name: 'internal-app' }
  await waitForObject(cluster.client, target, isUnannounced, 'the Service reports noMatchingAdvertisement')
})

test("4.16: in a third-party guide's setup, allocation fails for database Services without the pool's label, and the message names the label", async () => {
  await cluster.applyOrFail(`${readGuideBlock('4.8-classes.yaml')}---\n${L2_ADVERTISEMENT_FOR_ALL}`)
  await cluster.applyOrFail(readGuideBlock('4.16-databases.yaml'))
  for (const name of ['postgresql-primary-lb', 'postgresql-readonly-lb']) {
    await cluster.waitForAssignedCondition(name, 'False PoolNotForService')
    await cluster.waitForEvents(name, ['Warning AllocationFailed 1'])
  }
  const { items } = await cluster.client.list('/api/v1/namespaces/default/events')
  const messages = items.filter(({ reason }) => reason === 'AllocationFailed').map(({ message }) => String(message))
  for (const message of messages) assert.match(message, /metallb\.io\/class/)
})

test("4.16: in a third-party guide's setup, database Services with the pool's label get their requested addresses", async () => {
  await cluster.applyOrFail(`${readGuideBlock('4.8-classes.yaml')}---\n${L2_ADVERTISEMENT_FOR_ALL}`)
  await cluster.applyOrFail(
    readGuideBlock('4.16-databases.yaml').replaceAll(/^ {2}annotations:/gm, `${INTERNAL_LABEL}$&`),
  )
  assert.equal(await cluster.waitForAddress('postgresql-primary-lb'), '10.0.3.110')
  assert.equal(await cluster.waitForAddress('postgresql-readonly-lb'), '10.0.3.111')
})

test("4.9: in a guide's setup, the NetworkPolicies select the MetalLB Pods, and are accepted as written and with API server traffic allowed", async () => {
  await cluster.applyOrFail(readGuideBlock('4.9-network-policies.yaml'))
  const relaxed = replaceOrFail(
    readGuideBlock('4.9-network-policies.yaml'),
    ', { protocol: TCP, port: 9443 }]',
    ']\n    - { ports: [{ protocol: TCP, port: 9443 }] }',
  )
  const { stdout } = await cluster.applyOrFail(
    replaceOrFail(
      relaxed,
      '{ to: [{ namespaceSelector: {} }], ports: [{ protocol: TCP, port: 6443 }] }',
      '{ ports: [{ protocol: TCP, port: 6443 }] }',
    ),
  )
  assert.match(stdout, /^networkpolicy\.networking\.k8s\.io\/metallb-controller-policy configured$/m)
  const getObject = async (kind: string, name: string): Promise<unknown> =>
    JSON.parse((await cluster.kubectl('get', kind, name, '-n', 'metallb-system', '-o', 'json')).stdout)
  const workloads = { controller: 'deployment', speaker: 'daemonset' }
  for (const [name, kind] of Object.entries(workloads)) {
    const selected = getNestedField(await getObject('networkpolicy', `metallb-${name}-policy`), 'spec', 'podSelector')
    const labels = getNestedField(await getObject(kind, name), 'spec', 'template', 'metadata', 'labels')
    const wanted = Object.entries(Object(getNestedField(selected, 'matchLabels')))
    assert.notEqual(wanted.length, 0)
    for (const [label, value] of wanted)
      assert.equal(getNestedField(labels, label), value, `${label} of the ${name}'s Pods`)
  }
})

for (const { block, file, name } of [
  { block: '4.11', file: '4.11-speaker-hardened.yaml', name: 'metallb-speaker-hardened' },
  { block: '4.20', file: '4.20-speaker-optimized.yaml', name: 'metallb-speaker-optimized' },
] as const) {
  test(`${block}: a third-party guide's partial DaemonSet is rejected as an object but works as a patch`, async () => {
    const { status, stderr } = await cluster.apply(readGuideBlock(file))
    assert.equal(status, 1)
    assert.match(stderr, new RegExp(`"${name}" is invalid`))
    const misnamed = await cluster.patchSpeaker(readGuideBlock(file))
    assert.equal(misnamed.status, 1)
    assert.match(misnamed.stderr, /BadRequest|the name of the object .* does not match/)
    const { status: patched, stderr: patchError } = await cluster.patchSpeaker(
      replaceOrFail(readGuideBlock(file), name, 'speaker'),
    )
    assert.equal(patched, 0, patchError)
  })
}

test("4.11, 4.20: in a third-party guide's setup, the patched speaker DaemonSet has the expected security context, mounts and scheduling", async () => {
  const { stdout } = await cluster.kubectl('get', 'daemonset', 'speaker', '-n', 'metallb-system', '-o', 'json')
  const { spec } = JSON.parse(stdout).spec.template
  const [container] = spec.containers
  assert.equal(spec.securityContext.runAsUser, 65_534)
  assert.equal(container.securityContext.runAsUser, 0, 'a non-root user would not get NET_RAW')
  assert.equal(
    container.securityContext.runAsNonRoot,
    false,
    'otherwise the kubelet would reject a container that runs as root',
  )
  const mounts = new Set(container.volumeMounts.map(({ mountPath }: { mountPath: string }) => mountPath))
  for (const path of ['/tmp', '/var/run/frr', '/etc/ml_secret_key']) assert.ok(mounts.has(path), path)
  assert.deepEqual(spec.nodeSelector, { 'kubernetes.io/os': 'linux', 'metallb.io/speaker': 'enabled' })
  assert.equal(spec.tolerations.length, 3, 'a list without merge keys is replaced')
  assert.equal(spec.priorityClassName, 'system-node-critical')
})

test("4.12: in a third-party guide's setup, the API server rejects ServiceMonitors when the Prometheus operator is not installed", async () => {
  const { status, stderr } = await cluster.apply(readGuideBlock('4.12-service-monitors.yaml'))
  assert.equal(status, 1)
  assert.match(stderr, /no matches for kind "ServiceMonitor" in version "monitoring\.coreos\.com\/v1"/)
})
