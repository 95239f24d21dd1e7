// SPDX-License-Identifier: Apache-2.0
/** Tests `metallb fleet-controller` in two clusters that have separate API servers and share one address. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedList } from '../../../../src/lib/unstructured.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests, readManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { buildFleetSecret } from '../../../framework/apiserver/fleet-secret.ts'
import { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { createServerPod, mountControlKeys } from '../../../framework/netns/control-port.ts'
import { startBalancer } from '../../../framework/netns/haproxy.ts'
import type { LoggedProcess } from '../../../framework/netns/logged-process.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { testCompromisedCluster } from './compromised-cluster-cases.ts'

const ADDRESS = '203.0.113.10'
const SERVICES = '/api/v1/namespaces/default/services'
const CRDS_PATH = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const LEASE = '/apis/coordination.k8s.io/v1/namespaces/metallb-system/leases/metallb-fleet'
const GLOBAL = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'

type Cluster = { readonly name: string; readonly server: ApiServer; program: MetallbProcess }
/** Service accounts of the fleet controller in its local cluster and in remote clusters. */
const [ACCOUNT, READER] = ['fleet', 'metallb-fleet-reader'] as const
const RBAC_OBJECTS = readManifests(join(import.meta.dirname, '../../../../deploy/manifests/fleet/fleet.yaml')).filter(
  ({ kind }) => {
    return /^(?:Cluster)?Role(?:Binding)?$/.test(kind)
  },
)
const NODES = ['127.0.0.2', '127.0.0.3']
/** A cluster may publish loopback addresses only if the administrator allows them explicitly. */
const NETWORKS = '--cluster-networks=a=127.0.0.2/32,b=127.0.0.3/32'
/** Long enough for several evaluations, because remote clusters are polled every second. */
const SEVERAL_DECISIONS_MS = 2500
const SHARED = { 'fleet.metallb.io/shared': 'true' }
/** Ports of the Service `web` in all clusters, and of the balancer in front of them. */
const [WEB_PORT, BALANCER_PORT] = [28_480, 28_481]
const BALANCER = {
  directory: createScratchDirectory('balancer'),
  keys: await mountControlKeys(createScratchDirectory('keys')),
  podIp: '127.0.28.1',
  ports: { [`127.0.0.1:${BALANCER_PORT}`]: `${WEB_PORT}:default:web` },
}
const clusters: Cluster[] = []
let balancer: LoggedProcess

function getCluster(name: string): Cluster {
  const found = clusters.find((one) => one.name === name)
  assert.ok(found)
  return found
}

/** Builds the Secret with which other clusters read this cluster. */
function buildClusterSecret(
  { name, server }: Pick<Cluster, 'name' | 'server'>,
  token: string = server.getToken(READER),
): Manifest {
  return buildFleetSecret(name, server, token)
}

function globalService(spec: object): Manifest {
  const metadata = { name: 'demo', namespace: 'default' }
  return {
    apiVersion: 'fleet.metallb.io/v1alpha1',
    kind: 'GlobalService',
    metadata,
    spec: { address: ADDRESS, ...spec },
  }
}

/** Builds a GlobalService with the clusters in this order. The first one that can serve gets the traffic. */
const buildFailoverService = (...names: readonly string[]) => {
  return globalService({ clusters: names.map((name) => ({ name })), policy: 'failover' })
}

/**
 * Installs CRDs, RBAC, the shared pool, a Service and a Node. The Node has a local address, so its node ports are
 * reachable.
 */
async function installFixtures(client: ApiClient, node: string): Promise<void> {
  await applyCrds(client)
  await applyManifests(client, [buildNamespace(), ...RBAC_OBJECTS])
  const shared = buildPool('shared', `${ADDRESS}/32`)
  const pools = [{ ...shared, metadata: { ...shared.metadata, annotations: SHARED } }]
  await applyManifests(client, [
    buildNamespace(),
    ...pools,
    buildService('demo', { allocateLoadBalancerNodePorts: true }),
    buildEndpointSlice('demo', ['n1']),
  ])
  await createNode(client, 'n1', { address: node })
  // Write the status in place of the controller, which does not run here.
  await client.patchStatus(buildService('demo'), { loadBalancer: { ingress: [{ ip: ADDRESS }] } })
}

