// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture for the migration from MetalLB: an e2e cluster with two routers, an upstream MetalLB release, and
 * clients that connect over Layer 2 and BGP.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { stringify } from 'yaml'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { run } from '../../lab/command.ts'
import type { Host, HostPlan } from '../../lab/host.ts'
import { addHosts } from '../../lab/network.ts'
import { Bird } from '../../lab/routers/bird.ts'
import { Frr } from '../../lab/routers/frr.ts'
import type { Router } from '../../lab/routers/router.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import { applyFile, kubectl, PATIENCE_MS, ready, type Scene } from '../../lab/whole-cluster/scene.ts'
import { Visitor } from '../../lab/whole-cluster/visitor.ts'
import { buildWholeCluster } from '../../lab/whole-cluster/whole-cluster.ts'
import { applyText } from './guide-cluster.ts'
import { frrImage, OLD_CHART } from './old-release.ts'
import { BIRD_EXTRA, routerHost } from './router-hosts.ts'
import { Ways } from './ways.ts'

const ROOT = join(import.meta.dirname, '../..')
/** The Service addresses, one for Layer 2 and one for BGP. */
export const NEAR = '192.168.1.240'
export const FAR = '198.51.100.1'
const ROUTERS = ['192.168.1.1', '192.168.1.2']
const RANGE = '198.51.100.0/24'
const { version: OURS }: { version: string } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))

export type TakeOverScene = Scene &
  Readonly<{
    routers: readonly Router[]
    /** Monitors each router's route to the BGP Service address. */
    ways: readonly Ways[]
    /**
     * The host that sends continuous ARP probes. It is separate from the client, whose kernel would learn from replies
     * that a real client never requests.
     */
    onlooker: Host
  }>

export async function openTakeOverScene(): Promise<TakeOverScene> {
  const directory = sandboxDirectory()
  assert(directory, 'this file must be run by take-over.long.test.ts, in a sandbox')
  await settleIn()
  process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.
  const archives = [await frrImage(directory)]
  const cluster = await buildWholeCluster(directory, (line) => process.stdout.write(`${line}\n`), { archives })
  const routers = await openRouters(
    directory,
    cluster.nodes.map(({ host }) => host.plan.address),
  )
  const hops = ROUTERS.flatMap((via) => ['nexthop', 'via', via])
  await cluster.client.run(['sysctl', '-qw', EACH_CONNECTION])
  await cluster.client.run(['ip', 'route', 'add', RANGE, ...hops])
  const ways = routers.map(({ host }) => new Ways(host, FAR))
  const [onlooker] = await addHosts([ONLOOKER])
  assert(onlooker)
  const scene = { ...cluster, visitor: new Visitor(cluster.client), routers, ways, onlooker }
  await kubectl(scene, 'create', 'namespace', 'metallb-system')
  await applyFile(scene, 'web.yaml')
  await ready(scene, 'deployments', 'web', 3)
  return scene
}

/** Starts one FRR and one BIRD router, because they reject a second session from a node in different ways. */
async function openRouters(directory: string, nodes: readonly string[]): Promise<Router[]> {
  const hosts = await addHosts(ROUTERS.map(routerHost))
  await run(['mount', '-t', 'tmpfs', 'lab', '/var/tmp']) // FRR stores its crash logs there.
  const routers = hosts.map((host, index) => openRouter(host, { directory, isBird: index === 1 }))
  for (const router of routers) {
    const { address } = router.host.plan
    const neighbors = nodes.map((node) => {
      return { address: node, localAddress: address, remoteAs: 64_500, families: ['ipv4'], isPassive: true } as const
    })
    const extra = router.kind === 'bird' ? BIRD_EXTRA : FRR_EXTRA
    await router.start({ asn: 64_501, routerId: address, neighbors, extra })
  }
  return routers
}

/** Includes the ports in the ECMP hash, as most routers do. */
const EACH_CONNECTION = 'net.ipv4.fib_multipath_hash_policy=1'
const FRR_EXTRA = [' address-family ipv4 unicast', '  maximum-paths 8', ' exit-address-family']

