// SPDX-License-Identifier: Apache-2.0
/**
 * Follows the third-party high-availability guide in order. Its objects are applied over the installation, and the
 * components run with only the arguments and environment of their Pods. Titles start with the block numbers.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { asRecord } from '../../../../src/lib/unstructured.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { LAUNCHER, type MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildEndpointSlice } from '../../../framework/apiserver/object-builders.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { pollUntil, SLOW_POLLING } from '../../../framework/netns/poll.ts'
import { GuideClusterFixture } from './guide-fixture.ts'
import { GuideSpeakerRunner } from './guide-speakers.ts'
import { readGuideBlock, replaceOrFail } from './guide-text.ts'

const SYSTEM = ['-n', 'metallb-system'] as const
const STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicel2statuses'
/** Expected announcing node per address, by the order of SHA-256("node#address") among the eligible nodes. */
const LEADERS = { '192.168.1.100': 'infra-1', '192.168.1.160': 'worker-2' } as const
const NODES = ['worker-1', 'worker-2', 'worker-3', 'worker-4', 'infra-1', 'infra-2', 'infra-3']
/** The guide refers to this manifest but does not show it. */
const NEW_SERVICE = `apiVersion: v1
kind: Service
metadata: { name: test-new-service }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
`
/** Overlaps a pool of the guide. */
const OVERLAPPING_POOL = `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: zone, namespace: metallb-system }
spec: { addresses: [192.168.1.120/32] }
`
let cluster: GuideClusterFixture
let controller: MetallbProcess
let speakers: GuideSpeakerRunner
const getNodeAddress = (node: string) => `192.168.1.${11 + NODES.indexOf(node)}`

before(async () => {
  cluster = await GuideClusterFixture.create()
  await cluster.addNodes(Object.fromEntries(NODES.map((name) => [name, { address: getNodeAddress(name) }])))
  speakers = new GuideSpeakerRunner(cluster, { getNodeAddress, readSecretKey: readMemberlistKey })
})
after(async () => await cluster.close())

async function getObject(kind: string, name: string): Promise<unknown> {
  return JSON.parse((await cluster.kubectl('get', kind, name, ...SYSTEM, '-o', 'json')).stdout)
}

/** The first container of a workload as it is now. */
async function getFirstContainer(kind: string, name: string): Promise<unknown> {
  return getNestedField(await getObject(kind, name), 'spec', 'template', 'spec', 'containers', 0)
}

function toStrings(value: unknown): string[] {
  assert.ok(Array.isArray(value))
  return value.map(String)
}

const readMemberlistKey = async () =>
  String(getNestedField(await getObject('secret', 'memberlist'), 'data', 'secretkey'))
const createKeyCommand =
  'kubectl create secret generic memberlist --from-literal=secretkey="$(openssl rand -base64 32)" -n metallb-system'

test("1.5: in a third-party guide's setup, creating the memberlist Secret fails and keeps the existing key if the controller ran first", async () => {
  const installed = await cluster.startController({ env: { METALLB_ML_SECRET_NAME: 'memberlist' } })
  const target = { path: '/api/v1/namespaces/metallb-system/secrets', name: 'memberlist' }
  await waitForObject(cluster.client, target, (secret) => secret !== undefined, 'the Secret is created')
  const made = await readMemberlistKey()
  const { status, stderr } = await cluster.run(['bash', '-c', createKeyCommand])
  assert.equal(status, 1)
  assert.match(stderr, /secrets "memberlist" already exists/)
  assert.equal(await readMemberlistKey(), made)
  await installed.stop()
  await cluster.kubectl('delete', 'secret', 'memberlist', ...SYSTEM)
})

test("1.1, 1.2: a third-party guide's Namespace applies over the installed one", async () => {
  const { stdout } = await cluster.applyOrFail(readGuideBlock('1.1-namespace.yaml'))
  assert.equal(stdout, 'namespace/metallb-system configured\n')
})