function startFleetController(name: string, server: ApiServer): MetallbProcess {
  const flags = [`--cluster=${name}`, `--kubeconfig=${server.createKubeconfig(ACCOUNT)}`, '--pod-name=fleet-1']
  return new MetallbProcess([
    'fleet-controller',
    ...flags,
    '--port=0',
    '--health-probe-port=0',
    `--run-dir=${createScratchDirectory('run')}`,
    '--log-level=debug',
    NETWORKS,
    ...(name === 'a' ? ['--balancer', `--control-keys=${BALANCER.keys}`] : []),
  ])
}

before(async () => {
  const users = [ACCOUNT, READER].map((name) => createServiceAccountUser(name))
  balancer = await startBalancer(BALANCER)
  const servers = [await startApiServer({ users }), await startApiServer({ users })]
  await Promise.all(servers.map(({ client }, index) => installFixtures(client, NODES[index] ?? '')))
  for (const [index, server] of servers.entries()) {
    const name = 'ab'[index] ?? ''
    if (name === 'a') await createServerPod(server.client, 'balancer', BALANCER.podIp)
    clusters.push({ name, server, program: startFleetController(name, server) })
  }
  const secrets = clusters.map((one) => buildClusterSecret(one))
  for (const { server } of clusters) await applyManifests(server.client, secrets)
})
after(async () => {
  balancer.signal('SIGKILL')
  await Promise.all(clusters.map(({ program }) => program.stop()))
  await Promise.all(clusters.map(({ server }) => server.stop()))
})

/** Waits until the GlobalService in this cluster has the given status message, and returns the status. */
async function waitForStatusMessage(name: string, message: string): Promise<unknown> {
  const { server, program } = getCluster(name)
  const holds = (one: Manifest | undefined) => getNestedField(one, 'status', 'message') === message
  try {
    const object = await waitForObject(
      server.client,
      { path: GLOBAL, name: 'demo' },
      holds,
      `${name} reports "${message}"`,
    )
    return getNestedField(object, 'status')
  } catch (thrown) {
    throw new Error(`${String(thrown)}\n${program.formatLogTail()}`, { cause: thrown })
  }
}

const getReadyCondition = (one: Manifest | undefined) => [getNestedField(one, 'status', 'conditions')].flat()[0]

const microTime = () => new Date().toISOString().replace('Z', '000Z')

const isUp = (one: unknown) => getNestedField(one, 'health') === 'Up'

function isProbed(one: Manifest | undefined): boolean {
  const [probeTargets, members] = [getNestedField(one, 'status', 'probeAt'), getNestedField(one, 'status', 'members')]
  return Array.isArray(probeTargets) && probeTargets.length === 1 && [members].flat().every(isUp)
}

/** Waits until this cluster has applied the health check and reports all members as up. */
async function waitForAllHealthy(name: string): Promise<void> {
  await waitForObject(
    getCluster(name).server.client,
    { path: GLOBAL, name: 'demo' },
    isProbed,
    `${name} reports all members up`,
  )
}

const hasNoTargets = (one: Manifest | undefined) => getNestedList(one, 'status', 'probeAt').length === 0

/**
 * Removes the health check and waits until no cluster lists a probe target. Otherwise `waitForAllHealthy` could accept
 * the status of the old health check, and a test would go on before the new one has started.
 */
async function removeHealthCheck(): Promise<void> {
  await applyAll(buildFailoverService('a', 'b'))
  for (const { name, server } of clusters) {
    await waitForObject(server.client, { path: GLOBAL, name: 'demo' }, hasNoTargets, `${name} lists no probe targets`)
  }
}