function openRouter(host: Host, { directory, isBird }: Readonly<{ directory: string; isBird: boolean }>): Router {
  // FRR's daemons run as separate users, which cannot access the test's directory.
  const place = { host, directory: isBird ? join(directory, host.name) : join('/run', host.name), name: host.name }
  mkdirSync(place.directory)
  return isBird ? new Bird(place) : new Frr(place, ['zebra'])
}

const ONLOOKER: HostPlan = {
  name: 'onlooker',
  address: '192.168.1.101',
  mac: '02:00:00:00:01:01',
  ownAddresses: [],
  routes: [],
  settings: {},
}

/** Returns the number of next hops that a router has for the BGP Service address. */
export async function nextHops({ host }: Router): Promise<number> {
  const text = await host.run(['ip', '-j', 'route', 'show', FAR])
  const routes: { gateway?: string; nexthops?: unknown[] }[] = JSON.parse(text)
  return routes.reduce((sum, { gateway, nexthops }) => sum + (nexthops?.length ?? (gateway === undefined ? 0 : 1)), 0)
}

/** Waits until every router has `count` next hops for the BGP Service address. */
export async function routed({ routers }: TakeOverScene, count: number): Promise<void> {
  const hops = async () => await Promise.all(routers.map(nextHops))
  await until(
    async () => ((await hops()).every((one) => one === count) ? true : undefined),
    async () => `expected each router to reach ${FAR} through ${count} nodes, not ${(await hops()).join(' and ')}`,
    PATIENCE_MS,
  )
}

/**
 * Waits until kube-proxy on every node serves both addresses. A connection that is opened earlier never gets a
 * response.
 */
export async function proxied({ nodes }: Scene): Promise<void> {
  for (const { name, host } of nodes) {
    for (const ip of [NEAR, FAR]) {
      const isAnswered = async () => ((await host.fetch(`http://${ip}/`, 500)).ok ? true : undefined)
      await until(isAnswered, () => `expected ${name} to proxy connections to ${ip}`, PATIENCE_MS)
    }
  }
}

/** Returns the NodePort URL of the web Service, which works without any speaker. */
export async function nodePortUrl(scene: Scene): Promise<string> {
  const port = await kubectl(scene, 'get', 'service', 'web', '-o', 'jsonpath={.spec.ports[0].nodePort}')
  return `http://${scene.nodes[0]?.host.plan.address}:${port}/`
}

const PEERS = ROUTERS.map((peerAddress, index) => ({
  apiVersion: 'metallb.io/v1beta2',
  kind: 'BGPPeer',
  metadata: { name: `router-${index + 1}`, namespace: 'metallb-system' },
  spec: { myASN: 64_500, peerASN: 64_501, peerAddress },
}))
const metallb = (kind: string, name: string, spec: object) => {
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name, namespace: 'metallb-system' }, spec }
}
const POOLS = [
  metallb('IPAddressPool', 'near', { addresses: [`${NEAR}-192.168.1.250`] }),
  metallb('L2Advertisement', 'near', { ipAddressPools: ['near'] }),
  metallb('IPAddressPool', 'far', { addresses: [RANGE], autoAssign: false }),
  metallb('BGPAdvertisement', 'far', { ipAddressPools: ['far'] }),
]
export const CONFIGURATION = [...POOLS, ...PEERS]
const serviceOf = (name: string, annotations: object = {}) => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'default', annotations },
  spec: { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 80, targetPort: 8080 }] },
})
/** The BGP Service. The Layer 2 Service, web, gets the first free address. */
export const FAR_SERVICE = serviceOf('far', { 'metallb.io/loadBalancerIPs': FAR })

export async function applyAll(scene: Scene, objects: readonly object[]): Promise<void> {
  await applyText(scene, objects.map((object) => stringify(object)).join('---\n'))
}