test("1.3, 1.4: a third-party guide's Deployment and DaemonSet apply over the installed ones and leave no installed variable or volume behind", async () => {
  await cluster.applyOrFail(`${readGuideBlock('1.3-controller.yaml')}---\n${readGuideBlock('1.4-speaker.yaml')}`)
  const deployed = await getFirstContainer('deployment', 'controller')
  assert.equal(getNestedField(deployed, 'env'), undefined)
  assert.deepEqual(getNestedField(deployed, 'args'), ['--log-level=info', '--port=7472', '--webhook-mode=enabled'])
  const container = await getFirstContainer('daemonset', 'speaker')
  const mounts = getNestedField(container, 'volumeMounts')
  assert.deepEqual(mounts, [{ name: 'memberlist', mountPath: '/etc/ml_secret_key', readOnly: true }])
  assert.deepEqual(getNestedField(container, 'securityContext', 'capabilities'), { add: ['NET_RAW'], drop: ['ALL'] })
})

test("1.5: in a third-party guide's setup, the user can create the memberlist Secret if none exists", async () => {
  const { status, stdout } = await cluster.run(['bash', '-c', createKeyCommand])
  assert.deepEqual([status, stdout], [0, 'secret/memberlist created\n'])
  assert.equal(Buffer.from(await readMemberlistKey(), 'base64').length, 44)
})

test("1.3: a controller with only a third-party guide's arguments becomes leader and serves webhooks and metrics", async () => {
  const args = toStrings(getNestedField(await getFirstContainer('deployment', 'controller'), 'args'))
  controller = await cluster.startController({ args })
  const response = await fetch('http://127.0.0.1:7472/metrics')
  assert.equal(response.status, 200)
  assert.match(await response.text(), /^metallb_/m)
  const lease = await getObject('lease', 'metallb-controller')
  assert.notEqual(getNestedField(lease, 'spec', 'holderIdentity') ?? '', '')
})

test("1.6: in a third-party guide's setup, the layer 2 pools and advertisements are accepted", async () => {
  await cluster.applyOrFail(readGuideBlock('1.6-layer2.yaml'))
  await cluster.waitForAvailableAddresses({ 'primary-pool': 51, 'secondary-pool': 41 })
})

const getStatusNode = (status: Manifest) => String(getNestedField(status, 'status', 'node'))

/** Waits until the Service has exactly one ServiceL2Status, for this node. An empty node name means none. */
async function waitForAnnouncer(service: string, node: string): Promise<void> {
  await waitForObjects(cluster.client, `${STATUSES}?labelSelector=metallb.io/service-name%3D${service}`, {
    holds: (statuses) => [...statuses.values()].map(getStatusNode).join() === node,
    what: `${service} is announced by '${node}'`,
  })
}

test("1.4, 1.10: speakers with only a third-party guide's environment form a memberlist and elect a node, which ServiceL2Status shows", async () => {
  const nodes = [LEADERS['192.168.1.100'], LEADERS['192.168.1.160']] as const
  for (const node of nodes) await speakers.addPod(node)
  await Promise.all(nodes.map((node) => speakers.start(node)))
  await speakers.waitForBfdMesh(...nodes)
  await cluster.client.create(buildEndpointSlice('test-lb-service', ['worker-1', 'worker-2']))
  await cluster.applyOrFail(readGuideBlock('1.10-service.yaml'))
  assert.equal(await cluster.waitForAddress('test-lb-service'), '192.168.1.100')
  await waitForAnnouncer('test-lb-service', LEADERS['192.168.1.100'])
  const all = ['Normal IPAllocated 1', 'Warning deprecatedAnnotation 1', 'Normal nodeAssigned 1']
  await cluster.waitForEvents('test-lb-service', all)
  const { stdout } = await cluster.kubectl('get', 'servicel2statuses', ...SYSTEM)
  assert.match(
    stdout,
    /^NAME +ALLOCATED NODE +SERVICE NAME +SERVICE NAMESPACE\nl2-\w+ +infra-1 +test-lb-service +default\n$/,
  )
  const leader = speakers.getSpeaker(LEADERS['192.168.1.100'])
  await leader.waitForLog((line) => /announcing/.test(JSON.stringify(line)))
})