/** Waits until the Ready condition has this reason, and returns its message. */
async function waitForReadyReason(name: string, expected: string): Promise<string> {
  const { server, program } = getCluster(name)
  const holds = (one: Manifest | undefined) => getNestedField(getReadyCondition(one), 'reason') === expected
  try {
    const object = await waitForObject(server.client, { path: GLOBAL, name: 'demo' }, holds, `${name} has ${expected}`)
    return String(getNestedField(getReadyCondition(object), 'message'))
  } catch (thrown) {
    throw new Error(`${String(thrown)}\n${program.formatLogTail()}`, { cause: thrown })
  }
}

/**
 * Waits until the Service in this cluster is annotated with this rank for the speakers, or with no rank if it is
 * omitted.
 */
async function waitForRank(name: string, rank?: string): Promise<void> {
  const address = rank && ADDRESS
  const holds = ({ metadata: { annotations = {} } }: Manifest) => {
    return annotations['fleet.metallb.io/rank'] === rank && annotations['fleet.metallb.io/address'] === address
  }
  const target = { path: SERVICES, name: 'demo' }
  await waitForObject(
    getCluster(name).server.client,
    target,
    (one) => one !== undefined && holds(one),
    `rank ${rank} in ${name}`,
  )
}

async function applyAll(object: Manifest): Promise<void> {
  for (const { server } of clusters) await server.client.apply(object)
}

async function annotate(name: string, annotations: Readonly<Record<string, string | null>>): Promise<void> {
  const content = { body: { metadata: { annotations } }, type: 'application/merge-patch+json' }
  await getCluster(name).server.client.request('PATCH', `${GLOBAL}/demo`, content)
}

test("each fleet controller reports the fleet's state and publishes its cluster's BGP route preference to its speakers", async () => {
  await applyAll(buildFailoverService('a', 'b'))
  for (const name of ['a', 'b']) {
    const status = await waitForStatusMessage(name, 'cluster a serves the traffic; cluster b is on standby')
    assert.equal(getNestedField(status, 'endpoints'), 1)
    assert.equal(getNestedField(status, 'connected'), true)
    assert.deepEqual(getNestedField(status, 'standby'), ['b'])
    assert.equal(await waitForReadyReason(name, 'Ready'), '')
  }
  await waitForRank('a', '1')
  await waitForRank('b', '2')
})

test("the order of spec.clusters determines the clusters' route preferences, and clusters with different specs report the mismatch", async () => {
  await getCluster('a').server.client.apply(buildFailoverService('b', 'a'))
  assert.match(await waitForReadyReason('a', 'SpecMismatch'), /^Cluster b has a different spec\.clusters in /)
  const { spec, ...object } = buildFailoverService('b', 'a')
  // This is the default value.
  await getCluster('b').server.client.apply({ ...object, spec: { ...Object(spec), ttl: '10s' } })
  await waitForReadyReason('a', 'Ready')
  await applyAll(buildFailoverService('b', 'a'))
  await waitForRank('b', '1')
  await waitForRank('a', '2')
  await applyAll(buildFailoverService('a', 'b'))
  await waitForRank('a', '1')
})

test('a drained cluster gets a lower BGP route preference and keeps it when another fleet controller replica takes over', async () => {
  await annotate('a', { 'fleet.metallb.io/drain': 'true' })
  await waitForStatusMessage('b', 'cluster b serves the traffic; cluster a is drained')
  await waitForRank('a', '5')

  // A second replica takes over, and must not write the Service.
  const one = getCluster('a')
  const standby = startFleetController('a', one.server)
  await standby.waitForLog('another fleet controller is the leader')
  const { resourceVersion } = (await one.server.client.get(`${SERVICES}/demo`)).metadata
  assert.equal(await one.program.stop(), 0)
  one.program = standby
  await standby.waitForLog('leading')
  await sleep(SEVERAL_DECISIONS_MS)
  assert.equal((await one.server.client.get(`${SERVICES}/demo`)).metadata.resourceVersion, resourceVersion)

  await annotate('a', { 'fleet.metallb.io/drain': null })
  await waitForRank('a', '1')
  await waitForStatusMessage('b', 'cluster a serves the traffic; cluster b is on standby')
  const moves = standby.lines.filter(({ event }) => event === 'trafficMoved')
  assert.deepEqual(
    moves.map(({ msg }) => msg),
    ['traffic: cluster a serves the traffic; cluster b is on standby'],
  )
})

