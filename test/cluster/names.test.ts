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
import { startBalancer } from '../../lab/balancer.ts'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply } from '../../lab/cluster/apply.ts'
import { NAMESPACE, serviceAccount } from '../../lab/cluster/credentials.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { endpointSlice, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { ClusterProgram, LAUNCHER } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { run } from '../../lab/command.ts'
import { mountControlKeys, showServerPod, startHaproxy } from '../../lab/control-port.ts'
import { startNameServer } from '../../lab/name-server.ts'
import type { Program } from '../../lab/program.ts'
import { until } from '../../lab/wait.ts'
import { sleep, systemClock } from '../../src/lib/clock.ts'
import { fieldsOf, listAt } from '../../src/lib/unchecked.ts'
import { CHART, helm } from '../../tools/chart.ts'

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
  directory: scratchDirectory('names'),
  podIp: `127.0.21.${number}`,
  address: `127.0.21.${number}`,
  port: PORT,
  apiPort: 21_080 + number,
}))
const AT = '@127.0.21.1'
/** A resolver to which the fleet's zone is not delegated. */
const RESOLVER = { directory: scratchDirectory('resolver'), address: '127.0.0.1', port: 21_054, apiPort: 21_083 }
const [BALANCER_IP, BALANCER_PORT, WEB_PORT] = ['127.0.21.3', 21_080, 21_088]
/** Address of the Service `web` before and after it changes. */
const [WEB, MOVED] = ['127.0.21.4', '127.0.21.5']
const keys = scratchDirectory('keys')
let runDirectory = ''
let server: ApiServer
const nameServers: Program[] = []
const others: Program[] = []
let balancer: Program
const programs: ClusterProgram[] = []
/** The most recently started fleet controller. */
let program: ClusterProgram

function install(...args: readonly string[]): void {
  helm([...args, 'metallb', CHART, '-n', NAMESPACE, '--kubeconfig', server.kubeconfig, '--values', '-'], VALUES)
}

/** Returns the file contents that a Pod would see when it mounts the control key Secret. */
async function secretFiles(): Promise<Readonly<Record<string, string>>> {
  const secret = await server.client.get(`/api/v1/namespaces/${NAMESPACE}/secrets/metallb-control-keys`)
  const files = Object.entries(fieldsOf(fieldAt(secret, 'data')))
  return Object.fromEntries(files.map(([name, data]) => [name, Buffer.from(String(data), 'base64').toString()]))
}

async function deployment(name: string): Promise<Manifest> {
  return await server.client.get(`/apis/apps/v1/namespaces/${NAMESPACE}/deployments/metallb-${name}`)
}

async function containerOf(name: string): Promise<unknown> {
  return listAt(await deployment(name), 'spec', 'template', 'spec', 'containers')[0]
}

/** Starts a component with the service account and the DNS and balancer arguments that the chart gives it. */
async function start(name: 'controller' | 'fleet', ...more: readonly string[]): Promise<ClusterProgram> {
  const args = listAt(await containerOf(name), 'args').map(String)
  runDirectory = scratchDirectory('run')
  const started = new ClusterProgram([
    name === 'fleet' ? 'fleet-controller' : name,
    `--kubeconfig=${server.kubeconfigFor(`metallb-${name}`)}`,
    '--port=0',
    '--health-probe-port=0',
    `--run-dir=${runDirectory}`,
    ...args.filter((arg) => /^--(?:dns-|balancer|control-)/.test(arg)),
    ...more,
  ])
  programs.push(started)
  return started
}

async function startFleetController(pod: string): Promise<ClusterProgram> {
  const resolver = `--dns-resolver=${RESOLVER.address}:${RESOLVER.port}`
  return await start('fleet', '--cluster=a', `--pod-name=${pod}`, `--control-keys=${keys}`, resolver)
}

/** Runs the chart's readiness probe for each PowerDNS Pod, and returns whether each one passed. */
async function readiness(): Promise<readonly boolean[]> {
  const command = listAt(await containerOf('dns'), 'readinessProbe', 'exec', 'command').map(String)
  const probes = DNS_PODS.map(({ directory }) =>
    run(command.map((word) => word.replace('/var/lib/powerdns', directory))),
  )
  return (await Promise.allSettled(probes)).map(({ status }) => status === 'fulfilled')
}

function globalService(name: string, ...hostnames: readonly string[]): Manifest {
  const metadata = { name, namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec: { hostnames } }
}