test("1.8: in a third-party guide's setup, node labels that an L2Advertisement selects take effect without a restart", async () => {
  const second = replaceOrFail(readGuideBlock('1.10-service.yaml'), 'primary-pool', 'secondary-pool')
  await cluster.client.create(buildEndpointSlice('second', ['worker-1']))
  await cluster.applyOrFail(replaceOrFail(second, 'test-lb-service', 'second'))
  assert.equal(await cluster.waitForAddress('second'), '192.168.1.160')
  await waitForAnnouncer('second', '')
  const labels = [
    ...[1, 2, 3].map((at) => [`worker-${at}`, 'metallb.universe.tf/speaker=true']),
    ...[1, 2, 3].map((at) => [`infra-${at}`, 'node-role.kubernetes.io/infra=']),
    ['worker-4', 'node.kubernetes.io/exclude-from-metallb=true'],
  ]
  for (const label of labels) assert.equal((await cluster.kubectl('label', 'node', ...label)).status, 0)
  await waitForAnnouncer('second', LEADERS['192.168.1.160'])
  await waitForAnnouncer('test-lb-service', LEADERS['192.168.1.100'])
})

test("1.11: in a third-party guide's setup, a cordoned node keeps announcing", async () => {
  const node = LEADERS['192.168.1.100']
  assert.equal((await cluster.kubectl('cordon', node)).stdout, `node/${node} cordoned\n`)
  await cluster.client.create(buildEndpointSlice('later', ['worker-1']))
  await cluster.applyOrFail(replaceOrFail(readGuideBlock('1.10-service.yaml'), 'test-lb-service', 'later'))
  await cluster.waitForAddress('later') // By now all components have seen the change to the node.
  await waitForAnnouncer('test-lb-service', node)
  await cluster.kubectl('delete', 'service', 'later')
  assert.equal((await cluster.kubectl('uncordon', node)).stdout, `node/${node} uncordoned\n`)
})

test("1.7: in a third-party guide's setup, BGP peers, BFD profile, pool and advertisement work alongside the layer 2 configuration", async () => {
  assert.equal((await cluster.applyOrFail(readGuideBlock('1.7-bgp.yaml'))).stdout.trimEnd().split('\n').length, 5)
  await cluster.waitForConfigState('Valid')
  await cluster.applyOrFail(replaceOrFail(NEW_SERVICE, 'test-new-service', 'plain'))
  assert.equal(await cluster.waitForAddress('plain'), '10.0.100.1', 'the first pool by name is used, and .0 is skipped')
})

test("1.12: in a guide's setup, without a controller, Services keep their addresses, a new Service stays pending, and configuration changes are accepted", async () => {
  assert.equal((await cluster.kubectl('scale', 'deployment', 'controller', ...SYSTEM, '--replicas=0')).status, 0)
  assert.equal(await controller.stop(), 0)
  const { stdout: kept } = await cluster.run(['bash', '-c', 'kubectl get svc -A | grep LoadBalancer'])
  for (const address of ['192.168.1.100', '192.168.1.160', '10.0.100.1']) assert.ok(kept.includes(` ${address} `), kept)
  await waitForAnnouncer('test-lb-service', LEADERS['192.168.1.100'])
  await cluster.applyOrFail(NEW_SERVICE)
  const { stdout } = await cluster.kubectl('get', 'svc', 'test-new-service')
  assert.match(stdout, /^test-new-service +LoadBalancer +[\d.]+ +<pending> /m)
  await cluster.applyOrFail(replaceOrFail(readGuideBlock('1.6-layer2.yaml'), '192.168.1.150', '192.168.1.151'))
  await cluster.applyOrFail(OVERLAPPING_POOL)
})