test('a cluster without endpoints does not serve, and the GlobalService is not Ready when no cluster serves', async () => {
  const { client } = getCluster('a').server
  await client.delete(buildEndpointSlice('demo', []))
  await waitForStatusMessage('b', 'cluster b serves the traffic; cluster a has no endpoints')
  await getCluster('b').server.client.delete(buildEndpointSlice('demo', []))
  assert.equal(
    await waitForReadyReason('b', 'NoClusterServes'),
    'no cluster serves; clusters a and b have no endpoints',
  )
  await getCluster('b').server.client.create(buildEndpointSlice('demo', ['n1']))
  await client.create(buildEndpointSlice('demo', ['n1']))
  await waitForStatusMessage('b', 'cluster a serves the traffic; cluster b is on standby')
})

test('a cluster with an unavailable API server is reported, and its status is trusted again only after its new leader has written it', async () => {
  const [one, { program }] = [getCluster('a'), getCluster('b')]
  const { server } = one

  await Promise.all([server.kill(), one.program.kill()])
  assert.match(await waitForReadyReason('b', 'ClusterUnreachable'), /^Cluster a cannot be reached: /)
  await waitForStatusMessage(
    'b',
    'cluster b serves the traffic; cluster a cannot be reached and may still announce the address',
  )

  const seen = program.lines.length
  await server.start()
  // Simulate a leader that has not written any status yet.
  const acquireTime = microTime()
  const renew = async () => {
    const body = { spec: { holderIdentity: '', acquireTime, renewTime: microTime() } }
    await server.client.request('PATCH', LEASE, { body, type: 'application/merge-patch+json' })
    await sleep(200)
    return program.lines.slice(seen).find(({ msg }) => msg === 'cluster a can be read again')
  }
  await pollUntil(renew, () => program.formatLogTail(), 30_000)
  await renew()
  assert.deepEqual(
    program.lines.slice(seen).filter(({ event }) => event === 'trafficMoved'),
    [],
  )

  one.program = startFleetController('a', server)
  await waitForStatusMessage('b', 'cluster a serves the traffic; cluster b is on standby')
})

/**
 * Starts a cluster's backend behind its node port. Set `status` on the result to change the HTTP status of its
 * responses.
 */
async function startNodePortBackend(name: string): Promise<{ status: number; server: Server }> {
  const { spec } = await getCluster(name).server.client.get(`${SERVICES}/demo`)
  const backend = { status: 200, server: createServer((_, response) => response.writeHead(backend.status).end()) }
  const port = Number(getNestedField([getNestedField(spec, 'ports')].flat()[0], 'nodePort'))
  backend.server.listen(port, NODES[clusters.indexOf(getCluster(name))])
  await once(backend.server, 'listening')
  return backend
}

test('traffic leaves a cluster that fails its health check, and returns when it passes again', async () => {
  const apps = { a: await startNodePortBackend('a'), b: await startNodePortBackend('b') }
  try {
    const healthCheck = { http: { path: '/health' }, interval: '1s', failureThreshold: 2 }
    const { spec, ...object } = buildFailoverService('a', 'b')
    await applyAll({ ...object, spec: { ...Object(spec), healthCheck } })
    for (const { name } of clusters) await waitForAllHealthy(name)
    apps.a.status = 500
    await waitForRank('a', '7')
    await waitForStatusMessage('b', 'cluster b serves the traffic; cluster a fails the health check (HTTP status 500)')
    apps.a.status = 200
    await waitForStatusMessage('b', 'cluster a serves the traffic; cluster b is on standby')
  } finally {
    for (const { server } of Object.values(apps)) server.close()
  }
  await removeHealthCheck()
})

