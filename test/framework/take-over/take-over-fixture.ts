// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture for the migration from MetalLB: an e2e cluster with two routers, an upstream MetalLB release, and
 * clients that connect over Layer 2 and BGP.
 */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { stringify } from 'yaml'
import { quoteShellArgument } from '../../../src/lib/shell-argument.ts'
import type { ApiServer } from '../apiserver/api-server.ts'
import { runKubectl } from '../apiserver/kubectl.ts'
import { getNestedField } from '../apiserver/nested-field.ts'
import { buildE2eCluster, type E2eCluster } from '../cluster/e2e-cluster.ts'
import { applyDemoManifest, applyYaml, E2E_TIMEOUT_MS, waitForReadyPods } from '../cluster/e2e-fixture.ts'
import { mention } from '../mention.ts'
import { addHosts } from '../netns/bridge-network.ts'
import type { HostConfig, NetnsHost } from '../netns/netns-host.ts'
import { pollUntil } from '../netns/poll.ts'
import { run } from '../netns/run-command.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'
import { countBursts, type LostRequest, TrafficGenerator, type TrafficStats } from '../netns/traffic-generator.ts'
import { BirdRouter } from '../routers/bird.ts'
import { FrrRouter } from '../routers/frr.ts'
import { RouteMonitor } from '../routers/route-monitor.ts'
import type { TestRouter } from '../routers/router.ts'
import { BIRD_ECMP_CONFIG, buildRouterHostPlan } from '../routers/router-hosts.ts'
import { buildFrrImage, UPSTREAM_STUB_CHART } from './upstream-release-fixture.ts'

const ROOT = join(import.meta.dirname, '../../..')
/** The Service addresses, one for Layer 2 and one for BGP. */
export const L2_SERVICE_IP = '192.168.1.240'
export const BGP_SERVICE_IP = '198.51.100.1'
const ROUTERS = ['192.168.1.1', '192.168.1.2']
/** BFD's timers are long enough for a busy machine. The hold time is short, so that a dead node's session ends soon. */
const ROUTER_SESSION = {
  remoteAs: 64_500,
  families: ['ipv4'],
  isPassive: true,
  holdS: 15,
  bfd: { intervalMs: 1000, multiplier: 5 },
} as const
const RANGE = '198.51.100.0/24'
/** Linux's default ip_local_port_range. */
const EPHEMERAL_PORTS = { first: 32_768, last: 60_999 }
const PORTS_PER_BLOCK = 64
/** At 10 ms, the client falls seconds behind while Pods start on two busy cores, and its requests time out. */
const REQUEST_INTERVAL_MS = 100
/** Long enough for a stall of the machine, which runs a whole cluster. It also lets the kernel retransmit a SYN. */
const REQUEST_TIMEOUT_MS = 3000
/** Allowance for how late a busy machine observes a path change or a response. */
const TIMING_SLACK_MS = 500
const { version: PACKAGE_VERSION }: { version: string } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))

export type MigrationFixture = E2eCluster &
  Readonly<{
    routers: readonly TestRouter[]
    /** Monitors each router's route to the BGP Service address. */
    routeMonitors: readonly RouteMonitor[]
    /**
     * The host that sends continuous ARP probes. It is separate from the client, whose kernel would learn from replies
     * that a real client never requests.
     */
    probeHost: NetnsHost
  }>

export async function createMigrationFixture(): Promise<MigrationFixture> {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  const archives = [await buildFrrImage(directory)]
  const cluster = await buildE2eCluster(directory, (line) => process.stdout.write(`${line}\n`), { archives })
  const routers = await startRouters(
    directory,
    cluster.nodes.map(({ host }) => host.config.address),
  )
  await routeBySourcePort(cluster.client)
  const routeMonitors = routers.map(({ host }) => new RouteMonitor(host, BGP_SERVICE_IP))
  const [probeHost] = await addHosts([PROBE_HOST])
  assert(probeHost)
  const fixture = { ...cluster, routers, routeMonitors, probeHost }
  await runKubectl(fixture, 'create', 'namespace', 'metallb-system')
  await applyDemoManifest(fixture, 'web.yaml')
  await waitForReadyPods(fixture, 'deployments', 'web', 3)
  return fixture
}

/**
 * Spreads the client's connections over both routers, in alternating blocks of source ports. With a multipath route,
 * Linux can send a connection's reset through the other router, which may choose another node. A SYN that meets a Pod's
 * TIME_WAIT socket then hangs, because only that reset removes the socket.
 */