test("1.12: in a guide's setup, when three controllers start, the pending Service gets an address, others keep theirs, and earlier changes are validated", async () => {
  assert.equal((await cluster.kubectl('scale', 'deployment', 'controller', ...SYSTEM, '--replicas=3')).status, 0)
  // The replicas share one network namespace, so only one of them can listen on the ports.
  const others = ['--port=0', '--health-probe-port=0', '--webhook-mode=disabled']
  const three = [cluster.start('controller'), ...[others, others].map((args) => cluster.start('controller', { args }))]
  await Promise.any(three.map(async (replica) => await replica.waitForLog('leading')))
  assert.equal(await cluster.waitForAddress('test-new-service'), '10.0.100.2')
  assert.equal(await cluster.waitForAddress('test-lb-service'), '192.168.1.100')
  assert.equal(await cluster.waitForAddress('plain'), '10.0.100.1')
  await cluster.waitForConfigState('Invalid', 'IPAddressPool zone spec.addresses[0]')
  const readStatus = async () => (await cluster.run([LAUNCHER, 'status', '-o', 'json'])).stdout
  await pollUntil(
    async () => (await readStatus()).includes('the last valid pools stay in use') || undefined,
    readStatus,
    SLOW_POLLING,
  )
  await cluster.waitForWebhooks()
  await cluster.kubectl('delete', 'ipaddresspool', 'zone', ...SYSTEM)
  await cluster.waitForAvailableAddresses({ 'bgp-pool': 252, 'primary-pool': 51, 'secondary-pool': 40 })
  await cluster.applyOrFail(readGuideBlock('1.6-layer2.yaml'))
})

test("1.9, 1.14: in a third-party guide's setup, a partial DaemonSet is rejected as an object but works as a patch", async () => {
  for (const file of ['1.9-speaker-affinity.yaml', '1.14-speaker-members.yaml']) {
    for (const verb of ['create', 'apply']) {
      const { status, stderr } = await cluster.run(['kubectl', verb, '-f', '-'], readGuideBlock(file))
      assert.equal(status, 1)
      assert.match(stderr, /"speaker" is invalid/)
    }
    const { status, stderr } = await cluster.patchSpeaker(readGuideBlock(file))
    assert.equal(status, 0, stderr)
  }
  const { affinity } = Object(getNestedField(await getObject('daemonset', 'speaker'), 'spec', 'template', 'spec'))
  const wanted = getNestedField(
    affinity,
    'nodeAffinity',
    'requiredDuringSchedulingIgnoredDuringExecution',
    'nodeSelectorTerms',
  )
  assert.deepEqual(wanted, [
    {
      matchExpressions: [
        { key: 'metallb.universe.tf/speaker', operator: 'In', values: ['true'] },
        { key: 'node.kubernetes.io/exclude-from-metallb', operator: 'DoesNotExist' },
      ],
    },
  ])
  const env = getNestedField(await getFirstContainer('daemonset', 'speaker'), 'env')
  assert.ok(Array.isArray(env))
  const values = new Map(env.map((variable) => [getNestedField(variable, 'name'), getNestedField(variable, 'value')]))
  assert.equal(values.get('MEMBERLIST_GOSSIP_INTERVAL'), '200ms')
  assert.equal(values.get('METALLB_ML_LABELS'), 'app=metallb,component=speaker')
})