test('when a cluster fails while its API server is unavailable, the next cluster announces a better route until it recovers', async () => {
  const apps = { a: await startNodePortBackend('a'), b: await startNodePortBackend('b') }
  const { server } = getCluster('a')
  try {
    const healthCheck = { http: { path: '/health' }, interval: '1s', failureThreshold: 2 }
    const { spec, ...object } = buildFailoverService('a', 'b')
    await applyAll({ ...object, spec: { ...Object(spec), healthCheck } })
    for (const { name } of clusters) await waitForAllHealthy(name)

    await server.kill()
    await waitForReadyReason('b', 'ClusterUnreachable')
    await waitForStatusMessage('b', 'cluster a serves the traffic; cluster b is on standby') // Cluster a still passes its health check, so it keeps its rank.

    apps.a.status = 500
    await waitForRank('b', '0')
    await waitForStatusMessage('b', 'cluster b serves the traffic; cluster a fails the health check (HTTP status 500)')

    apps.a.status = 200
    await waitForRank('b', '2')
  } finally {
    await server.start()
    for (const one of Object.values(apps)) one.server.close()
  }

  await applyAll(buildFailoverService('a', 'b'))
  await waitForStatusMessage('b', 'cluster a serves the traffic; cluster b is on standby')
})

/**
 * Starts a cluster's Service `web` on a cluster-specific address. Responses have the HTTP `status` and the cluster's
 * name as body.
 */
async function startWebBackend(name: string): Promise<{ status: number; server: Server }> {
  const address = NODES[clusters.indexOf(getCluster(name))] ?? ''
  const { client } = getCluster(name).server
  const object = buildService('web', { ports: [{ port: WEB_PORT }] })
  await applyManifests(client, [object, buildEndpointSlice('web', ['n1'])])
  await client.patchStatus(object, { loadBalancer: { ingress: [{ ip: address }] } })
  const backend = { status: 200, server: createServer((_, response) => response.writeHead(backend.status).end(name)) }
  backend.server.listen(WEB_PORT, address)
  await once(backend.server, 'listening')
  return backend
}

/** Sends a request through the balancer. Returns the name of the responding cluster and the HTTP status. */
async function requestViaBalancer(): Promise<string> {
  const sent = request({ host: '127.0.0.1', port: BALANCER_PORT, agent: false }).end()
  const [response] = await once(sent, 'response')
  return `${await text(response)} ${response.statusCode}`
}

async function arrive(expected: string): Promise<void> {
  const probe = async () => (await requestViaBalancer().catch(String)) === expected || undefined
  await pollUntil(probe, () => `no client of the balancer gets '${expected}'`, 20_000)
}

test('the balancer sends clients to another cluster when one fails its health check', async () => {
  const webs = { a: await startWebBackend('a'), b: await startWebBackend('b') }
  const healthCheck = { http: { path: '/' }, interval: '1s', timeout: '1s', failureThreshold: 2 }
  const spec = { clusters: [{ name: 'a' }, { name: 'b' }], policy: 'failover', healthCheck }
  const metadata = { name: 'web', namespace: 'default' }
  const object = { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }

  try {
    await applyAll(object)
    await waitForObject(
      getCluster('a').server.client,
      { path: GLOBAL, name: 'web' },
      isProbed,
      'a reports all members up',
    )
    await arrive('a 200')

    webs.a.status = 500
    const beganMs = performance.now()
    await arrive('b 200')
    const tookMs = performance.now() - beganMs

    // The limit is interval × failure threshold + timeout + 1 s.
    assert.ok(tookMs < 4000, `${tookMs} ms`)
    process.stdout.write(`through the balancer: ${Math.round(tookMs)} ms\n`)
    for (let count = 0; count < 50; count++) assert.equal(await requestViaBalancer(), 'b 200')
  } finally {
    for (const { server } of Object.values(webs)) server.close()
    for (const { server } of clusters) await server.client.delete(object)
  }
})