async function routeBySourcePort(client: NetnsHost): Promise<void> {
  const commands = [`route add ${RANGE} via ${ROUTERS[0]}`, `route add ${RANGE} via ${ROUTERS[1]} table 2`]
  for (let port = EPHEMERAL_PORTS.first; port <= EPHEMERAL_PORTS.last; port += 2 * PORTS_PER_BLOCK) {
    commands.push(`rule add sport ${port}-${port + PORTS_PER_BLOCK - 1} table 2`)
  }
  await client.run(['ip', '-batch', '-'], commands.join('\n'))
}

/** Starts one FRR and one BIRD router, because they reject a second session from a node in different ways. */
async function startRouters(directory: string, nodes: readonly string[]): Promise<TestRouter[]> {
  const hosts = await addHosts(ROUTERS.map(buildRouterHostPlan))
  await run(['mount', '-t', 'tmpfs', 'lab', '/var/tmp']) // FRR stores its crash logs there.
  const routers = hosts.map((host, index) => createRouter(host, { directory, isBird: index === 1 }))
  for (const router of routers) {
    const { address } = router.host.config
    const neighbors = nodes.map((node) => {
      return { ...ROUTER_SESSION, address: node, localAddress: address }
    })
    const extra = router.kind === 'bird' ? BIRD_ECMP_CONFIG : FRR_EXTRA
    await router.start({ asn: 64_501, routerId: address, neighbors, extra })
  }
  return routers
}

const FRR_EXTRA = [' address-family ipv4 unicast', '  maximum-paths 8', ' exit-address-family']

function createRouter(
  host: NetnsHost,
  { directory, isBird }: Readonly<{ directory: string; isBird: boolean }>,
): TestRouter {
  // FRR's daemons run as separate users, which cannot access the test's directory.
  const options = { host, directory: isBird ? join(directory, host.name) : join('/run', host.name), name: host.name }
  mkdirSync(options.directory)
  return isBird ? new BirdRouter(options) : new FrrRouter(options, ['zebra', 'bfdd'])
}

const PROBE_HOST: HostConfig = {
  name: 'onlooker',
  address: '192.168.1.101',
  mac: '02:00:00:00:01:01',
  loopbackAddresses: [],
  routes: [],
  sysctls: {},
}

/** Returns the addresses of the next hops that a router has for an address. */
export async function listNextHops({ host }: TestRouter, ip: string): Promise<string[]> {
  const text = await host.run(['ip', '-j', 'route', 'show', ip])
  const routes: { gateway?: string; nexthops?: { gateway: string }[] }[] = JSON.parse(text)
  return routes.flatMap((route) => route.nexthops ?? [route]).flatMap(({ gateway }) => gateway ?? [])
}

/** Returns the number of next hops that a router has for the BGP Service address. */
export async function countNextHops(router: TestRouter): Promise<number> {
  return (await listNextHops(router, BGP_SERVICE_IP)).length
}

/** Waits until every router has `count` next hops for the BGP Service address. */
export async function waitForNextHops({ routers }: MigrationFixture, count: number): Promise<void> {
  const hops = async () => await Promise.all(routers.map(countNextHops))
  await pollUntil(
    async () => ((await hops()).every((item) => item === count) ? true : undefined),
    async () =>
      `expected each router to reach ${BGP_SERVICE_IP} through ${count} nodes, not ${(await hops()).join(' and ')}`,
    E2E_TIMEOUT_MS,
  )
}

/** Starts sending requests from the client to `url`, and resolves once responses arrive. */
export async function startTraffic({ client }: E2eCluster, url: string): Promise<TrafficGenerator> {
  const traffic = new TrafficGenerator(client, url, REQUEST_INTERVAL_MS, REQUEST_TIMEOUT_MS)
  await traffic.start()
  return traffic
}