test("1.14, 1.23: in a guide's setup, restarted speakers use the memberlist environment variables, and print members, states and leaders", async () => {
  const nodes = ['infra-1', 'worker-2'] as const
  const settings = { tcpTimeout: '10s', pushPullInterval: '30s', gossipInterval: '200ms', suspicionMult: 4 }
  for (const node of nodes) {
    assert.equal(await speakers.getSpeaker(node).stop(), 0)
    const speaker = await speakers.start(node)
    const { details } = await speaker.waitForLog('memberlist is configured')
    const logged = asRecord(details)
    const { bind, encryption } = logged
    assert.deepEqual({ bind, encryption }, { bind: `${getNodeAddress(node)}:7946`, encryption: 'AES-GCM' })
    for (const [name, value] of Object.entries(settings)) assert.equal(logged[name], value)
  }
  await speakers.waitForBfdMesh(...nodes)
  for (const [node, other] of [nodes, nodes.toReversed()]) {
    assert.ok(node !== undefined && other !== undefined)
    const lines = await speakers.readMemberlistDebug(node)
    for (const [name, value] of Object.entries(settings))
      assert.ok(lines.includes(`${name} ${value}`), lines.join('\n'))
    assert.ok(lines.includes(`bind ${getNodeAddress(node)}:7946`))
    const selfLine = lines.find((line) => line.startsWith(`${node} `))
    assert.match(selfLine ?? '', new RegExp(`^${node} ${getNodeAddress(node)}:7946 alive \\d+ metallb-ts `))
    const peerLine = lines.find((line) => line.startsWith(`${other} `))
    assert.match(peerLine ?? '', new RegExp(`^${other} ${getNodeAddress(other)}:7946 alive \\d+ up metallb-ts `))
    for (const [address, leader] of Object.entries(LEADERS)) {
      const service = address === '192.168.1.100' ? 'test-lb-service' : 'second'
      assert.ok(lines.includes(`${address} default/${service} ${leader}`), lines.join('\n'))
    }
  }
})

test("1.13: a third-party guide's NetworkPolicy is accepted", async () => {
  await cluster.applyOrFail(readGuideBlock('1.13-partition.yaml'))
  await cluster.kubectl('delete', 'networkpolicy', 'simulate-partition', ...SYSTEM)
})

test("1.15, 1.16: the controller and speaker Services have the label and port name that a third-party guide's ServiceMonitor selects", async () => {
  const { status, stderr } = await cluster.apply(readGuideBlock('1.16-service-monitor.yaml'))
  assert.equal(status, 1)
  assert.match(stderr, /no matches for kind "ServiceMonitor"/)
  const { items } = JSON.parse(
    (await cluster.kubectl('get', 'svc', ...SYSTEM, '-l', 'app=metallb', '-o', 'json')).stdout,
  )
  const ports = items.flatMap((service: Manifest) =>
    [getNestedField(service, 'spec', 'ports')]
      .flat()
      .map(
        (port) =>
          `${service.metadata.name} ${String(getNestedField(port, 'name'))} ${String(getNestedField(port, 'port'))}`,
      ),
  )
  const monitored = ports.filter((port: string) => port.includes(' monitoring '))
  assert.deepEqual(monitored, ['controller monitoring 7472', 'speaker monitoring 7472'])
})

test("1.19: in a third-party guide's setup, the infrastructure node gets a label and a taint that neither controller nor speaker tolerates", async () => {
  await cluster.applyOrFail(readGuideBlock('1.19-infra-node.yaml'))
  const { metadata, spec } = await cluster.client.get('/api/v1/nodes/infra-1')
  assert.equal(metadata.labels?.['node-role.kubernetes.io/infra'], '')
  assert.deepEqual(getNestedField(spec, 'taints', 0), { key: 'node-role.kubernetes.io/infra', effect: 'NoSchedule' })
  for (const [kind, name] of [
    ['deployment', 'controller'],
    ['daemonset', 'speaker'],
  ] as const) {
    const tolerations = getNestedField(await getObject(kind, name), 'spec', 'template', 'spec', 'tolerations')
    assert.ok(Array.isArray(tolerations) && tolerations.length > 0)
    assert.ok(tolerations.every((each) => getNestedField(each, 'key') !== 'node-role.kubernetes.io/infra'))
  }
})

test("1.20: a third-party guide's PodDisruptionBudgets select the controller and speaker Pods", async () => {
  await cluster.applyOrFail(readGuideBlock('1.20-disruption-budgets.yaml'))
  for (const [kind, name] of [
    ['deployment', 'controller'],
    ['daemonset', 'speaker'],
  ] as const) {
    const labels = getNestedField(await getObject(kind, name), 'spec', 'template', 'metadata', 'labels')
    const wanted = getNestedField(await getObject('pdb', `${name}-pdb`), 'spec', 'selector', 'matchLabels')
    assert.deepEqual(wanted, { app: 'metallb', component: name })
    for (const [key, value] of Object.entries(Object(wanted))) assert.equal(getNestedField(labels, key), value)
  }
})

