// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the most common mistakes from the view of a user who knows only kubectl: each test makes the mistake, reads the
 * message that kubectl shows, and follows its advice. The tests run in order on one cluster. A wrong password and a
 * wrong ASN are covered in bgp-session-status.long.test.ts.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { formatCondition, SERVICES_PATH } from '../../../framework/apiserver/controller-fixture.ts'
import { createPod } from '../../../framework/apiserver/emulated-pod.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { StubBgpRouter } from '../speaker/stub-bgp-router.ts'
import { type CommandResult, GuideClusterFixture } from './guide-fixture.ts'

const NODE = 'node-1'
const NODE_ADDRESS = '192.168.1.10'
const NAMESPACE = 'metallb-system'
const METALLB_API_PATH = `/apis/metallb.io/v1beta1/namespaces/${NAMESPACE}`
const EXCLUDED = 'node.kubernetes.io/exclude-from-external-load-balancers'
const ROUTER = { address: '10.0.0.2', port: 1790, asn: 64501 }
const router = new StubBgpRouter(ROUTER.asn)
let cluster: GuideClusterFixture

before(async () => {
  cluster = await GuideClusterFixture.create()
  await cluster.addNodes({ [NODE]: { address: NODE_ADDRESS } })
  for (const address of [NODE_ADDRESS, ROUTER.address]) runIp('address', 'add', `${address}/32`, 'dev', 'lo')
  await router.listen(ROUTER.address, ROUTER.port, 'right')
  await forbidSpeakers()
  await cluster.startController()
})
after(async () => {
  router.stop()
  await cluster.close()
})

/** Creates the event that Kubernetes records on the speaker DaemonSet when Pod Security forbids its Pods. */
async function forbidSpeakers(): Promise<void> {
  const { metadata } = await cluster.client.get(`/apis/apps/v1/namespaces/${NAMESPACE}/daemonsets/speaker`)
  await cluster.client.create({
    apiVersion: 'v1',
    kind: 'Event',
    metadata: { name: 'speaker.1', namespace: NAMESPACE },
    involvedObject: {
      apiVersion: 'apps/v1',
      kind: 'DaemonSet',
      name: 'speaker',
      namespace: NAMESPACE,
      uid: metadata.uid,
    },
    type: 'Warning',
    reason: 'FailedCreate',
    message: 'Error creating: pods "speaker-x" is forbidden: violates PodSecurity "baseline:latest"',
  })
}

