// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the speaker in a cluster with its real RBAC permissions: its ARP replies and the status it writes, while the
 * API server is available, down and back again.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SHUTDOWN_TIMEOUT_MS } from '../../../../src/daemon/lifecycle.ts'
import { parseConfigurationState } from '../../../../src/model/configuration-state.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import {
  applyCrds,
  applyManifests,
  readInstallManifests,
  removeCrds,
} from '../../../framework/apiserver/apply-manifests.ts'
import type { AuditEvent } from '../../../framework/apiserver/audit-log.ts'
import { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { getsArpReply, waitForArpReplyState } from '../../../framework/netns/arp-client.ts'
import { createVethPairWithoutIpv6, EthernetTap, runIp } from '../../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../../framework/netns/poll.ts'

const METALLB_API_PATH = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const L2_STATUSES = `${METALLB_API_PATH}/servicel2statuses`
const STATES = `${METALLB_API_PATH}/configurationstates`
const EVENTS = '/api/v1/namespaces/default/events'
const NODE = 'node-1'
const POD: Manifest = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: {
    name: 'speaker-x7k2p',
    namespace: 'metallb-system',
    labels: { app: 'metallb', component: 'speaker' },
  },
  spec: { nodeName: NODE, containers: [{ name: 'speaker', image: 'speaker' }] },
}

let server: ApiServer
let tap: EthernetTap
/** The run directory is on tmpfs, like /run. */
let runDirectory: string
const speakers: MetallbProcess[] = []

before(async () => {
  runIp('link', 'set', 'lo', 'up')
  createVethPairWithoutIpv6('eth0', 'far')
  runIp('link', 'set', 'far', 'arp', 'off') // The client's end of the veth pair must not act as an interface of the node.
  runDirectory = mkdtempSync('/dev/shm/metallb-speaker-')
  server = await startApiServer()
  await applyCrds(server.client)
  await applyManifests(server.client, [buildNamespace(), ...readInstallManifests('rbac')])
  await applyManifests(server.client, [
    POD,
    buildPool('lan', '192.0.2.0/24'),
    buildMetallbObject('L2Advertisement', 'lan', {}),
  ])
  await createNode(server.client, NODE, { address: '10.0.0.1' })
  tap = new EthernetTap('far')
  await tap.ready
})
after(async () => {
  await tap.close()
  await server.stop()
  runIp('link', 'del', 'eth0')
  rmSync(runDirectory, { recursive: true, force: true })
})
afterEach(async () => {
  for (const speaker of speakers.splice(0)) if (!speaker.hasExited) await speaker.kill()
})

/** Starts a speaker as its DaemonSet would, and resolves when it is ready. */
async function startSpeaker(...flags: readonly string[]): Promise<MetallbProcess> {
  const commonFlags = ['--port=0', '--health-probe-port=0', '--run-dir', runDirectory]
  const identityFlags = [
    '--kubeconfig',
    server.createKubeconfig('speaker'),
    '--namespace',
    'metallb-system',
    '--node-name',
    NODE,
    '--pod-name',
    POD.metadata.name,
  ]
  const speaker = new MetallbProcess(['speaker', ...identityFlags, ...commonFlags, ...flags])
  speakers.push(speaker)
  await speaker.waitForLog('ready')
  return speaker
}

/** Creates a Service with one ready endpoint and assigns its address in place of the controller. */
async function createAssignedService(name: string, address: string): Promise<Manifest> {
  const object = buildService(name)
  await applyManifests(server.client, [object, buildEndpointSlice(name, [NODE])])
  await server.client.patchStatus(object, { loadBalancer: { ingress: [{ ip: address }] } })
  return object
}

const isAnswered = (address: string) => getsArpReply(tap, address)
const waitForArpReplies = (address: string, expected: boolean) => waitForArpReplyState(tap, address, expected)

const buildStatusPath = (name: string) => `${L2_STATUSES}?labelSelector=metallb.io/service-name%3D${name}`
const isComplete = (object: Manifest) => getNestedField(object, 'status', 'node') !== undefined