const buildWorkload = (kind: string, name: string): Manifest => ({
  apiVersion: 'apps/v1',
  kind,
  metadata: { name, namespace: 'metallb-system' },
})

test("1.22: a third-party guide's health check script runs as written, and reports a pending Service once corrected", async () => {
  await cluster.client.patchStatus(buildWorkload('Deployment', 'controller'), { replicas: 3, readyReplicas: 2 })
  const pods = { currentNumberScheduled: 3, desiredNumberScheduled: 3, numberMisscheduled: 0, numberReady: 3 }
  await cluster.client.patchStatus(buildWorkload('DaemonSet', 'speaker'), pods)
  await cluster.applyOrFail(
    replaceOrFail(NEW_SERVICE, 'name: test-new-service', 'name: waits').replace(
      'spec: {',
      'spec: { loadBalancerIP: 192.0.2.1,',
    ),
  )
  await cluster.waitForAssignedCondition('waits', 'False AddressInNoPool')
  const script = readGuideBlock('1.22-healthcheck.sh')
  const asWritten = await cluster.run(['bash', '-c', script])
  assert.equal(asWritten.status, 0)
  assert.match(asWritten.stdout, /^WARNING: Controller has 2\/3 replicas ready\nHealth check completed at /)
  const pending =
    "$(kubectl get svc -A --field-selector spec.type=LoadBalancer -o custom-columns=IP:.status.loadBalancer.ingress --no-headers | grep -c '<none>')"
  const { stdout } = await cluster.run(['bash', '-c', replaceOrFail(script, /(?<=PENDING_IPS=).*/, pending)])
  assert.match(stdout, /^WARNING: 1 LoadBalancer services are pending external IPs$/m)
})

test("1.23: in a third-party guide's setup, the troubleshooting commands find the expected log words and objects", async () => {
  const logged = speakers.getSpeaker('infra-1').lines.map((line) => JSON.stringify(line))
  for (const word of ['leader', 'announce', 'arp'])
    assert.ok(
      logged.some((line) => line.includes(word)),
      word,
    )
  const kinds = ['ipaddresspools', 'bgppeers', 'bgpadvertisements', 'l2advertisements']
  const counts: Record<string, number> = {}
  for (const kind of kinds) {
    const { status, stdout } = await cluster.kubectl('get', `${kind}.metallb.io`, ...SYSTEM, '-o', 'yaml')
    assert.equal(status, 0)
    counts[kind] = [...stdout.matchAll(/^- apiVersion: metallb\.io\//gm)].length
  }
  assert.deepEqual(counts, { ipaddresspools: 3, bgppeers: 2, bgpadvertisements: 1, l2advertisements: 2 })
  const { stdout } = await cluster.run(['bash', '-c', 'kubectl get svc -A -o wide | grep LoadBalancer'])
  assert.match(stdout, /^default +test-lb-service .* 192\.168\.1\.100 .* app=test-app$/m)
})

test("1.3, 1.4: the install manifests apply over a third-party guide's workloads, as over MetalLB, without deleting anything first", async () => {
  const { status, stdout, stderr } = await cluster.install()
  assert.equal(status, 0, stderr)
  assert.match(
    stdout,
    /^daemonset\.apps\/speaker configured\ndeployment\.apps\/controller configured$|^deployment\.apps\/controller configured\ndaemonset\.apps\/speaker configured$/m,
  )
  const names = getNestedField(await getFirstContainer('deployment', 'controller'), 'env')
  assert.ok(Array.isArray(names))
  assert.ok(names.some((variable) => getNestedField(variable, 'name') === 'METALLB_ML_SECRET_NAME'))
  assert.equal(await cluster.waitForAddress('test-lb-service'), '192.168.1.100')
})
