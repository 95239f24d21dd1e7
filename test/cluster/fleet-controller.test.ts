// SPDX-License-Identifier: Apache-2.0
/** Tests `metallb fleet-controller` in two clusters that have separate API servers and share one address. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { startBalancer } from '../../lab/balancer.ts'
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, readManifests } from '../../lab/cluster/apply.ts'
import { serviceAccount } from '../../lab/cluster/credentials.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { fleetSecret } from '../../lab/cluster/fleet-secret.ts'
import { createNode, endpointSlice, namespace, pool, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { mountControlKeys, showServerPod } from '../../lab/control-port.ts'
import type { Program } from '../../lab/program.ts'
import { until } from '../../lab/wait.ts'
import { testStolenCluster } from './stolen-cluster-cases.ts'

const ADDRESS = '203.0.113.10'
const SERVICES = '/api/v1/namespaces/default/services'
const DEFINITIONS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const LEASE = '/apis/coordination.k8s.io/v1/namespaces/metallb-system/leases/metallb-fleet'
const GLOBAL = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'

type Cluster = { readonly name: string; readonly server: ApiServer; program: ClusterProgram }
/** Service accounts of the fleet controller in its local cluster and in remote clusters. */
const [ACCOUNT, READER] = ['fleet', 'metallb-fleet-reader'] as const
const RIGHTS = readManifests(join(import.meta.dirname, '../../deploy/manifests/fleet/fleet.yaml')).filter(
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
  directory: scratchDirectory('balancer'),
  keys: await mountControlKeys(scratchDirectory('keys')),
  podIp: '127.0.28.1',
  ports: { [`127.0.0.1:${BALANCER_PORT}`]: `${WEB_PORT}:default:web` },
}
const clusters: Cluster[] = []
let balancer: Program

function cluster(name: string): Cluster {
  const found = clusters.find((one) => one.name === name)
  assert.ok(found)
  return found
}