/** Runs `kubectl apply` with these objects, and returns its exit status and output. */
async function kubectlApply(...items: readonly Manifest[]): Promise<CommandResult> {
  return await cluster.apply(JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
}

/** Runs `kubectl apply` with these objects, asserts that it succeeds, and returns the warnings on stderr. */
async function applyOrFail(...items: readonly Manifest[]): Promise<string> {
  const { status, stderr } = await kubectlApply(...items)
  assert.equal(status, 0, stderr)
  return stderr
}

/** Waits until `kubectl describe` of the object shows a matching event, and returns its line. */
async function waitForDescribedEvent(kind: 'service' | 'bgppeer', name: string, pattern: RegExp): Promise<string> {
  const namespace = kind === 'service' ? 'default' : NAMESPACE
  const path = `/api/v1/namespaces/${namespace}/events?fieldSelector=involvedObject.name%3D${name}`
  const holds = (all: ReadonlyMap<string, Manifest>) =>
    [...all.values()].some((event) => pattern.test(String(getNestedField(event, 'message'))))
  await waitForObjects(cluster.client, path, {
    holds,
    what: `an event of ${name} matches ${pattern}`,
    deadlineMs: 60_000,
  })
  const { stdout } = await cluster.kubectl('-n', namespace, 'describe', kind, name)
  return stdout.split('\n').find((line) => pattern.test(line)) ?? assert.fail(stdout)
}

/** Runs a shell command from an event message with the user's kubectl, and asserts that it succeeds. */
async function runShell(command: string): Promise<void> {
  const { status, stderr } = await cluster.run(['sh', '-c', command])
  assert.equal(status, 0, stderr)
}

/** Returns the `kubectl label` command in a line of `kubectl describe`. */
function extractLabelCommand(line: string): string {
  return /kubectl label [^(]*/.exec(line)?.[0] ?? assert.fail(line)
}

/** Waits until the Service's Announced condition is True. */
async function waitForAnnounced(name: string): Promise<void> {
  await waitForObject(cluster.client, { path: SERVICES_PATH, name }, isAnnounced, `${name} is announced`)
}

function isAnnounced(object: Manifest | undefined): boolean {
  return formatCondition(object, 'Announced') === 'True Announced'
}

/** Builds a Service that requests the pool `vip` through the given annotation key. */
function buildServiceWithPoolAnnotation(annotation: string): Manifest {
  return buildService('db', {}, { annotations: { [annotation]: 'vip' } })
}

/** Builds an L2Advertisement for the pool `more` on these interfaces. */
function buildL2Advertisement(interfaces: readonly string[]): Manifest {
  return buildMetallbObject('L2Advertisement', 'more', { ipAddressPools: ['more'], interfaces })
}

/** Starts the speaker and creates the Pod that Kubernetes would create once Pod Security allows it. */
async function startSpeaker(): Promise<void> {
  const memberlistEnv = { METALLB_ML_BIND_ADDR: NODE_ADDRESS, METALLB_ML_LABELS: 'app=metallb,component=speaker' }
  await cluster.start('speaker', { env: { METALLB_NODE_NAME: NODE, ...memberlistEnv } }).waitForLog('ready')
  const target = { path: `${METALLB_API_PATH}/configurationstates`, name: `speaker-${NODE}` }
  await waitForObject(
    cluster.client,
    target,
    (state) => state !== undefined,
    'the speaker writes its ConfigurationState',
  )
  await createPod(cluster.server, { component: 'speaker', name: 'speaker-a', node: NODE, address: NODE_ADDRESS })
}

test('kubectl describe explains that no pool exists, and creating one fixes it', async () => {
  await applyOrFail(buildService('web'), buildEndpointSlice('web', [NODE]))
  await waitForDescribedEvent('service', 'web', mention('no IPAddressPool', 'create'))
  await applyOrFail(buildPool('tiny', '192.0.2.1/32'))
  assert.equal(await cluster.waitForAddress('web'), '192.0.2.1')
})

test('kubectl explains an exhausted pool and a pool in the wrong namespace', async () => {
  await applyOrFail(buildService('shop'))
  await waitForDescribedEvent('service', 'shop', mention('pool tiny', 'full', '1 of 1'))
  const more = buildPool('more', '192.0.2.16/28')
  const misplaced = await kubectlApply({ ...more, metadata: { ...more.metadata, namespace: 'default' } })
  assert.match(misplaced.stderr, mention('IPAddressPool more', 'namespace default', NAMESPACE, 'create it there'))
  await applyOrFail(more)
  assert.equal(await cluster.waitForAddress('shop'), '192.0.2.16')
})

test('kubectl suggests the correct key for a misspelt annotation', async () => {
  await applyOrFail(buildPool('vip', '192.0.2.32/28'))
  const pattern = mention('metallb.io/adress-pool', 'unknown', 'did you mean')
  assert.match(
    await applyOrFail(buildServiceWithPoolAnnotation('metallb.io/adress-pool')),
    mention('did you mean', 'metallb.io/address-pool'),
  )
  const message = await waitForDescribedEvent('service', 'db', pattern)

  const [, suggestion = ''] = /did you mean ([\w./-]*\w)/i.exec(message) ?? []
  await applyOrFail(buildServiceWithPoolAnnotation(suggestion))
  await cluster.waitForSpecificAddress('db', '192.0.2.32')
})

test('kubectl warns when a pool in use is deleted, and the Service reports the unknown pool', async () => {
  const { stderr } = await cluster.kubectl('-n', NAMESPACE, 'delete', 'ipaddresspool', 'vip')
  assert.match(stderr, mention('1 Service loses', 'IPAddressPool vip', 'default/db'))
  await waitForDescribedEvent('service', 'db', mention('unknown pool vip'))
  await applyOrFail(buildPool('vip', '192.0.2.32/28'))
  await cluster.waitForSpecificAddress('db', '192.0.2.32')
})

test('kubectl describe shows a command that fixes Pod Security forbidding the only speaker', async () => {
  const message = await waitForDescribedEvent(
    'service',
    'web',
    mention('Pod Security', 'the speakers', 'kubectl label'),
  )
  await runShell(extractLabelCommand(message))
  const { metadata } = await cluster.client.get(`/api/v1/namespaces/${NAMESPACE}`)
  assert.equal(metadata.labels?.['pod-security.kubernetes.io/enforce'], 'privileged')
  await startSpeaker()
})

test('kubectl describe explains a missing advertisement, and creating one fixes it', async () => {
  await waitForDescribedEvent('service', 'web', mention('no L2Advertisement', 'pool tiny', 'create an L2Advertisement'))
  await applyOrFail(buildMetallbObject('L2Advertisement', 'tiny', { ipAddressPools: ['tiny'] }))
  await waitForAnnounced('web')
})

test('kubectl describe shows a command that fixes the exclusion of all nodes', async () => {
  await cluster.kubectl('label', 'node', NODE, `${EXCLUDED}=`)
  const message = await waitForDescribedEvent('service', 'web', mention(NODE, EXCLUDED, 'kubectl label'))
  await runShell(extractLabelCommand(message))
  await waitForAnnounced('web')
})

test('kubectl describe explains a Service without endpoints and an interface that no node has', async () => {
  await applyOrFail(
    buildL2Advertisement(['eth9']),
    buildMetallbObject('L2Advertisement', 'vip', { ipAddressPools: ['vip'] }),
  )
  await applyOrFail(buildEndpointSlice('shop', [NODE]))
  await waitForDescribedEvent('service', 'db', mention('no ready endpoint', 'Pods are ready'))
  await waitForDescribedEvent('service', 'shop', mention('interface eth9', NODE, 'eth0', 'spec.interfaces'))
  await applyOrFail(buildL2Advertisement(['eth0']), buildEndpointSlice('db', [NODE]))
  await Promise.all(['db', 'shop'].map(waitForAnnounced))
})

test('kubectl explains a missing BGP password Secret, and creating it fixes the session', async () => {
  const peer = { myASN: 64500, peerASN: ROUTER.asn, peerAddress: ROUTER.address, peerPort: ROUTER.port }
  const warnings = await applyOrFail(
    buildPool('routed', '203.0.113.0/28'),
    buildMetallbObject('BGPAdvertisement', 'routed', { ipAddressPools: ['routed'] }),
    buildMetallbObject('BGPPeer', 'tor', { ...peer, passwordSecret: { name: 'tor' } }, 'v1beta2'),
    buildService('api', {}, { annotations: { 'metallb.io/address-pool': 'routed' } }),
    buildEndpointSlice('api', [NODE]),
  )
  const pattern = mention('no Secret tor', 'key password')
  assert.match(warnings, pattern)
  await waitForDescribedEvent('bgppeer', 'tor', pattern)
  await waitForDescribedEvent('service', 'api', pattern)
  await runShell(`kubectl -n ${NAMESPACE} create secret generic tor --from-literal=password=right`)
  await waitForDescribedEvent('service', 'api', mention('sent to tor'))
  assert.deepEqual([...router.routes], ['203.0.113.0/32'])
})
