// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the fleet's DNS and balancer as the chart installs them: the control key Secret, PowerDNS, HAProxy, and the
 * controllers with the chart's flags and RBAC permissions. There is no kubelet, so they run as local processes.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { createServer, get } from 'node:http'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { sleep, systemClock } from '../../../../src/lib/clock.ts'
import { asRecord, getNestedList } from '../../../../src/lib/unstructured.ts'
import { CHART_DIRECTORY, runHelm } from '../../../../tools/generate/render-chart.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser, NAMESPACE } from '../../../framework/apiserver/credentials.ts'
import { LAUNCHER, MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildEndpointSlice, buildService } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { fetchChartPrograms } from '../../../framework/netns/chart-programs.ts'
import { createServerPod, mountControlKeys, startHaproxy } from '../../../framework/netns/control-port.ts'
import { startBalancer } from '../../../framework/netns/haproxy.ts'
import type { LoggedProcess } from '../../../framework/netns/logged-process.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { startNameServer } from '../../../framework/netns/powerdns.ts'
import { run, SEARCH_PATH } from '../../../framework/netns/run-command.ts'

const VALUES = `
fleet:
  enabled: true
  cluster: a
  dns: {enabled: true, zones: [lb.example.com], nameServers: {a: 127.0.0.1, b: 198.51.100.53}}
  balancer: {enabled: true, address: 203.0.113.80, ports: {80: default/web}}
`
/**
 * Paths of objects that the chart creates. The balancer's GlobalService has its CRD in the same chart, which Helm
 * rejects on a first install.
 */
const WEBHOOKS = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/metallb-webhook-configuration'
const BALANCER = `/apis/fleet.metallb.io/v1alpha1/namespaces/${NAMESPACE}/globalservices/metallb-balancer`
const GLOBAL = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'
const PORT = 21_053
/** Two PowerDNS Pods. */
const DNS_PODS = [1, 2].map((number) => ({
  directory: createScratchDirectory('names'),
  podIp: `127.0.21.${number}`,
  address: `127.0.21.${number}`,
  port: PORT,
  apiPort: 21_080 + number,
}))
const DIG_SERVER = '@127.0.21.1'
/** A resolver to which the fleet's zone is not delegated. */
const RESOLVER = { directory: createScratchDirectory('resolver'), address: '127.0.0.1', port: 21_054, apiPort: 21_083 }
const [BALANCER_IP, BALANCER_PORT, WEB_PORT] = ['127.0.21.3', 21_080, 21_088]
/** Address of the Service `web` before and after it changes. */
const [WEB, MOVED] = ['127.0.21.4', '127.0.21.5']
const keys = createScratchDirectory('keys')
let runDirectory = ''
let server: ApiServer
const nameServers: LoggedProcess[] = []
const others: LoggedProcess[] = []
let balancer: LoggedProcess
const programs: MetallbProcess[] = []
/** The most recently started fleet controller. */
let fleetController: MetallbProcess

function install(...args: readonly string[]): void {
  runHelm(
    [...args, 'metallb', CHART_DIRECTORY, '-n', NAMESPACE, '--kubeconfig', server.kubeconfig, '--values', '-'],
    VALUES,
  )
}

/** Returns the file contents that a Pod would see when it mounts the control key Secret. */
async function readControlKeyFiles(): Promise<Readonly<Record<string, string>>> {
  const secret = await server.client.get(`/api/v1/namespaces/${NAMESPACE}/secrets/metallb-control-keys`)
  const files = Object.entries(asRecord(getNestedField(secret, 'data')))
  return Object.fromEntries(files.map(([name, data]) => [name, Buffer.from(String(data), 'base64').toString()]))
}

async function getDeployment(name: string): Promise<Manifest> {
  return await server.client.get(`/apis/apps/v1/namespaces/${NAMESPACE}/deployments/metallb-${name}`)
}

async function getFirstContainer(name: string): Promise<unknown> {
  return getNestedList(await getDeployment(name), 'spec', 'template', 'spec', 'containers')[0]
}