/** Asserts that requests were lost only while their path changed, and in at most one burst for each change. */
export function assertLossOnlyAtPathChanges(fixture: MigrationFixture, layer2: TrafficStats, bgp: TrafficStats): void {
  const moves = fixture.neighbors.listMacChangeTimes(L2_SERVICE_IP, 0)
  const reroutes = fixture.routeMonitors.flatMap(({ changes }) => changes.map(({ atMs }) => atMs))
  for (const { name, losses, changesMs } of [
    { name: 'Layer 2', losses: layer2.losses, changesMs: moves },
    { name: 'BGP', losses: bgp.losses, changesMs: reroutes },
  ]) {
    const findChanges = ({ sentMs, endMs }: LostRequest) =>
      changesMs.filter((atMs) => sentMs - TIMING_SLACK_MS < atMs && atMs < endMs + TIMING_SLACK_MS)
    const unexplained = losses.find((loss) => findChanges(loss).length === 0)
    assert.ok(!unexplained, `${name} lost a request without a path change: ${JSON.stringify(unexplained)}`)
    const [bursts, changes] = [countBursts(losses), new Set(losses.flatMap(findChanges)).size]
    assert.ok(bursts <= changes, `${name} lost requests in ${bursts} bursts, around only ${changes} path changes`)
  }
}

/** Returns the NodePort URL of the web Service, which works without any speaker. */
export async function getNodePortUrl(fixture: E2eCluster): Promise<string> {
  const port = await runKubectl(fixture, 'get', 'service', 'web', '-o', 'jsonpath={.spec.ports[0].nodePort}')
  return `http://${fixture.nodes[0]?.host.config.address}:${port}/`
}

const PEERS = ROUTERS.map((peerAddress, index) => ({
  apiVersion: 'metallb.io/v1beta2',
  kind: 'BGPPeer',
  metadata: { name: `router-${index + 1}`, namespace: 'metallb-system' },
  spec: { myASN: 64_500, peerASN: 64_501, peerAddress },
}))
const buildMetallbObject = (kind: string, name: string, spec: object) => {
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name, namespace: 'metallb-system' }, spec }
}
const POOLS = [
  buildMetallbObject('IPAddressPool', 'near', { addresses: [`${L2_SERVICE_IP}-192.168.1.250`] }),
  buildMetallbObject('L2Advertisement', 'near', { ipAddressPools: ['near'] }),
  buildMetallbObject('IPAddressPool', 'far', { addresses: [RANGE], autoAssign: false }),
  buildMetallbObject('BGPAdvertisement', 'far', { ipAddressPools: ['far'] }),
]
export const MIGRATION_CONFIG = [...POOLS, ...PEERS]
const buildService = (name: string, annotations: object = {}) => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'default', annotations },
  spec: { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 80, targetPort: 8080 }] },
})
/** The BGP Service. The Layer 2 Service, web, gets the first free address. */
export const BGP_SERVICE = buildService('far', { 'metallb.io/loadBalancerIPs': BGP_SERVICE_IP })

export async function applyObjects(fixture: E2eCluster, objects: readonly object[]): Promise<void> {
  await applyYaml(fixture, objects.map((object) => stringify(object)).join('---\n'))
}

/** Applies the ConfigMap of objects that the stub upstream speakers read instead of querying the API server. */
export async function applyUpstreamSpeakerObjects(fixture: E2eCluster): Promise<void> {
  const nodes = fixture.nodes.map(({ name, host }) => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, labels: { 'kubernetes.io/hostname': name } },
    status: { addresses: [{ type: 'InternalIP', address: host.config.address }] },
  }))
  const l2Service = { ...buildService('web'), status: { loadBalancer: { ingress: [{ ip: L2_SERVICE_IP }] } } }
  const slice = {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'web', namespace: 'default', labels: { 'kubernetes.io/service-name': 'web' } },
    addressType: 'IPv4',
    ports: [{ port: 8080 }],
    endpoints: fixture.nodes.map(({ name }, index) => {
      return { addresses: [`10.244.${index + 1}.2`], nodeName: name, conditions: { ready: true } }
    }),
  }
  const text = [...nodes, ...POOLS.slice(0, 2), l2Service, slice].map((object) => stringify(object)).join('---\n')
  const metadata = { name: 'old-objects', namespace: 'metallb-system' }
  await applyObjects(fixture, [{ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { 'objects.yaml': text } }])
}

/** The API server for Helm and kubectl, and a directory for their files. */
export type AdminEnvironment = Readonly<{ server: ApiServer; directory: string }>

/** Returns a command line with the environment of an administrator who has Helm, kubectl and the kubectl-metallb plugin. */
function buildAdminCommand(
  { server, directory }: AdminEnvironment,
  helmPath: string,
  command: readonly string[],
): readonly string[] {
  const homes = ['CACHE', 'CONFIG', 'DATA'].map((name) => `HELM_${name}_HOME=${join(directory, 'helm')}`)
  const path = [dirname(helmPath), dirname(server.kubectl), join(ROOT, 'bin'), process.env['PATH']].join(':')
  return ['env', ...homes, `KUBECONFIG=${server.kubeconfig}`, `PATH=${path}`, ...command]
}

