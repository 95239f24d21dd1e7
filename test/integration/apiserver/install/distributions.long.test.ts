// SPDX-License-Identifier: Apache-2.0
/**
 * Tests conditions that are common in Kubernetes distributions: Pod Security that forbids the speakers, another load
 * balancer that writes the same Services, and an empty Secret.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  formatCondition,
  getIngressIp,
  listControllerWrites,
  SERVICES_PATH,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { NODE_NAME, startInstalledCluster, startPod } from './installation-fixture.ts'

const NAMESPACE_PATH = '/api/v1/namespaces/metallb-system'
const STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
const MERGE_PATCH = 'application/merge-patch+json'
const POD_SECURITY_LABEL = 'pod-security.kubernetes.io/enforce'
const CONTROLLER_PORT = 9120
const SPEAKER_PORT = 9122
/** Long enough for another round of status corrections, which take milliseconds. */
const QUIET_MS = 2000

let server: ApiServer
let client: ApiClient
let controller: MetallbProcess

before(async () => {
  server = await startInstalledCluster()
  client = server.client
  await applyManifests(client, [
    buildPool('lan', '192.0.2.1-192.0.2.9'),
    buildMetallbObject('L2Advertisement', 'lan', {}),
  ])
})
after(async () => {
  await controller.kill()
  await server.stop()
})

async function enforcePodSecurity(level: string): Promise<void> {
  await client.request('PATCH', NAMESPACE_PATH, {
    body: { metadata: { labels: { [POD_SECURITY_LABEL]: level } } },
    type: MERGE_PATCH,
  })
}

/** Creates the DaemonSet's Pod as a dry run. Returns the API server's error message, or '' if the Pod is admitted. */
async function dryRunSpeakerPod(daemonSet: Manifest): Promise<string> {
  const template = Object(getNestedField(daemonSet, 'spec', 'template'))
  const metadata = { ...template.metadata, name: 'speaker-x' }
  const body = { apiVersion: 'v1', kind: 'Pod', metadata, spec: template.spec }
  const { status, body: response } = await client.send('POST', `${NAMESPACE_PATH}/pods?dryRun=All`, { body })
  return status < 300 ? '' : String(getNestedField(response, 'message'))
}

function buildFailedCreateEvent({ metadata: { name, namespace, uid } }: Manifest, denial: string): Manifest {
  return {
    apiVersion: 'v1',
    kind: 'Event',
    metadata: { name: 'speaker.1', namespace: 'metallb-system' },
    involvedObject: { apiVersion: 'apps/v1', kind: 'DaemonSet', name, namespace, uid },
    type: 'Warning',
    reason: 'FailedCreate',
    message: `Error creating: ${denial}`,
  }
}

const reportsSpeakersForbidden = (one: Manifest | undefined) =>
  formatCondition(one, 'Announced') === 'False SpeakersForbidden'
const reportsOtherLoadBalancer = (one: Manifest | undefined) => formatCondition(one) === 'False OtherLoadBalancer'
const isAssigned = (one: Manifest | undefined) => formatCondition(one) === 'True Assigned'

test('when Pod Security forbids the speakers, the controller reports it in log, event and Service conditions with a command that fixes it', async () => {
  await enforcePodSecurity('baseline')
  const daemonSet = await client.get('/apis/apps/v1/namespaces/metallb-system/daemonsets/speaker')
  const denial = await dryRunSpeakerPod(daemonSet)
  assert.match(denial, /violates PodSecurity/)
  await client.create(buildFailedCreateEvent(daemonSet, denial))

  controller = await startPod(server, { program: 'controller', name: 'controller-1', port: CONTROLLER_PORT })
  const { msg } = await controller.waitForLog(({ event }) => event === 'speakersForbidden')
  const selector = encodeURIComponent(`involvedObject.uid=${daemonSet.metadata.uid},reason=SpeakersForbidden`)
  const events = await waitForObjects(client, `${NAMESPACE_PATH}/events?fieldSelector=${selector}`, {
    holds: (all) => all.size === 1,
    what: 'the DaemonSet has an event',
  })
  assert.deepEqual(
    [...events.values()].map(({ message }) => message),
    [msg],
  )

  await client.create(buildService('silent'))
  await waitForObject(
    client,
    { path: SERVICES_PATH, name: 'silent' },
    reportsSpeakersForbidden,
    'the Service reports SpeakersForbidden',
  )

  const command = `kubectl label namespace metallb-system ${POD_SECURITY_LABEL}=privileged --overwrite && kubectl -n metallb-system rollout restart daemonset/speaker`
  assert.ok(msg.includes(command), msg)
  await enforcePodSecurity('privileged')
  assert.equal(await dryRunSpeakerPod(daemonSet), '')
  await client.delete(buildService('silent'))
})