/** Starts a component with the service account and the DNS and balancer arguments that the chart gives it. */
async function startComponent(name: 'controller' | 'fleet', ...more: readonly string[]): Promise<MetallbProcess> {
  const args = getNestedList(await getFirstContainer(name), 'args').map(String)
  runDirectory = createScratchDirectory('run')
  const started = new MetallbProcess([
    name === 'fleet' ? 'fleet-controller' : name,
    `--kubeconfig=${server.createKubeconfig(`metallb-${name}`)}`,
    '--port=0',
    '--health-probe-port=0',
    `--run-dir=${runDirectory}`,
    ...args.filter((arg) => /^--(?:dns-|balancer|control-)/.test(arg)),
    ...more,
  ])
  programs.push(started)
  return started
}

async function startFleetController(pod: string): Promise<MetallbProcess> {
  const resolver = `--dns-resolver=${RESOLVER.address}:${RESOLVER.port}`
  return await startComponent('fleet', '--cluster=a', `--pod-name=${pod}`, `--control-keys=${keys}`, resolver)
}

/** Runs the chart's readiness probe for each PowerDNS Pod, and returns whether each one passed. */
async function runReadinessProbes(): Promise<readonly boolean[]> {
  const command = getNestedList(await getFirstContainer('dns'), 'readinessProbe', 'exec', 'command').map(String)
  const withChartPrograms = ['env', `PATH=${fetchChartPrograms()}:${SEARCH_PATH}`]
  const probes = DNS_PODS.map(({ directory }) =>
    run([...withChartPrograms, ...command.map((argument) => argument.replace('/var/lib/powerdns', directory))]),
  )
  return (await Promise.allSettled(probes)).map(({ status }) => status === 'fulfilled')
}

function buildGlobalService(name: string, ...hostnames: readonly string[]): Manifest {
  const metadata = { name, namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec: { hostnames } }
}

before(async () => {
  server = await startApiServer({
    users: ['metallb-fleet', 'metallb-controller'].map((name) => createServiceAccountUser(name)),
  })
  await server.client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: NAMESPACE } })
  install('install')
  const controller = await startComponent('controller', '--webhook-mode=disabled')
  await controller.waitForLog(
    ({ level, object }) => level === 'info' && object === `Secret/${NAMESPACE}/metallb-control-keys`,
  )
  await controller.stop()
  await mountControlKeys(keys, await readControlKeyFiles())
  for (const pod of DNS_PODS) {
    nameServers.push(await startNameServer({ ...pod, keys }))
    others.push(startHaproxy({ ...pod, keys }, `127.0.0.1:${pod.apiPort}`))
    await createServerPod(server.client, 'dns', pod.podIp)
  }
  others.push(await startNameServer({ ...RESOLVER, keys }))
  const ports = { [`${BALANCER_IP}:${BALANCER_PORT}`]: `80:default:web:${WEB_PORT}` }
  balancer = await startBalancer({ directory: createScratchDirectory('balancer'), keys, podIp: BALANCER_IP, ports })
  await createServerPod(server.client, 'balancer', BALANCER_IP)
})
after(async () => {
  await Promise.all(programs.map((one) => one.stop()))
  for (const one of [...nameServers, ...others, balancer]) one.signal('SIGKILL')
  await server.stop()
})

function getReadyCondition(one: Manifest | undefined): unknown {
  return [getNestedField(one, 'status', 'conditions')].flat()[0]
}

/** Waits until the Ready condition of a GlobalService has this reason, and returns its message. */
async function waitForReadyReason(name: string, reason: string): Promise<string> {
  const holds = (one: Manifest | undefined) => getNestedField(getReadyCondition(one), 'reason') === reason
  const found = await waitForObject(server.client, { path: GLOBAL, name }, holds, `${name} has the reason ${reason}`)
  return String(getNestedField(getReadyCondition(found), 'message'))
}