/** Waits until the Service has exactly one complete ServiceL2Status, and returns it. */
async function waitForL2Status(name: string): Promise<Manifest> {
  const found = await waitForObjects(server.client, buildStatusPath(name), {
    holds: (objects) =>
      objects.size === 1 && [...objects.values()].every((object) => isLocalStatus(object) && isComplete(object)),
    what: `there is one ServiceL2Status of ${name}`,
  })
  const [only] = found.values()
  assert.ok(only)
  return only
}

const isLocalStatus = ({ metadata }: Manifest) => metadata.labels?.['metallb.io/node'] === NODE

async function waitForNoL2Status(name: string): Promise<void> {
  await waitForObjects(server.client, buildStatusPath(name), {
    holds: (objects) => objects.size === 0,
    what: `there is no ServiceL2Status of ${name}`,
  })
}

const buildEventsPath = (name: string, reason: string) =>
  `${EVENTS}?fieldSelector=${encodeURIComponent(`involvedObject.name=${name},reason=${reason}`)}`

test('the speaker replies to ARP for a Service address, writes a ServiceL2Status owned by its Pod and records an event', async () => {
  await startSpeaker()
  const web = await createAssignedService('web', '192.0.2.1')
  await waitForArpReplies('192.0.2.1', true)
  const { metadata, status } = await waitForL2Status('web')
  assert.match(metadata.name, /^l2-/)
  assert.deepEqual(status, { node: NODE, serviceName: 'web', serviceNamespace: 'default', lastMove: {} })
  assert.deepEqual(metadata.labels, {
    'metallb.io/node': NODE,
    'metallb.io/service-name': 'web',
    'metallb.io/service-namespace': 'default',
  })
  const pod = await server.client.get(await server.client.resolvePath(POD))
  const owner = { apiVersion: 'v1', kind: 'Pod', name: POD.metadata.name, uid: pod.metadata.uid }
  assert.deepEqual(getNestedField(metadata, 'ownerReferences'), [owner])
  const events = await waitForObjects(server.client, buildEventsPath('web', 'nodeAssigned'), {
    holds: (objects) => objects.size > 0,
    what: 'a nodeAssigned event exists',
  })
  const [event] = events.values()
  assert.equal(getNestedField(event, 'message'), `announcing from node "${NODE}" with protocol "layer2"`)
  assert.equal(getNestedField(event, 'source', 'component'), 'metallb-speaker')
  const { metadata: stored } = await server.client.get(await server.client.resolvePath(web))
  assert.equal(getNestedField(event, 'involvedObject', 'uid'), stored.uid)

  await server.client.delete(web)
  await waitForArpReplies('192.0.2.1', false)
  await waitForNoL2Status('web')
})

test('a restarted speaker rewrites no ServiceL2Status and does not repeat the nodeAssigned event', async () => {
  await startSpeaker()
  const web = await createAssignedService('again', '192.0.2.2')
  const first = await waitForL2Status('again')
  await speakers[0]?.stop()
  const speaker = await startSpeaker()
  await waitForArpReplies('192.0.2.2', true)
  await createAssignedService('marker', '192.0.2.3') // Writes are ordered, so the marker's status shows that earlier writes are done.
  await waitForL2Status('marker')
  assert.equal((await waitForL2Status('again')).metadata.resourceVersion, first.metadata.resourceVersion)
  const { items } = await server.client.list(buildEventsPath('again', 'nodeAssigned'))
  assert.deepEqual(
    items.map((event) => getNestedField(event, 'count')),
    [1],
  )
  assert.equal(speaker.hasExited, false)
  await server.client.delete(web)
  await server.client.delete(buildService('marker'))
  await waitForNoL2Status('marker')
})

/** Returns for each ConfigurationState whether it says that its speaker has stopped. */
async function readMarks(): Promise<boolean[]> {
  const { items } = await server.client.list(STATES)
  return items.map(({ status }) => parseConfigurationState({ status }).hasStopped)
}

const listStates = async () => (await server.client.list(STATES)).items
const hasReported = async () =>
  (await listStates()).some((state) => getNestedField(state, 'status', 'result') === 'Valid')
const isUnmarked = async () => (await readMarks()).join() === 'false'