/** Runs a command as that administrator, and returns its stdout. */
export async function runAsAdmin(
  admin: AdminEnvironment,
  helmPath: string,
  command: readonly string[],
): Promise<string> {
  return await run(buildAdminCommand(admin, helmPath, command))
}

/** Starts a command as that administrator, in its own process group. With an `answer` to its prompts, it gets a terminal. */
export function startAsAdmin(admin: AdminEnvironment, helmPath: string, plain: readonly string[], answer?: string) {
  const command = answer
    ? ['script', '-qec', `stty cols 200; ${plain.map(quoteShellArgument).join(' ')}`, '/dev/null']
    : plain
  const [program = '', ...args] = buildAdminCommand(admin, helmPath, command)
  const child = spawn(program, args, { detached: true })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  }
  child.stdout.on('data', (text: string) => answer && text.includes('[y/N]') && child.stdin.write(`${answer}\n`))
  return { pid: child.pid, result: once(child, 'close').then(() => ({ status: child.exitCode, output })) }
}

/** Runs Helm in the namespace of the release. */
export async function runHelm(admin: AdminEnvironment, helmPath: string, ...args: readonly string[]): Promise<string> {
  return await runAsAdmin(admin, helmPath, ['helm', '--namespace', 'metallb-system', ...args])
}

/**
 * Returns the guide's command to revert to MetalLB, using the stub chart of the given version. The values file is `null`,
 * as for a release without values.
 */
export function buildRevertCommand(admin: AdminEnvironment, version: string): readonly string[] {
  const guide = readFileSync(join(ROOT, 'docs/guides/revert-to-metallb.md'), 'utf8')
  const [command] = /^kubectl metallb revert-to-metallb .* -f \S+$/m.exec(guide) ?? []
  assert(command, 'the guide has no command to revert to MetalLB')
  const values = join(admin.directory, 'old-values.yaml')
  writeFileSync(values, 'null\n')
  const substitutions: Record<string, string> = {
    'metallb/metallb': createUpstreamChart(admin, version),
    OLD: version,
    'old-values.yaml': values,
  }
  return command.split(' ').map((arg) => substitutions[arg] ?? arg)
}

/** Runs the command of `buildRevertCommand` to its end, and returns its output. */
export async function revertToMetallb(admin: AdminEnvironment, helmPath: string, version: string): Promise<string> {
  const args = buildRevertCommand(admin, version)
  if (hasLayer2Status(version)) return await runAsAdmin(admin, helmPath, args)
  const { status, output } = await startAsAdmin(admin, helmPath, args, 'y').result
  assert.equal(status, 2, output)
  assert.match(output, mention('announcements', 'are not verified'))
  return output
}

/** Counts the lines in the output of a revert that name a node and match `pattern`. */
export function countNodeReports(output: string, pattern: RegExp): number {
  return output.split('\n').filter((line) => /node-\d/.test(line) && pattern.test(line)).length
}

/** Without ServiceL2Statuses, the revert has the administrator confirm the announcements, and ends with a warning. */
export function hasLayer2Status(version: string): boolean {
  return !version.startsWith('0.13.')
}

/**
 * Creates the stub chart of an upstream MetalLB version and returns its path. Its settings are chart defaults, because
 * Helm passes user-supplied values on to the next chart.
 */
export function createUpstreamChart({ directory }: AdminEnvironment, version: string): string {
  const folder = join(directory, `metallb-${version}`)
  cpSync(UPSTREAM_STUB_CHART, folder, { recursive: true })
  const values = { version, tag: `v${PACKAGE_VERSION}`, routes: [`${BGP_SERVICE_IP}/32`], routers: ROUTERS }
  writeFileSync(join(folder, 'values.yaml'), stringify(values))
  return folder
}

/** Reports whether all Pods of a DaemonSet are up to date and ready. */
export function isRolledOut(object: unknown): boolean {
  const status = (field: string) => Number(getNestedField(object, 'status', field) ?? 0)
  const isObserved = status('observedGeneration') === getNestedField(object, 'metadata', 'generation')
  const wanted = status('desiredNumberScheduled')
  return isObserved && wanted > 0 && status('updatedNumberScheduled') === wanted && status('numberReady') === wanted
}