test('the fleet controller reports an unusable kubeconfig until it is replaced, without logging its content', async () => {
  const { server, program } = getCluster('b')
  const good = buildClusterSecret(getCluster('a'))
  await server.client.apply(buildClusterSecret(getCluster('a'), 'expired-token'))
  assert.match(await waitForReadyReason('b', 'CredentialsRefused'), /^Cluster a rejected the credentials: .*fleet join/)
  await server.client.apply({ ...good, stringData: { kubeconfig: '{"token": "half-a-token' } })
  assert.match(await waitForReadyReason('b', 'BadKubeconfig'), /^Secret cluster-a: invalid kubeconfig/)
  await server.client.apply(good)
  await waitForStatusMessage('b', 'cluster a serves the traffic; cluster b is on standby')
  const logText = JSON.stringify(program.lines)
  for (const token of ['expired-token', 'half-a-token', getCluster('a').server.getToken(READER)]) {
    assert.ok(!logText.includes(token))
  }
})

const hasResult = (expected: string) => (one: Manifest | undefined) =>
  getNestedField(one, 'status', 'result') === expected

test('the fleet controller reports overlapping pools in its ConfigurationState until they are annotated as shared', async () => {
  const target = { path: '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates', name: 'fleet' }
  const { client } = getCluster('a').server
  const overlapping = buildPool('own', '192.0.2.0/24')
  await applyAll(overlapping)
  const state = await waitForObject(client, target, hasResult('Invalid'), 'the overlap is reported')
  assert.match(
    String(getNestedField(state, 'status', 'errorSummary')),
    /"192\.0\.2\.0\/24" overlaps .+ of pool own in cluster b/,
  )
  await applyAll({ ...overlapping, metadata: { ...overlapping.metadata, annotations: SHARED } })
  await waitForObject(client, target, hasResult('Valid'), 'the overlap is no longer reported')
})

testCompromisedCluster(() => {
  const { server, program } = getCluster('a')
  return {
    server,
    program,
    node: NODES[0] ?? '',
    address: '203.0.113.11',
    startWebBackend: () => startWebBackend('a'),
    waitForBalancerResponse: arrive,
  }
})

test('a cluster that is removed from spec.clusters stays withdrawn, even without the GlobalService, until its Service gets another address', async () => {
  const { client } = getCluster('b').server
  await applyAll(buildFailoverService('a'))
  await waitForRank('b', 'withdrawn')
  await waitForStatusMessage('b', 'cluster a serves the traffic; cluster b is not a member')
  await client.delete(buildClusterSecret(getCluster('a')))
  await waitForReadyReason('b', 'NoClusterServes')
  await client.delete(buildFailoverService())
  await sleep(1000) // The rank must not change in this time.
  await waitForRank('b', 'withdrawn')
  await client.patchStatus(buildService('demo'), { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } })
  await waitForRank('b')
  await client.patchStatus(buildService('demo'), { loadBalancer: { ingress: [{ ip: ADDRESS }] } })
  await client.apply(buildClusterSecret(getCluster('a')))
  await applyAll(buildFailoverService('a', 'b'))
  await waitForRank('b', '2')
  await waitForStatusMessage('a', 'cluster a serves the traffic; cluster b is on standby')
})

test('the standby is demoted without its GlobalService, and the preferred cluster then loses its annotations with its own', async () => {
  await getCluster('b').server.client.delete(buildFailoverService())
  await waitForRank('b', '3')
  await waitForReadyReason('a', 'NotApplied')
  await getCluster('a').server.client.delete(buildFailoverService())
  await waitForRank('a')
})

test("the fleet controller keeps the clusters' route preferences when the GlobalService CRD is deleted with all its objects", async () => {
  await applyAll(buildFailoverService('a', 'b'))
  await waitForRank('a', '1')
  const { server, program } = getCluster('a')
  await server.client.request('DELETE', `${CRDS_PATH}/globalservices.fleet.metallb.io`)
  await program.waitForLog(
    'configuration objects are being deleted with their CRD or namespace; the previous configuration stays in use',
  )
  await waitForRank('a', '1')
})