before(async () => {
  server = await startApiServer({ users: ['metallb-fleet', 'metallb-controller'].map((name) => serviceAccount(name)) })
  await server.client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: NAMESPACE } })
  install('install')
  const controller = await start('controller', '--webhook-mode=disabled', '--page-port=0')
  await controller.said('created the Secret of the control ports')
  await controller.stop()
  await mountControlKeys(keys, await secretFiles())
  for (const pod of DNS_PODS) {
    nameServers.push(await startNameServer({ ...pod, keys }))
    others.push(startHaproxy({ ...pod, keys }, `127.0.0.1:${pod.apiPort}`))
    await showServerPod(server.client, 'dns', pod.podIp)
  }
  others.push(await startNameServer({ ...RESOLVER, keys }))
  const ports = { [`${BALANCER_IP}:${BALANCER_PORT}`]: `80:default:web:${WEB_PORT}` }
  balancer = await startBalancer({ directory: scratchDirectory('balancer'), keys, podIp: BALANCER_IP, ports })
  await showServerPod(server.client, 'balancer', BALANCER_IP)
})
after(async () => {
  await Promise.all(programs.map((one) => one.stop()))
  for (const one of [...nameServers, ...others, balancer]) one.signal('SIGKILL')
  await server.stop()
})

function conditionOf(one: Manifest | undefined): unknown {
  return [fieldAt(one, 'status', 'conditions')].flat()[0]
}

/** Waits until the Ready condition of a GlobalService has this reason, and returns its message. */
async function ready(name: string, reason: string): Promise<string> {
  const holds = (one: Manifest | undefined) => fieldAt(conditionOf(one), 'reason') === reason
  const found = await observed(server.client, { path: GLOBAL, name }, holds, `${name} has the reason ${reason}`)
  return String(fieldAt(conditionOf(found), 'message'))
}

test('PowerDNS Pods become ready once they have their zone, even without any GlobalService', async () => {
  assert.deepEqual(await readiness(), [false, false])
  program = await startFleetController('fleet-1')
  await until(
    async () => (await readiness()).every(Boolean) || undefined,
    () => `a Pod is not ready; ${program.lastWords()}`,
    30_000,
  )
  const ask = ['dig', AT, '-p', String(PORT), 'lb.example.com', 'NS', '+short']
  assert.match(await run(ask), /^ns-b\.lb\.example\.com\.$/m)
})

test('PowerDNS resolves the hostname of a GlobalService to the address of its Service', async () => {
  await apply(server.client, [service('shop'), endpointSlice('shop', ['node'])])
  // Write the status in place of the controller, which does not run here.
  await server.client.patchStatus(service('shop'), { loadBalancer: { ingress: [{ ip: '192.0.2.10' }] } })
  await apply(server.client, [globalService('shop', 'shop.lb.example.com')])
  const ask = ['dig', AT, '-p', String(PORT), 'shop.lb.example.com', '+short']
  const isThere = async () => (await run(ask)).trim() === '192.0.2.10' || undefined
  await until(isThere, () => `there is no answer; ${program.lastWords()}`, 30_000)
})

test('a duplicate hostname or one outside all zones is reported only on the offending GlobalService', async () => {
  await apply(server.client, [
    globalService('too-late', 'shop.lb.example.com'),
    globalService('out', 'shop.example.org'),
  ])
  assert.match(
    await ready('too-late', 'hostnameTaken'),
    /^GlobalService default\/shop is older and has shop\.lb\.example\.com/,
  )
  assert.match(await ready('out', 'hostnameInNoZone'), /^shop\.example\.org is in no zone/)
  const shop = await server.client.get(`${GLOBAL}/shop`)
  assert.doesNotMatch(JSON.stringify(fieldAt(shop, 'status', 'conditions')), /hostname/)
})

test('metallb fleet dns prints the delegation records for the parent zone', () => {
  const said = execFileSync(LAUNCHER, ['fleet', 'dns', '--run-dir', runDirectory], { encoding: 'utf8' })
  assert.ok(said.includes('\nlb.example.com. 3600 IN NS ns-b.lb.example.com.\n'), said)
  assert.ok(said.includes('forward . 127.0.0.1 198.51.100.53 {'), said)
})