/** Applies the ConfigMap of objects that the stub upstream speakers read instead of querying the API server. */
export async function giveOldObjects(scene: Scene): Promise<void> {
  const nodes = scene.nodes.map(({ name, host }) => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, labels: { 'kubernetes.io/hostname': name } },
    status: { addresses: [{ type: 'InternalIP', address: host.plan.address }] },
  }))
  const near = { ...serviceOf('web'), status: { loadBalancer: { ingress: [{ ip: NEAR }] } } }
  const slice = {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'web', namespace: 'default', labels: { 'kubernetes.io/service-name': 'web' } },
    addressType: 'IPv4',
    ports: [{ port: 8080 }],
    endpoints: scene.nodes.map(({ name }, index) => {
      return { addresses: [`10.244.${index + 1}.2`], nodeName: name, conditions: { ready: true } }
    }),
  }
  const text = [...nodes, ...POOLS.slice(0, 2), near, slice].map((object) => stringify(object)).join('---\n')
  const metadata = { name: 'old-objects', namespace: 'metallb-system' }
  await applyAll(scene, [{ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { 'objects.yaml': text } }])
}

/** The API server for Helm and kubectl, and a directory for their files. */
export type Admin = Readonly<{ server: ApiServer; directory: string }>

/** Runs a command in the environment of an administrator who has Helm, kubectl and the kubectl-metallb plugin. */
async function typed({ server, directory }: Admin, helmPath: string, command: readonly string[]): Promise<string> {
  const homes = ['CACHE', 'CONFIG', 'DATA'].map((name) => `HELM_${name}_HOME=${join(directory, 'helm')}`)
  const path = [dirname(helmPath), dirname(server.kubectl), join(ROOT, 'bin'), process.env['PATH']].join(':')
  return await run(['env', ...homes, `KUBECONFIG=${server.kubeconfig}`, `PATH=${path}`, ...command])
}

/** Runs Helm in the namespace of the release. */
export async function helm(admin: Admin, program: string, ...args: readonly string[]): Promise<string> {
  return await typed(admin, program, ['helm', '--namespace', 'metallb-system', ...args])
}

/**
 * Runs the guide's command to revert to MetalLB, using the stub chart of the given version. The values file is `null`,
 * as for a release without values.
 */
export async function handBack(admin: Admin, program: string, version: string): Promise<string> {
  const guide = readFileSync(join(ROOT, 'docs/guides/switch-from-metallb.md'), 'utf8')
  const [command] = /^kubectl metallb hand-back .* -f .*$/m.exec(guide) ?? []
  assert(command, 'the guide has no command to revert to MetalLB')
  const values = join(admin.directory, 'old-values.yaml')
  writeFileSync(values, 'null\n')
  const own: Record<string, string> = {
    'metallb/metallb': oldChart(admin, version),
    OLD: version,
    'old-values.yaml': values,
  }
  return await typed(
    admin,
    program,
    command.split(' ').map((word) => own[word] ?? word),
  )
}

/**
 * Creates the stub chart of an upstream MetalLB version and returns its path. Its settings are chart defaults, because
 * Helm passes user-supplied values on to the next chart.
 */
export function oldChart({ directory }: Admin, version: string): string {
  const folder = join(directory, `metallb-${version}`)
  cpSync(OLD_CHART, folder, { recursive: true })
  const values = { version, tag: `v${OURS}`, routes: [`${FAR}/32`], routers: ROUTERS }
  writeFileSync(join(folder, 'values.yaml'), stringify(values))
  return folder
}

/** Reports whether all Pods of a DaemonSet are up to date and ready. */
export function isRolledOut(object: unknown): boolean {
  const status = (field: string) => Number(fieldAt(object, 'status', field) ?? 0)
  const isSeen = status('observedGeneration') === fieldAt(object, 'metadata', 'generation')
  const wanted = status('desiredNumberScheduled')
  return isSeen && wanted > 0 && status('updatedNumberScheduled') === wanted && status('numberReady') === wanted
}