test('a speaker marks its ConfigurationState as it stops, and the next speaker removes the mark', async () => {
  // A speaker that has never reported sets no mark, so the state of an earlier test must not pass for its report.
  for (const { metadata } of await listStates()) {
    await server.client.delete(buildMetallbObject('ConfigurationState', String(getNestedField(metadata, 'name')), {}))
  }

  const speaker = await startSpeaker()
  await waitUntil(hasReported, 'the speaker reports its state')

  await speaker.stop()
  assert.deepEqual(await readMarks(), [true])

  await startSpeaker()
  await waitUntil(isUnmarked, 'the mark is removed')
})

test('the speaker deletes the ServiceL2Status of a dead node when it takes over or steps down, and recreates a deleted one', async () => {
  await startSpeaker()
  const leftover = buildMetallbObject('ServiceL2Status', 'l2-dead', {})
  const labels = {
    'metallb.io/node': 'node-9',
    'metallb.io/service-name': 'taken',
    'metallb.io/service-namespace': 'default',
  }
  await server.client.create({ ...leftover, metadata: { ...leftover.metadata, labels } })

  const taken = await createAssignedService('taken', '192.0.2.4')
  const first = await waitForL2Status('taken')

  await server.client.delete({ ...first, apiVersion: 'metallb.io/v1beta1', kind: 'ServiceL2Status' })
  await waitForObjects(server.client, buildStatusPath('taken'), {
    holds: (objects) => objects.size === 1 && !objects.has(first.metadata.name),
    what: 'the status is recreated',
  })

  // The recreated status is newer than this one, which the speaker therefore deletes when it steps down.
  const second = await waitForL2Status('taken')
  await server.client.create({ ...leftover, metadata: { ...leftover.metadata, labels } })
  await server.client.delete({ ...second, apiVersion: 'metallb.io/v1beta1', kind: 'ServiceL2Status' })
  await waitForObjects(server.client, buildStatusPath('taken'), {
    holds: (objects) => objects.size === 2 && !objects.has(second.metadata.name),
    what: 'the status is recreated beside that of the other node',
  })

  await server.client.delete(taken)
  await waitForNoL2Status('taken')
})

test('the speaker keeps announcing while the API server is down, and restarts from its checkpoint', async () => {
  const speaker = await startSpeaker()
  const kept = await createAssignedService('kept', '192.0.2.5')
  const gone = await createAssignedService('gone', '192.0.2.6')
  await waitForArpReplies('192.0.2.6', true)
  await waitForL2Status('gone')
  const state = join(runDirectory, 'speaker-state')
  await waitUntil(() => readFileSync(state, 'utf8').includes('"192.0.2.6"'), 'the address to be checkpointed', 10_000)
  await server.kill()
  await speaker.waitForLog('the API server is unreachable; continuing with the cached objects')
  assert.equal(await isAnswered('192.0.2.5'), true)

  await speaker.kill()
  assert.equal(await isAnswered('192.0.2.5'), false)
  await server.start()
  await server.client.delete(gone)
  await server.kill()
  const second = await startSpeaker()
  await second.waitForLog('the API server does not answer: announcing from the last known state until it does')
  assert.equal(await isAnswered('192.0.2.5'), true)
  assert.equal(await isAnswered('192.0.2.6'), true) // The speaker cannot know about the deletion yet.

  await server.start()
  await second.waitForLog('the API server answers; its objects replace the last known state')
  await waitForArpReplies('192.0.2.6', false)
  assert.equal(await isAnswered('192.0.2.5'), true)
  await waitForNoL2Status('gone')
  await server.client.delete(kept)
  await waitForNoL2Status('kept')
})

test('the speaker announces nothing and logs why when it has neither an API server nor a checkpoint', async () => {
  const first = await startSpeaker()
  const web = await createAssignedService('lost', '192.0.2.7')
  await waitForArpReplies('192.0.2.7', true)

  // Remove the checkpoint and the API server.
  await first.stop()
  for (const name of readdirSync(runDirectory)) rmSync(join(runDirectory, name), { recursive: true })
  await server.kill()

  const commonFlags = ['--port=0', '--health-probe-port=0', '--run-dir', runDirectory, '--namespace', 'metallb-system']
  const second = new MetallbProcess([
    'speaker',
    '--kubeconfig',
    server.createKubeconfig('speaker'),
    '--node-name',
    NODE,
    ...commonFlags,
  ])
  speakers.push(second)
  await second.waitForLog(({ msg }) => msg.includes('there is no last known state: nothing is announced until it does'))
  assert.equal(await isAnswered('192.0.2.7'), false)

  await server.start()
  await second.waitForLog('ready')
  await waitForArpReplies('192.0.2.7', true)
  await server.client.delete(web)
})

