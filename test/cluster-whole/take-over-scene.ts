// SPDX-License-Identifier: Apache-2.0
/** A whole cluster with two routers, a release of MetalLB's, and clients that come by either way. */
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
/** One address for each way. */
export const NEAR = '192.168.1.240'
export const FAR = '198.51.100.1'
const ROUTERS = ['192.168.1.1', '192.168.1.2']
const RANGE = '198.51.100.0/24'
const { version: OURS }: { version: string } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))

export type TakeOverScene = Scene &
  Readonly<{
    routers: readonly Router[]
    /** Of each router, to FAR. */
    ways: readonly Ways[]
    /** Asks for addresses all the time. The client's kernel would learn from the answers, which no client asks for. */
    onlooker: Host
  }>

export async function openTakeOverScene(): Promise<TakeOverScene> {
  const directory = sandboxDirectory()
  assert(directory, 'this is run by take-over.long.test.ts, in a sandbox')
  await settleIn()
  process.channel?.unref() // the launcher may wait for us, not we for it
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

/** One of each kind: they refuse a second session with a node in different ways. */
async function openRouters(directory: string, nodes: readonly string[]): Promise<Router[]> {
  const hosts = await addHosts(ROUTERS.map(routerHost))
  await run(['mount', '-t', 'tmpfs', 'lab', '/var/tmp']) // FRR keeps there what a crash would need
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

/** Which of several next hops a packet takes follows from its ports, too, as in most routers. */
const EACH_CONNECTION = 'net.ipv4.fib_multipath_hash_policy=1'
const FRR_EXTRA = [' address-family ipv4 unicast', '  maximum-paths 8', ' exit-address-family']

function openRouter(host: Host, { directory, isBird }: Readonly<{ directory: string; isBird: boolean }>): Router {
  // FRR's daemons are users of their own, who may not enter the directory of the run.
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

/** The nodes to which a router sends what is for the address. */
export async function nextHops({ host }: Router): Promise<number> {
  const text = await host.run(['ip', '-j', 'route', 'show', FAR])
  const routes: { gateway?: string; nexthops?: unknown[] }[] = JSON.parse(text)
  return routes.reduce((sum, { gateway, nexthops }) => sum + (nexthops?.length ?? (gateway === undefined ? 0 : 1)), 0)
}

/** Resolves when each router reaches the address through so many nodes. */
export async function routed({ routers }: TakeOverScene, count: number): Promise<void> {
  const hops = async () => await Promise.all(routers.map(nextHops))
  await until(
    async () => ((await hops()).every((one) => one === count) ? true : undefined),
    async () => `each router is to reach ${FAR} through ${count} nodes, not ${(await hops()).join(' and ')}`,
    PATIENCE_MS,
  )
}

/** Resolves when kube-proxy knows both addresses on each node. A connection that comes earlier is never answered. */
export async function proxied({ nodes }: Scene): Promise<void> {
  for (const { name, host } of nodes) {
    for (const ip of [NEAR, FAR]) {
      const isAnswered = async () => ((await host.fetch(`http://${ip}/`, 500)).ok ? true : undefined)
      await until(isAnswered, () => `${name} is to pass on connections to ${ip}`, PATIENCE_MS)
    }
  }
}

/** The same page by way of a node's own address, for which no speaker is needed. */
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
/** Beside Service web, which gets the first address that is free. */
export const FAR_SERVICE = serviceOf('far', { 'metallb.io/loadBalancerIPs': FAR })

export async function applyAll(scene: Scene, objects: readonly object[]): Promise<void> {
  await applyText(scene, objects.map((object) => stringify(object)).join('---\n'))
}

/** What the speakers of the old release read instead of asking the API server: a ConfigMap beside the release. */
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

/** Where Helm and kubectl find their cluster, and a folder for their files. */
export type Admin = Readonly<{ server: ApiServer; directory: string }>

/** Runs a command as an administrator types it, who has Helm, kubectl and our plugin. */
async function typed({ server, directory }: Admin, helmPath: string, command: readonly string[]): Promise<string> {
  const homes = ['CACHE', 'CONFIG', 'DATA'].map((name) => `HELM_${name}_HOME=${join(directory, 'helm')}`)
  const path = [dirname(helmPath), dirname(server.kubectl), join(ROOT, 'bin'), process.env['PATH']].join(':')
  return await run(['env', ...homes, `KUBECONFIG=${server.kubeconfig}`, `PATH=${path}`, ...command])
}

/** Helm in the namespace of the release. */
export async function helm(admin: Admin, program: string, ...args: readonly string[]): Promise<string> {
  return await typed(admin, program, ['helm', '--namespace', 'metallb-system', ...args])
}

/** The guide's command for the way back, to the stand-in of this version. A release without values has `null`. */
export async function handBack(admin: Admin, program: string, version: string): Promise<string> {
  const guide = readFileSync(join(ROOT, 'docs/guides/switch-from-metallb.md'), 'utf8')
  const [command] = /^kubectl metallb hand-back .* -f .*$/m.exec(guide) ?? []
  assert(command, 'the guide has no command for the way back')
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
 * The chart of an old release. Its settings are its defaults, because Helm hands the values that a user gives on to the
 * next chart.
 */
export function oldChart({ directory }: Admin, version: string): string {
  const folder = join(directory, `metallb-${version}`)
  cpSync(OLD_CHART, folder, { recursive: true })
  const values = { version, tag: `v${OURS}`, routes: [`${FAR}/32`], routers: ROUTERS }
  writeFileSync(join(folder, 'values.yaml'), stringify(values))
  return folder
}

/** Whether all Pods of a workload are as it says now, and ready. */
export function isRolledOut(object: unknown): boolean {
  const status = (field: string) => Number(fieldAt(object, 'status', field) ?? 0)
  const isSeen = status('observedGeneration') === fieldAt(object, 'metadata', 'generation')
  const wanted = status('desiredNumberScheduled')
  return isSeen && wanted > 0 && status('updatedNumberScheduled') === wanted && status('numberReady') === wanted
}