test('PowerDNS Pods become ready once they have their zone, even without any GlobalService', async () => {
  assert.deepEqual(await runReadinessProbes(), [false, false])
  fleetController = await startFleetController('fleet-1')
  await pollUntil(
    async () => (await runReadinessProbes()).every(Boolean) || undefined,
    () => `a Pod is not ready; ${fleetController.formatLogTail()}`,
    30_000,
  )
  const digCommand = ['dig', DIG_SERVER, '-p', String(PORT), 'lb.example.com', 'NS', '+short']
  assert.match(await run(digCommand), /^ns-b\.lb\.example\.com\.$/m)
})

async function createServingService(name: string): Promise<void> {
  await applyManifests(server.client, [buildService(name), buildEndpointSlice(name, ['node'])])
  // Write the status in place of the controller, which does not run here.
  await server.client.patchStatus(buildService(name), { loadBalancer: { ingress: [{ ip: '192.0.2.10' }] } })
}

test('PowerDNS resolves the hostname of a GlobalService to the address of its Service', async () => {
  await createServingService('shop')
  await applyManifests(server.client, [buildGlobalService('shop', 'shop.lb.example.com')])
  const digCommand = ['dig', DIG_SERVER, '-p', String(PORT), 'shop.lb.example.com', '+short']
  const isThere = async () => (await run(digCommand)).trim() === '192.0.2.10' || undefined
  await pollUntil(isThere, () => `there is no answer; ${fleetController.formatLogTail()}`, 30_000)
})

test('a duplicate hostname or one outside all zones is reported only on the offending GlobalService', async () => {
  for (const name of ['too-late', 'out']) await createServingService(name)
  await applyManifests(server.client, [
    buildGlobalService('too-late', 'shop.lb.example.com'),
    buildGlobalService('out', 'shop.example.org'),
  ])

  assert.match(
    await waitForReadyReason('too-late', 'HostnameConflict'),
    mention('GlobalService default/shop', 'shop.lb.example.com'),
  )
  assert.match(await waitForReadyReason('out', 'HostnameInNoZone'), mention('shop.example.org'))

  const shop = await server.client.get(`${GLOBAL}/shop`)
  assert.doesNotMatch(String(getNestedField(getReadyCondition(shop), 'reason')), /HostnameConflict|HostnameInNoZone/)
  assert.doesNotMatch(String(getNestedField(getReadyCondition(shop), 'message')), mention('shop.lb.example.com'))
})

test('metallb fleet dns prints the delegation records for the parent zone', () => {
  const output = execFileSync(LAUNCHER, ['fleet', 'dns', '--run-dir', runDirectory], { encoding: 'utf8' })
  assert.ok(output.includes('\nlb.example.com. 3600 IN NS ns-b.lb.example.com.\n'), output)
  assert.ok(output.includes('forward . 127.0.0.1 198.51.100.53 {'), output)
})

/** Returns the address, or the error, that a client of `web` gets from each PowerDNS Pod and through HAProxy. */
async function queryAllPaths(): Promise<string> {
  const byName = DNS_PODS.map(async ({ address }) => {
    const resolver = new Resolver({ timeout: 5000, tries: 1 })
    resolver.setServers([`${address}:${PORT}`])
    return await resolver.resolve4('web.lb.example.com')
  })
  const sent = get({ host: BALANCER_IP, port: BALANCER_PORT, agent: false, signal: AbortSignal.timeout(5000) })
  const byBalancer = once(sent, 'response').then(([response]) => text(response))
  return (await Promise.all([...byName, byBalancer].map((lookup) => lookup.catch(String)))).join(' ')
}

const formatAllPaths = (ip: string) => [ip, ip, ip].join(' ')

async function moveServiceAddress(ip: string): Promise<void> {
  await server.client.patchStatus(buildService('web'), { loadBalancer: { ingress: [{ ip }] } })
  const isThere = async () => (await queryAllPaths()) === formatAllPaths(ip) || undefined
  await pollUntil(
    isThere,
    () => `DNS and balancer do not all lead to ${ip}; ${fleetController.formatLogTail()}`,
    30_000,
  )
}