test("the speaker's checkpoint file is readable only by its owner", async () => {
  const speaker = await startSpeaker()
  await createAssignedService('kept', '192.0.2.5')
  await waitForL2Status('kept')
  await speaker.stop()
  const file = join(runDirectory, 'speaker-state')
  assert.equal(statSync(file).mode & 0o777, 0o600)
  assert.match(readFileSync(file, 'utf8'), /Service\/default\/kept/)
  await server.client.delete(buildService('kept'))
})

test('the speaker lists advertised interfaces in ServiceL2Status, and records announceFailed when the node has none of them', async () => {
  const path = await server.client.resolvePath(buildMetallbObject('L2Advertisement', 'lan', {}))
  await startSpeaker()
  const web = await createAssignedService('bound', '192.0.2.8')

  await applyManifests(server.client, [buildMetallbObject('L2Advertisement', 'lan', { interfaces: ['eth0', 'eth9'] })])
  await waitForObjects(server.client, buildStatusPath('bound'), {
    holds: (objects) =>
      [...objects.values()].some((object) => getNestedField(object, 'status', 'interfaces', 1, 'name') === 'eth9'),
    what: 'the status names the interfaces',
  })

  await applyManifests(server.client, [buildMetallbObject('L2Advertisement', 'lan', { interfaces: ['eth9'] })])
  await waitForObjects(server.client, buildEventsPath('bound', 'announceFailed'), {
    holds: (objects) =>
      [...objects.values()].some(({ message }) =>
        String(message).endsWith(
          '192.0.2.8, because it has no interface eth9. Usable interfaces on node node-1: eth0.',
        ),
      ),
    what: 'an announceFailed event exists',
  })
  await waitForNoL2Status('bound')
  assert.equal(await isAnswered('192.0.2.8'), false)

  await server.client.request('DELETE', path)
  await applyManifests(server.client, [buildMetallbObject('L2Advertisement', 'lan', {})])
  await waitForL2Status('bound')
  await waitForArpReplies('192.0.2.8', true)

  await server.client.delete(web)
  await waitForNoL2Status('bound')
})

test('the speaker announces from a control-plane node with the exclude label when there is no other node', async () => {
  const labels = {
    'node-role.kubernetes.io/control-plane': '',
    'node.kubernetes.io/exclude-from-external-load-balancers': '',
  }
  const labelNode = async (values: Readonly<Record<string, string | null>>) => {
    const request = { body: { metadata: { labels: values } }, type: 'application/merge-patch+json' }
    await server.client.request('PATCH', `/api/v1/nodes/${NODE}`, request)
  }
  await labelNode(labels)
  const web = await createAssignedService('single', '192.0.2.9')
  await startSpeaker()
  await waitForArpReplies('192.0.2.9', true)
  await labelNode(Object.fromEntries(Object.keys(labels).map((key) => [key, null])))
  await server.client.delete(web)
  await waitForNoL2Status('single')
})

const getStateResult = (object: Manifest | undefined) => getNestedField(object, 'status', 'result')

test('the speaker reports an invalid pool in its ConfigurationState and keeps the last valid configuration', async () => {
  const target = { path: STATES, name: `speaker-${NODE}` }
  await startSpeaker()
  const web = await createAssignedService('steady', '192.0.2.9')
  await waitForArpReplies('192.0.2.9', true)
  const valid = await waitForObject(
    server.client,
    target,
    (object) => getStateResult(object) === 'Valid',
    'the state is Valid',
  )
  assert.deepEqual(valid?.metadata.labels, {
    'metallb.io/component-type': 'speaker',
    'metallb.io/node-name': NODE,
  })

  await applyManifests(server.client, [buildPool('other', '192.0.2.128/25')])
  const invalid = await waitForObject(
    server.client,
    target,
    (object) => getStateResult(object) === 'Invalid',
    'the state is Invalid',
  )
  assert.match(String(getNestedField(invalid, 'status', 'errorSummary')), /IPAddressPool other/)
  const condition = { type: 'configReconcilerValid', status: 'False', reason: 'ConfigurationError' }
  const { message, lastTransitionTime, ...rest } = Object(getNestedField(invalid, 'status', 'conditions', 0))
  assert.deepEqual(rest, condition)
  assert.match(message, /^configuration error: /)
  assert.match(lastTransitionTime, /^\d{4}-/)
  assert.equal(await isAnswered('192.0.2.9'), true)

  await server.client.delete(buildPool('other'))
  await waitForObject(server.client, target, (object) => getStateResult(object) === 'Valid', 'the state is Valid again')
  await server.client.delete(web)
})