/** Returns the address, or the error, that a client of `web` gets from each PowerDNS Pod and through HAProxy. */
async function visit(): Promise<string> {
  const byName = DNS_PODS.map(async ({ address }) => {
    const resolver = new Resolver({ timeout: 5000, tries: 1 })
    resolver.setServers([`${address}:${PORT}`])
    return await resolver.resolve4('web.lb.example.com')
  })
  const sent = get({ host: BALANCER_IP, port: BALANCER_PORT, agent: false, signal: AbortSignal.timeout(5000) })
  const byBalancer = once(sent, 'response').then(([response]) => text(response))
  return (await Promise.all([...byName, byBalancer].map((way) => way.catch(String)))).join(' ')
}

const allAt = (ip: string) => [ip, ip, ip].join(' ')

async function moveTo(ip: string): Promise<void> {
  await server.client.patchStatus(service('web'), { loadBalancer: { ingress: [{ ip }] } })
  const isThere = async () => (await visit()) === allAt(ip) || undefined
  await until(isThere, () => `DNS and balancer do not all lead to ${ip}; ${program.lastWords()}`, 30_000)
}

test('no DNS query or HTTP request fails while the fleet controller is replaced or restarted', async (context) => {
  for (const ip of [WEB, MOVED]) {
    const web = createServer((_, response) => response.end(ip)).listen(WEB_PORT, ip)
    context.after(() => web.close())
  }
  await apply(server.client, [
    service('web'),
    endpointSlice('web', ['node']),
    globalService('web', 'web.lb.example.com'),
  ])
  await moveTo(WEB)
  const [seen, done] = [[] as string[], new AbortController()]
  const visiting = (async () => {
    for (; !done.signal.aborted; await sleep(systemClock, 10)) seen.push(await visit())
  })()
  try {
    const old = program
    program = await startFleetController('fleet-2')
    await program.said(({ code }) => code === 'hostnameTaken') // It has evaluated the GlobalServices.
    await old.stop()
    await program.said('leading')
    await program.stop()
    program = await startFleetController('fleet-3')
    await program.said('leading')
    await sleep(systemClock, 300)
  } finally {
    done.abort()
    await visiting
  }
  assert.deepEqual(new Set(seen), new Set([allAt(WEB)]))
  context.diagnostic(`${seen.length} rounds, each through both PowerDNS Pods and HAProxy`)
  await moveTo(MOVED)
})

test("helm upgrade leaves PowerDNS, HAProxy, their keys and the balancer's GlobalService unchanged", async () => {
  const made = await secretFiles()
  const { metadata } = await server.client.get(BALANCER)
  // Set the webhook path in place of the controllers, which do not run here.
  const path = { webhooks: [{ name: 'comparisonwebhook.metallb.io', clientConfig: { service: { path: '/secret' } } }] }
  const content = { body: path, type: 'application/strategic-merge-patch+json' }
  const filled = await server.client.request('PATCH', `${WEBHOOKS}?fieldManager=MetalLB`, content)
  install('upgrade', '--set', 'image.tag=v9')
  const found = await Promise.all(['dns', 'balancer', 'fleet'].map(deployment))
  assert.deepEqual(
    found.map((one) => fieldAt(one, 'metadata', 'generation')),
    [1, 1, 2],
  )
  const kept = await server.client.get(WEBHOOKS)
  assert.deepEqual(fieldAt(kept, 'webhooks'), fieldAt(filled, 'webhooks'), 'Helm keeps the secret webhook path')
  assert.equal((await server.client.get(BALANCER)).metadata.uid, metadata.uid)
  assert.deepEqual(await secretFiles(), made)
  const [, key = ''] = /^api-key=(\w{40})\n$/.exec(made['pdns.conf'] ?? '') ?? []
  assert.notEqual(key, '')
  assert.ok(!program.lines.some((line) => JSON.stringify(line).includes(key)), 'the key is never logged')
})

const namesHaproxy = (one: Manifest | undefined) =>
  /\nHAProxy takes no orders.*: Pod balancer-/.test(String(fieldAt(conditionOf(one), 'message')))

test('GlobalServices report an undelegated zone and unreachable HAProxy and PowerDNS Pods', async () => {
  balancer.signal('SIGKILL')
  const message = await ready('shop', 'zoneNotDelegated')
  assert.match(message, /^clients do not find lb\.example\.com: .* needs: lb\.example\.com\. 3600 IN NS /)
  await observed(server.client, { path: GLOBAL, name: 'web' }, namesHaproxy, 'web reports the unreachable HAProxy')
  nameServers[1]?.signal('SIGKILL')
  assert.match(await ready('shop', 'dnsUnreachable'), /^the names of lb\.example\.com stay as they are: /)
})