test('no DNS query or HTTP request fails while the fleet controller is replaced or restarted', async (context) => {
  for (const ip of [WEB, MOVED]) {
    const web = createServer((_, response) => response.end(ip)).listen(WEB_PORT, ip)
    context.after(() => web.close())
  }
  await applyManifests(server.client, [
    buildService('web'),
    buildEndpointSlice('web', ['node']),
    buildGlobalService('web', 'web.lb.example.com'),
  ])
  await moveServiceAddress(WEB)

  // Clients use all paths while the fleet controller is first replaced and then restarted.
  const [seen, done] = [[] as string[], new AbortController()]
  const polling = (async () => {
    for (; !done.signal.aborted; await sleep(systemClock, 10)) seen.push(await queryAllPaths())
  })()

  try {
    const old = fleetController
    fleetController = await startFleetController('fleet-2')
    await fleetController.waitForLog(({ code }) => code === 'hostnameConflict') // It has evaluated the GlobalServices.
    await old.stop()
    await fleetController.waitForLog('leading')

    await fleetController.stop()
    fleetController = await startFleetController('fleet-3')
    await fleetController.waitForLog('leading')
    await sleep(systemClock, 300)
  } finally {
    done.abort()
    await polling
  }

  assert.deepEqual(new Set(seen), new Set([formatAllPaths(WEB)]))
  context.diagnostic(`${seen.length} rounds, each through both PowerDNS Pods and HAProxy`)

  await moveServiceAddress(MOVED)
})

test("helm upgrade leaves PowerDNS, HAProxy, their keys and the balancer's GlobalService unchanged", async () => {
  const made = await readControlKeyFiles()
  const { metadata } = await server.client.get(BALANCER)
  // Set the webhook path in place of the controllers, which do not run here.
  const path = { webhooks: [{ name: 'comparisonwebhook.metallb.io', clientConfig: { service: { path: '/secret' } } }] }
  const content = { body: path, type: 'application/strategic-merge-patch+json' }
  const filled = await server.client.request('PATCH', `${WEBHOOKS}?fieldManager=MetalLB`, content)

  install('upgrade', '--set', 'image.tag=v9')

  const found = await Promise.all(['dns', 'balancer', 'fleet'].map(getDeployment))
  assert.deepEqual(
    found.map((one) => getNestedField(one, 'metadata', 'generation')),
    [1, 1, 2],
  )

  const kept = await server.client.get(WEBHOOKS)
  assert.deepEqual(
    getNestedField(kept, 'webhooks'),
    getNestedField(filled, 'webhooks'),
    'Helm keeps the secret webhook path',
  )
  assert.equal((await server.client.get(BALANCER)).metadata.uid, metadata.uid)

  assert.deepEqual(await readControlKeyFiles(), made)
  const [, key = ''] = /^api-key=(\w{40})\n$/.exec(made['pdns.conf'] ?? '') ?? []
  assert.notEqual(key, '')
  assert.ok(!fleetController.lines.some((line) => JSON.stringify(line).includes(key)), 'the key is never logged')
})

/** The message of the Ready condition has one line for each problem. Its reason names only the first. */
function hasHaproxyAsFurtherProblem(one: Manifest | undefined): boolean {
  const [, ...furtherProblems] = String(getNestedField(getReadyCondition(one), 'message')).split('\n')
  return furtherProblems.some((line) => mention('cannot update HAProxy', 'Pod balancer').test(line))
}

test('GlobalServices report an undelegated zone and unreachable HAProxy and PowerDNS Pods', async () => {
  balancer.signal('SIGKILL')
  const message = await waitForReadyReason('shop', 'ZoneNotDelegated')
  assert.match(message, mention('resolve lb.example.com', 'lb.example.com. 3600 IN', 'NS'))

  // A second problem changes only the condition's message, and such a change is written at most every 30 s.
  await waitForObjects(server.client, GLOBAL, {
    holds: (objects) => hasHaproxyAsFurtherProblem(objects.get('web')),
    what: 'web reports the unreachable HAProxy',
    deadlineMs: 45_000,
  })

  nameServers[1]?.signal('SIGKILL')
  assert.match(await waitForReadyReason('shop', 'DnsUnreachable'), mention('records of lb.example.com'))
})