/** Builds the Secret with which other clusters read this cluster. */
function secretFor(
  { name, server }: Pick<Cluster, 'name' | 'server'>,
  token: string = server.tokenFor(READER),
): Manifest {
  return fleetSecret(name, server, token)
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
const failover = (...names: readonly string[]) => {
  return globalService({ clusters: names.map((name) => ({ name })), policy: 'failover' })
}

/**
 * Installs CRDs, RBAC, the shared pool, a Service and a Node. The Node has a local address, so its node ports are
 * reachable.
 */
async function furnish(client: ApiClient, node: string): Promise<void> {
  await applyCrds(client)
  await apply(client, [namespace(), ...RIGHTS])
  const shared = pool('shared', `${ADDRESS}/32`)
  const pools = [{ ...shared, metadata: { ...shared.metadata, annotations: SHARED } }]
  await apply(client, [
    namespace(),
    ...pools,
    service('demo', { allocateLoadBalancerNodePorts: true }),
    endpointSlice('demo', ['n1']),
  ])
  await createNode(client, 'n1', { address: node })
  // Write the status in place of the controller, which does not run here.
  await client.patchStatus(service('demo'), { loadBalancer: { ingress: [{ ip: ADDRESS }] } })
}

function start(name: string, server: ApiServer): ClusterProgram {
  const flags = [`--cluster=${name}`, `--kubeconfig=${server.kubeconfigFor(ACCOUNT)}`, '--pod-name=fleet-1']
  return new ClusterProgram([
    'fleet-controller',
    ...flags,
    '--port=0',
    '--health-probe-port=0',
    `--run-dir=${scratchDirectory('run')}`,
    '--log-level=debug',
    NETWORKS,
    ...(name === 'a' ? ['--balancer', `--control-keys=${BALANCER.keys}`] : []),
  ])
}

before(async () => {
  const users = [ACCOUNT, READER].map((name) => serviceAccount(name))
  balancer = await startBalancer(BALANCER)
  const servers = [await startApiServer({ users }), await startApiServer({ users })]
  await Promise.all(servers.map(({ client }, index) => furnish(client, NODES[index] ?? '')))
  for (const [index, server] of servers.entries()) {
    const name = 'ab'[index] ?? ''
    if (name === 'a') await showServerPod(server.client, 'balancer', BALANCER.podIp)
    clusters.push({ name, server, program: start(name, server) })
  }
  const secrets = clusters.map((one) => secretFor(one))
  for (const { server } of clusters) await apply(server.client, secrets)
})
after(async () => {
  balancer.signal('SIGKILL')
  await Promise.all(clusters.map(({ program }) => program.stop()))
  await Promise.all(clusters.map(({ server }) => server.stop()))
})

/** Waits until the GlobalService in this cluster has the given status message, and returns the status. */
async function says(name: string, message: string): Promise<unknown> {
  const { server, program } = cluster(name)
  const holds = (one: Manifest | undefined) => fieldAt(one, 'status', 'message') === message
  try {
    const object = await observed(server.client, { path: GLOBAL, name: 'demo' }, holds, `${name} reports "${message}"`)
    return fieldAt(object, 'status')
  } catch (thrown) {
    throw new Error(`${String(thrown)}\n${program.lastWords()}`, { cause: thrown })
  }
}

const condition = (one: Manifest | undefined) => [fieldAt(one, 'status', 'conditions')].flat()[0]

const microTime = () => new Date().toISOString().replace('Z', '000Z')

const isUp = (one: unknown) => fieldAt(one, 'health') === 'Up'

function isProbed(one: Manifest | undefined): boolean {
  const [places, members] = [fieldAt(one, 'status', 'probeAt'), fieldAt(one, 'status', 'members')]
  return Array.isArray(places) && places.length === 1 && [members].flat().every(isUp)
}

/** Waits until this cluster has applied the health check and reports all members as up. */
async function probed(name: string): Promise<void> {
  await observed(
    cluster(name).server.client,
    { path: GLOBAL, name: 'demo' },
    isProbed,
    `${name} reports all members up`,
  )
}

/** Waits until the Ready condition has this reason, and returns its message. */
async function reason(name: string, expected: string): Promise<string> {
  const { server, program } = cluster(name)
  const holds = (one: Manifest | undefined) => fieldAt(condition(one), 'reason') === expected
  try {
    const object = await observed(server.client, { path: GLOBAL, name: 'demo' }, holds, `${name} has ${expected}`)
    return String(fieldAt(condition(object), 'message'))
  } catch (thrown) {
    throw new Error(`${String(thrown)}\n${program.lastWords()}`, { cause: thrown })
  }
}

/**
 * Waits until the Service in this cluster is annotated with this rank for the speakers, or with no rank if it is
 * omitted.
 */
async function told(name: string, rank?: string): Promise<void> {
  const address = rank && ADDRESS
  const holds = ({ metadata: { annotations = {} } }: Manifest) => {
    return annotations['fleet.metallb.io/rank'] === rank && annotations['fleet.metallb.io/address'] === address
  }
  const place = { path: SERVICES, name: 'demo' }
  await observed(
    cluster(name).server.client,
    place,
    (one) => one !== undefined && holds(one),
    `rank ${rank} in ${name}`,
  )
}

async function applyAll(object: Manifest): Promise<void> {
  for (const { server } of clusters) await server.client.apply(object)
}

async function annotate(name: string, annotations: Readonly<Record<string, string | null>>): Promise<void> {
  const content = { body: { metadata: { annotations } }, type: 'application/merge-patch+json' }
  await cluster(name).server.client.request('PATCH', `${GLOBAL}/demo`, content)
}

test("each fleet controller reports the fleet's state and publishes the rank of its routes to its speakers", async () => {
  await applyAll(failover('a', 'b'))
  for (const name of ['a', 'b']) {
    const status = await says(name, 'a serves; b stands by')
    assert.equal(fieldAt(status, 'endpoints'), 1)
    assert.equal(fieldAt(status, 'connected'), true)
    assert.equal(await reason(name, 'Ready'), '')
  }
  await told('a', '1')
  await told('b', '2')
})

test('the order of spec.clusters determines the ranks, and clusters with different specs report the mismatch', async () => {
  await cluster('a').server.client.apply(failover('b', 'a'))
  assert.match(await reason('a', 'specsDiffer'), /^cluster b has another spec\.clusters in /)
  const { spec, ...object } = failover('b', 'a')
  // This is the default value.
  await cluster('b').server.client.apply({ ...object, spec: { ...Object(spec), ttl: '10s' } })
  await reason('a', 'Ready')
  await applyAll(failover('b', 'a'))
  await told('b', '1')
  await told('a', '2')
  await applyAll(failover('a', 'b'))
  await told('a', '1')
})

test('a drained cluster gets a worse rank and keeps it when another fleet controller replica takes over', async () => {
  await annotate('a', { 'fleet.metallb.io/drain': 'true' })
  await says('b', 'b serves; a is drained')
  await told('a', '5')
  const one = cluster('a')
  const standby = start('a', one.server)
  await standby.said('another fleet controller leads')
  const { resourceVersion } = (await one.server.client.get(`${SERVICES}/demo`)).metadata
  assert.equal(await one.program.stop(), 0)
  one.program = standby
  await standby.said('leading')
  await sleep(SEVERAL_DECISIONS_MS)
  assert.equal((await one.server.client.get(`${SERVICES}/demo`)).metadata.resourceVersion, resourceVersion)
  await annotate('a', { 'fleet.metallb.io/drain': null })
  await told('a', '1')
  await says('b', 'a serves; b stands by')
  const moves = standby.lines.filter(({ event }) => event === 'trafficMoved')
  assert.deepEqual(
    moves.map(({ msg }) => msg),
    ['traffic: a serves; b stands by'],
  )
})

test('a cluster without endpoints does not serve, and the GlobalService is not Ready when no cluster serves', async () => {
  const { client } = cluster('a').server
  await client.delete(endpointSlice('demo', []))
  await says('b', 'b serves; a has no endpoints')
  await cluster('b').server.client.delete(endpointSlice('demo', []))
  assert.equal(await reason('b', 'noClusterServes'), 'no cluster serves; a and b have no endpoints')
  await cluster('b').server.client.create(endpointSlice('demo', ['n1']))
  await client.create(endpointSlice('demo', ['n1']))
  await says('b', 'a serves; b stands by')
})

test('a cluster with an unavailable API server is reported, and its status is trusted again only after its new leader has written it', async () => {
  const [one, { program }] = [cluster('a'), cluster('b')]
  const { server } = one
  await Promise.all([server.kill(), one.program.kill()])
  assert.match(await reason('b', 'clusterUnreachable'), /^cluster a cannot be reached: /)
  await says('b', 'b serves; a cannot be reached and may still announce')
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
  await until(renew, () => program.lastWords(), 30_000)
  await renew()
  assert.deepEqual(
    program.lines.slice(seen).filter(({ event }) => event === 'trafficMoved'),
    [],
  )
  one.program = start('a', server)
  await says('b', 'a serves; b stands by')
})

/**
 * Starts a cluster's backend behind its node port. Set `status` on the result to change the HTTP status of its
 * responses.
 */
async function app(name: string): Promise<{ status: number; server: Server }> {
  const { spec } = await cluster(name).server.client.get(`${SERVICES}/demo`)
  const answers = { status: 200, server: createServer((_, response) => response.writeHead(answers.status).end()) }
  const port = Number(fieldAt([fieldAt(spec, 'ports')].flat()[0], 'nodePort'))
  answers.server.listen(port, NODES[clusters.indexOf(cluster(name))])
  await once(answers.server, 'listening')
  return answers
}

test('traffic leaves a cluster that fails its health check, and returns according to the manual or timed failback policy', async () => {
  const apps = { a: await app('a'), b: await app('b') }
  try {
    const healthCheck = { http: { path: '/health' }, interval: '1s', fails: 2 }
    const { spec, ...object } = failover('a', 'b')
    await applyAll({ ...object, spec: { ...Object(spec), healthCheck, failback: 'manual' } })
    for (const { name } of clusters) await probed(name)
    const { status } = await cluster('a').server.client.get(`${GLOBAL}/demo`)
    assert.match(JSON.stringify(fieldAt(status, 'conditions')), /"reason":"failbackWithoutWitness"/)
    apps.a.status = 500
    const beganMs = performance.now()
    await told('a', '7')
    // The limit is interval × failure threshold + timeout + 1 s.
    assert.ok(performance.now() - beganMs < 4000, `${performance.now() - beganMs} ms`)
    await says('b', 'b serves; a fails the health check (the answer has status 500)')
    apps.a.status = 200
    await says('b', 'b serves; a can serve again and waits for its failback')
    await annotate('b', { 'fleet.metallb.io/drain': 'true' })
    await says('a', 'a serves; b is drained')
    await annotate('b', { 'fleet.metallb.io/drain': null })
    await says('a', 'a serves; b stands by')
    await applyAll({ ...object, spec: { ...Object(spec), healthCheck, failback: '1s' } })
    apps.a.status = 500
    await says('b', 'b serves; a fails the health check (the answer has status 500)')
    apps.a.status = 200
    await says('b', 'a serves; b stands by')
  } finally {
    for (const { server } of Object.values(apps)) server.close()
  }
  await applyAll(failover('a', 'b'))
})

test('when a cluster fails while its API server is unavailable, the next cluster announces a better route until it recovers', async () => {
  const apps = { a: await app('a'), b: await app('b') }
  const { server } = cluster('a')
  try {
    const healthCheck = { http: { path: '/health' }, interval: '1s', fails: 2 }
    const { spec, ...object } = failover('a', 'b')
    await applyAll({ ...object, spec: { ...Object(spec), healthCheck } })
    for (const { name } of clusters) await probed(name)
    await server.kill()
    await reason('b', 'clusterUnreachable')
    await says('b', 'a serves; b stands by') // Cluster a still passes its health check, so it keeps its rank.
    apps.a.status = 500
    await told('b', '0')
    await says('b', 'b serves; a fails the health check (the answer has status 500)')
    apps.a.status = 200
    await told('b', '2')
  } finally {
    await server.start()
    for (const one of Object.values(apps)) one.server.close()
  }
  await applyAll(failover('a', 'b'))
  await says('b', 'a serves; b stands by')
})

/**
 * Starts a cluster's Service `web` on a cluster-specific address. Responses have the HTTP `status` and the cluster's
 * name as body.
 */
async function web(name: string): Promise<{ status: number; server: Server }> {
  const address = NODES[clusters.indexOf(cluster(name))] ?? ''
  const { client } = cluster(name).server
  const object = service('web', { ports: [{ port: WEB_PORT }] })
  await apply(client, [object, endpointSlice('web', ['n1'])])
  await client.patchStatus(object, { loadBalancer: { ingress: [{ ip: address }] } })
  const answers = { status: 200, server: createServer((_, response) => response.writeHead(answers.status).end(name)) }
  answers.server.listen(WEB_PORT, address)
  await once(answers.server, 'listening')
  return answers
}

/** Sends a request through the balancer. Returns the name of the responding cluster and the HTTP status. */
async function visited(): Promise<string> {
  const sent = request({ host: '127.0.0.1', port: BALANCER_PORT, agent: false }).end()
  const [response] = await once(sent, 'response')
  return `${await text(response)} ${response.statusCode}`
}

async function arrive(expected: string): Promise<void> {
  const visit = async () => (await visited().catch(String)) === expected || undefined
  await until(visit, () => `no client of the balancer gets '${expected}'`, 20_000)
}

test('the balancer sends clients to another cluster when one fails its health check', async () => {
  const webs = { a: await web('a'), b: await web('b') }
  const healthCheck = { http: { path: '/' }, interval: '1s', timeout: '1s', fails: 2 }
  const spec = { clusters: [{ name: 'a' }, { name: 'b' }], policy: 'failover', healthCheck }
  const metadata = { name: 'web', namespace: 'default' }
  const object = { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
  try {
    await applyAll(object)
    await observed(cluster('a').server.client, { path: GLOBAL, name: 'web' }, isProbed, 'a reports all members up')
    await arrive('a 200')
    webs.a.status = 500
    const beganMs = performance.now()
    await arrive('b 200')
    const tookMs = performance.now() - beganMs
    // The limit is interval × failure threshold + timeout + 1 s.
    assert.ok(tookMs < 4000, `${tookMs} ms`)
    process.stdout.write(`through the balancer: ${Math.round(tookMs)} ms\n`)
    for (let count = 0; count < 50; count++) assert.equal(await visited(), 'b 200')
  } finally {
    for (const { server } of Object.values(webs)) server.close()
    for (const { server } of clusters) await server.client.delete(object)
  }
})

test('the fleet controller reports an unusable kubeconfig until it is replaced, without logging its content', async () => {
  const { server, program } = cluster('b')
  const good = secretFor(cluster('a'))
  await server.client.apply(secretFor(cluster('a'), 'expired-token'))
  assert.match(await reason('b', 'credentialsRefused'), /^cluster a refuses our credentials: /)
  await server.client.apply({ ...good, stringData: { kubeconfig: '{"token": "half-a-token' } })
  assert.match(await reason('b', 'badKubeconfig'), /^Secret cluster-a: this is no kubeconfig/)
  await server.client.apply(good)
  await says('b', 'a serves; b stands by')
  const said = JSON.stringify(program.lines)
  for (const token of ['expired-token', 'half-a-token', cluster('a').server.tokenFor(READER)])
    assert.ok(!said.includes(token))
})

const result = (word: string) => (one: Manifest | undefined) => fieldAt(one, 'status', 'result') === word

test('the fleet controller reports overlapping pools in its ConfigurationState until they are annotated as shared', async () => {
  const place = { path: '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates', name: 'fleet' }
  const { client } = cluster('a').server
  const own = pool('own', '192.0.2.0/24')
  await applyAll(own)
  const state = await observed(client, place, result('Invalid'), 'the overlap is reported')
  assert.match(
    String(fieldAt(state, 'status', 'errorSummary')),
    /"192\.0\.2\.0\/24" overlaps .+ of pool own in cluster b/,
  )
  await applyAll({ ...own, metadata: { ...own.metadata, annotations: SHARED } })
  await observed(client, place, result('Valid'), 'the overlap is no longer reported')
})

testStolenCluster(() => {
  const { server, program } = cluster('a')
  return { server, program, node: NODES[0] ?? '', address: '203.0.113.11', web: () => web('a'), arrive }
})

test('a cluster that is removed from spec.clusters stays withdrawn, even without the GlobalService, until its Service gets another address', async () => {
  const { client } = cluster('b').server
  await applyAll(failover('a'))
  await told('b', 'withdrawn')
  await says('b', 'a serves; b is not one of its clusters')
  await client.delete(secretFor(cluster('a')))
  await reason('b', 'clusterUnreachable')
  await client.delete(failover())
  await sleep(1000) // The rank must not change in this time.
  await told('b', 'withdrawn')
  await client.patchStatus(service('demo'), { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } })
  await told('b')
  await client.patchStatus(service('demo'), { loadBalancer: { ingress: [{ ip: ADDRESS }] } })
  await client.apply(secretFor(cluster('a')))
  await applyAll(failover('a', 'b'))
  await told('b', '2')
})

test('the fleet controller removes its annotations from the Service when the GlobalService is deleted', async () => {
  for (const { server } of clusters) await server.client.delete(failover())
  for (const { name } of clusters) await told(name)
})

test('the fleet controller keeps the ranks when the GlobalService CRD is deleted with all its objects', async () => {
  await applyAll(failover('a', 'b'))
  await told('a', '1')
  const { server, program } = cluster('a')
  await server.client.request('DELETE', `${DEFINITIONS}/globalservices.fleet.metallb.io`)
  await program.said('the configuration vanishes, which nobody decided: it stays in use as it was')
  await told('a', '1')
})