/** Imitates the ServiceLB of k3s: overwrites any other address of the Service with the node's address. */
async function runCompetingController(name: string, signal: AbortSignal): Promise<void> {
  const path = `${SERVICES_PATH}/${name}/status?fieldManager=k3s-cloud-controller-manager`
  const body = { status: { loadBalancer: { ingress: [{ ip: '10.0.0.1', ipMode: 'VIP' }] } } }
  for (; !signal.aborted; await sleep(20)) {
    const ip = getIngressIp(await client.get(`${SERVICES_PATH}/${name}`))
    if (ip !== '' && ip !== '10.0.0.1') await client.request('PATCH', path, { body, type: MERGE_PATCH })
  }
}

test('the controller stops writing a Service that another load balancer has overwritten three times, and reports why', async () => {
  const stopCompetitor = new AbortController()
  await client.create(buildService('contended'))
  const competitor = runCompetingController('contended', stopCompetitor.signal)

  const contested = await waitForObject(
    client,
    { path: SERVICES_PATH, name: 'contended' },
    reportsOtherLoadBalancer,
    'the Service reports OtherLoadBalancer',
  )
  assert.deepEqual(getNestedField(contested, 'status', 'loadBalancer', 'ingress'), [{ ip: '10.0.0.1', ipMode: 'VIP' }])
  assert.match(
    JSON.stringify(getNestedField(contested, 'status', 'conditions')),
    mention('ServiceLB', '--disable=servicelb'),
  )
  const patches = listControllerWrites(server, 0).filter((write) => write === 'patch services contended')
  assert.equal(patches.length, 4, 'three address writes and one for the condition')

  const since = server.readAuditEvents().length
  await sleep(QUIET_MS)
  assert.deepEqual(
    listControllerWrites(server, since).filter((write) => write.includes('services')),
    [],
  )

  await client.create(buildService('other'))
  assert.equal(await waitForAddress(server, 'other'), '192.0.2.1', 'the address is free for other Services')

  stopCompetitor.abort()
  await competitor
  await controller.stop()
  controller = await startPod(server, { program: 'controller', name: 'controller-2', port: CONTROLLER_PORT })
  await waitForObject(
    client,
    { path: SERVICES_PATH, name: 'contended' },
    isAssigned,
    'the Service gets an address once the other load balancer is gone',
  )
})

test('a speaker with an empty memberlist key keeps running, reports it in its ConfigurationState, and recovers when the key is set', async () => {
  const directory = createScratchDirectory('empty')
  const key = join(directory, 'secretkey')
  writeFileSync(key, '')
  const args = [`--ml-secret-key-path=${directory}`]
  const speaker = await startPod(server, { program: 'speaker', name: 'speaker-1', port: SPEAKER_PORT, args })

  const target = { path: STATES, name: `speaker-${NODE_NAME}` }
  const state = await waitForObject(
    client,
    target,
    (one) => getNestedField(one, 'status', 'result') === 'Invalid',
    'the state is Invalid',
  )
  assert.match(String(getNestedField(state, 'status', 'errorSummary')), mention('memberlist key', key, 'is empty'))
  const readyz = `http://127.0.0.1:${SPEAKER_PORT + 1000}/readyz`
  assert.equal((await fetch(readyz)).status, 503)

  writeFileSync(key, 'a-secret-of-22-letters')
  await speaker.waitForLog('ready')
  await client.create(buildEndpointSlice('other', [NODE_NAME]))
  await waitForObject(
    client,
    target,
    (one) => getNestedField(one, 'status', 'result') === 'Valid',
    'the state is Valid',
  )
  assert.equal((await fetch(readyz)).status, 200)
  assert.equal(await speaker.stop(), 0)
})
