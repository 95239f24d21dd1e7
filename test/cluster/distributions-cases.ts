// SPDX-License-Identifier: Apache-2.0
/**
 * Tests conditions that are common in Kubernetes distributions: Pod Security that forbids the speakers, another load
 * balancer that writes the same Services, and an empty Secret. distributions.long.test.ts runs this file in a network
 * namespace.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { apply } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { addressOf, conditionOf, ipOf, SERVICES, writesSince } from './controller-stage.ts'
import { install, NODE, startPod } from './installation.ts'

const HOME = '/api/v1/namespaces/metallb-system'
const STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
const MERGE = 'application/merge-patch+json'
const LEVEL = 'pod-security.kubernetes.io/enforce'
const CONTROLLER_PORT = 9120
const SPEAKER_PORT = 9122
/** Long enough for another round of status corrections, which take milliseconds. */
const QUIET_MS = 2000

let server: ApiServer
let client: ApiClient
let controller: ClusterProgram

before(async () => {
  server = await install()
  client = server.client
  await apply(client, [pool('lan', '192.0.2.1-192.0.2.9'), metallb('L2Advertisement', 'lan', {})])
})
after(async () => {
  await controller.kill()
  await server.stop()
})

async function enforce(level: string): Promise<void> {
  await client.request('PATCH', HOME, { body: { metadata: { labels: { [LEVEL]: level } } }, type: MERGE })
}

/** Creates the DaemonSet's Pod as a dry run. Returns the API server's error message, or '' if the Pod is admitted. */
async function createSpeaker(daemonSet: Manifest): Promise<string> {
  const template = Object(fieldAt(daemonSet, 'spec', 'template'))
  const metadata = { ...template.metadata, name: 'speaker-x' }
  const body = { apiVersion: 'v1', kind: 'Pod', metadata, spec: template.spec }
  const { status, body: answer } = await client.send('POST', `${HOME}/pods?dryRun=All`, { body })
  return status < 300 ? '' : String(fieldAt(answer, 'message'))
}

function failedCreate({ metadata: { name, namespace, uid } }: Manifest, said: string): Manifest {
  return {
    apiVersion: 'v1',
    kind: 'Event',
    metadata: { name: 'speaker.1', namespace: 'metallb-system' },
    involvedObject: { apiVersion: 'apps/v1', kind: 'DaemonSet', name, namespace, uid },
    type: 'Warning',
    reason: 'FailedCreate',
    message: `Error creating: ${said}`,
  }
}

const isTold = (one: Manifest | undefined) => conditionOf(one, 'Announced') === 'False speakersForbidden'
const isLeft = (one: Manifest | undefined) => conditionOf(one) === 'False otherLoadBalancer'
const isOurs = (one: Manifest | undefined) => conditionOf(one) === 'True Assigned'

test('when Pod Security forbids the speakers, the controller reports it in log, event and Service conditions with a command that fixes it', async () => {
  await enforce('baseline')
  const daemonSet = await client.get('/apis/apps/v1/namespaces/metallb-system/daemonsets/speaker')
  const refusal = await createSpeaker(daemonSet)
  assert.match(refusal, /violates PodSecurity/)
  await client.create(failedCreate(daemonSet, refusal))
  controller = await startPod(server, { program: 'controller', name: 'controller-1', port: CONTROLLER_PORT })
  const { msg } = await controller.said(({ event }) => event === 'speakersForbidden')
  const selector = encodeURIComponent(`involvedObject.uid=${daemonSet.metadata.uid},reason=speakersForbidden`)
  const events = await observedAll(client, `${HOME}/events?fieldSelector=${selector}`, {
    holds: (all) => all.size === 1,
    what: 'the DaemonSet has an event',
  })
  assert.deepEqual(
    [...events.values()].map(({ message }) => message),
    [msg],
  )
  await client.create(service('silent'))
  await observed(client, { path: SERVICES, name: 'silent' }, isTold, 'the Service reports speakersForbidden')
  const [, command = ''] = /: run (kubectl label namespace .+)$/.exec(msg) ?? []
  assert.equal(command, `kubectl label namespace metallb-system ${LEVEL}=privileged`)
  await enforce('privileged')
  assert.equal(await createSpeaker(daemonSet), '')
  await client.delete(service('silent'))
})

/** Imitates the ServiceLB of k3s: overwrites any other address of the Service with the node's address. */
async function rival(name: string, signal: AbortSignal): Promise<void> {
  const path = `${SERVICES}/${name}/status?fieldManager=k3s-cloud-controller-manager`
  const body = { status: { loadBalancer: { ingress: [{ ip: '10.0.0.1', ipMode: 'VIP' }] } } }
  for (; !signal.aborted; await sleep(20)) {
    const ip = ipOf(await client.get(`${SERVICES}/${name}`))
    if (ip !== '' && ip !== '10.0.0.1') await client.request('PATCH', path, { body, type: MERGE })
  }
}

test('the controller stops writing a Service that another load balancer has overwritten three times, and reports why', async () => {
  const off = new AbortController()
  await client.create(service('torn'))
  const rivalry = rival('torn', off.signal)
  const torn = await observed(client, { path: SERVICES, name: 'torn' }, isLeft, 'the Service reports otherLoadBalancer')
  assert.deepEqual(fieldAt(torn, 'status', 'loadBalancer', 'ingress'), [{ ip: '10.0.0.1', ipMode: 'VIP' }])
  assert.match(
    JSON.stringify(fieldAt(torn, 'status', 'conditions')),
    /k3s-cloud-controller-manager keeps .* --disable=/,
  )
  const patches = writesSince(server, 0).filter((write) => write === 'patch services torn')
  assert.equal(patches.length, 4, 'three address writes and one for the condition')
  const since = server.auditEvents().length
  await sleep(QUIET_MS)
  assert.deepEqual(
    writesSince(server, since).filter((write) => write.includes('services')),
    [],
  )
  await client.create(service('other'))
  assert.equal(await addressOf(server, 'other'), '192.0.2.1', 'the address is free for other Services')
  off.abort()
  await rivalry
  await controller.stop()
  controller = await startPod(server, { program: 'controller', name: 'controller-2', port: CONTROLLER_PORT })
  await observed(
    client,
    { path: SERVICES, name: 'torn' },
    isOurs,
    'the Service gets an address once the other load balancer is gone',
  )
})

test('a speaker with an empty memberlist key keeps running, reports it in its ConfigurationState, and recovers when the key is set', async () => {
  const directory = scratchDirectory('empty')
  const key = join(directory, 'secretkey')
  writeFileSync(key, '')
  const args = [`--ml-secret-key-path=${directory}`]
  const speaker = await startPod(server, { program: 'speaker', name: 'speaker-1', port: SPEAKER_PORT, args })
  const place = { path: STATES, name: `speaker-${NODE}` }
  const state = await observed(
    client,
    place,
    (one) => fieldAt(one, 'status', 'result') === 'Invalid',
    'the state is Invalid',
  )
  assert.equal(fieldAt(state, 'status', 'errorSummary'), `the key of the member list, ${key}, is empty`)
  const readyz = `http://127.0.0.1:${SPEAKER_PORT + 1000}/readyz`
  assert.equal((await fetch(readyz)).status, 503)
  writeFileSync(key, 'a-secret-of-22-letters')
  await speaker.said('ready')
  await client.create(endpointSlice('other', [NODE]))
  await observed(client, place, (one) => fieldAt(one, 'status', 'result') === 'Valid', 'the state is Valid')
  assert.equal((await fetch(readyz)).status, 200)
  assert.equal(await speaker.stop(), 0)
})