test('the speaker lists and watches only the resources that it needs, with selectors', () => {
  const reads = server
    .readAuditEvents()
    .filter(({ user, verb }) => user.username.endsWith(':speaker') && (verb === 'list' || verb === 'watch'))
  const selectors = new Map(
    reads.map(({ requestURI, objectRef }) => {
      const query = new URL(requestURI, 'https://x').searchParams
      return [objectRef?.resource, `${query.get('fieldSelector') ?? ''} ${query.get('labelSelector') ?? ''}`.trim()]
    }),
  )
  assert.equal(selectors.get('services'), 'spec.type=LoadBalancer')
  assert.equal(selectors.get('endpointslices'), 'kubernetes.io/service-name,!service.kubernetes.io/headless')
  const configMaps = reads
    .filter(({ objectRef }) => objectRef?.resource === 'configmaps')
    .map(({ objectRef }) => objectRef?.name)
  assert.deepEqual(new Set(configMaps), new Set(['bgpextras', 'metallb-approved-addresses']))
  assert.equal(selectors.has('addressreservations'), false)
  assert.equal(selectors.has('namespaces'), false)
  assert.equal(selectors.get('secrets'), 'metadata.name=metallb-bgp-passwords')
})

function listsAdvertisements({ user, verb, objectRef, responseStatus }: AuditEvent): boolean {
  const isRead = verb === 'list' && objectRef?.resource === 'l2advertisements' && responseStatus?.code === 200
  return isRead && user.username.endsWith(':speaker')
}

test('the speaker keeps announcing when the CRDs are deleted, but withdraws when an advertisement is deleted', async () => {
  const speaker = await startSpeaker()
  const web = await createAssignedService('persistent', '192.0.2.10')
  await waitForArpReplies('192.0.2.10', true)

  await removeCrds(server.client)
  await speaker.waitForLog(
    'configuration objects are being deleted with their CRD or namespace; the previous configuration stays in use',
  )
  await sleep(1000)
  assert.equal(await isAnswered('192.0.2.10'), true)

  const since = server.readAuditEvents().length
  await applyCrds(server.client)
  await applyManifests(server.client, [
    buildPool('lan', '192.0.2.0/24'),
    buildMetallbObject('L2Advertisement', 'lan', {}),
  ])
  await waitUntil(
    () => server.readAuditEvents().slice(since).some(listsAdvertisements),
    'the speaker to read it',
    35_000,
  )
  assert.equal(await isAnswered('192.0.2.10'), true)

  await server.client.delete(buildMetallbObject('L2Advertisement', 'lan', {}))
  await waitForArpReplies('192.0.2.10', false)
  await server.client.delete(web)
})

test('the speaker exits promptly with status 0 on SIGTERM while it waits for the API server', async () => {
  for (const name of readdirSync(runDirectory)) rmSync(join(runDirectory, name), { recursive: true })
  await server.kill()
  const commonFlags = ['--port=0', '--health-probe-port=0', '--run-dir', runDirectory, '--namespace', 'metallb-system']
  const identityFlags = ['--kubeconfig', server.createKubeconfig('speaker'), '--node-name', NODE]
  const speaker = new MetallbProcess(['speaker', ...identityFlags, ...commonFlags])
  speakers.push(speaker)
  await speaker.waitForLog(({ msg }) => msg.includes('there is no last known state'))
  const startedMs = performance.now()
  assert.equal(await speaker.stop(), 0)
  assert.ok(performance.now() - startedMs < SHUTDOWN_TIMEOUT_MS, 'the speaker waited for its shutdown timeout')
  assert.ok(!speaker.lines.some(({ msg }) => msg === 'ready'))
  await server.start()
})
