// SPDX-License-Identifier: Apache-2.0
/**
 * The cluster of the lifecycle test: the chart with its defaults, and dual-stack Services on Layer 2 and BGP with both
 * traffic policies. The client is also the BGP router, and spreads its requests over all next hops (ECMP).
 */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { electL2OwnerNode } from '../../../src/plan/l2-election.ts'
import type { Manifest } from '../apiserver/api-client.ts'
import { runKubectl } from '../apiserver/kubectl.ts'
import { buildMetallbObject, buildService } from '../apiserver/object-builders.ts'
import { CHART_UNDER_TEST } from '../cluster/chart-under-test.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { buildE2eCluster, type E2eCluster } from '../cluster/e2e-cluster.ts'
import { buildFakeNginxImage } from '../cluster/images.ts'
import { CLIENT_IP } from '../connections/client-router.ts'
import { runHelm } from '../connections/connections-fixture.ts'
import { listContainerPids } from '../connections/random-disruptions.ts'
import { eventually } from '../netns/poll.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'
import { BirdRouter } from '../routers/bird.ts'
import type { RouterAddressFamily, RouterConfig, RouterNeighborConfig } from '../routers/router.ts'
import { ServiceObserver } from './observer.ts'

export type PoolName = (typeof POOLS)[number]

export type LifecycleFixture = E2eCluster &
  Readonly<{
    /** The nodes that belong to the cluster now, by name. */
    members: Map<string, ClusterNode>
    pools: AddressPools
    /** The arguments with which Helm installs and upgrades the release. */
    release: readonly string[]
    router: BirdRouter
    observer: ServiceObserver
  }>

/** `lan` is announced on Layer 2, and `routed` with BGP. */
export const POOLS = ['lan', 'routed'] as const
/** The arguments with which kubectl finds each workload. */
export const WORKLOADS = {
  speaker: ['daemonset/metallb-speaker', '--namespace=metallb-system'],
  controller: ['deployment/metallb-controller', '--namespace=metallb-system'],
  web: ['deployment/web'],
} as const
export const WEB_REPLICAS = 3

const WEB_IMAGE = 'localhost/metallb-lab/nginx:1'
const ROUTER_ADDRESSES = { ipv4: CLIENT_IP, ipv6: '2001:db8:1::100' }
const [CLUSTER_ASN, ROUTER_ASN] = [64_500, 64_501]
/** Kubernetes' default. With less, a restart of the API server would make all Nodes and their Pods not ready. */
const NODE_GRACE_PERIOD_SECONDS = 50
const RETRY_INTERVAL_MS = 500
const RETRY_TIMEOUT_MS = 180_000

/**
 * The first IPv4 addresses of each pool, which the initial Services get. On Layer 2, each machine wins the election for
 * one, so that every event on a node matters. The spare node's is the first, whose Service has the policy Cluster.
 */
const FIRST_ADDRESSES = {
  lan: findAddressesWonBy(['node-4', 'node-1', 'node-2', 'node-3']),
  routed: ['198.51.100.1', '198.51.100.2'],
}

/** Returns an address of the LAN for each of `winners`, whose election it wins among `candidates`, in ascending order. */
export function findAddressesWonBy(winners: readonly string[], candidates = winners): string[] {
  let host = 101
  return winners.map((node) => {
    for (;;) {
      const ip = `192.168.1.${host++}`
      if (electL2OwnerNode({ candidates, ads: [], ip }) === node) return ip
    }
  })
}

/** Each revision of a pool has a larger IPv4 range than the last, and another IPv6 prefix. */
class AddressPools {
  readonly #revisions = { lan: 1, routed: 1 }
  /** Whether the pools have spec.loadBalancing. */
  readonly isBalanced: boolean

  constructor(isBalanced: boolean) {
    this.isBalanced = isBalanced
  }

  /** Returns the IPAddressPool in its current revision. */
  build(pool: PoolName): Manifest {
    const [ipv4, ipv6] = [pool === 'lan' ? '192.168.1.' : '198.51.100.', this.#getIpv6Prefix(pool)]
    const first = FIRST_ADDRESSES[pool].map((ip) => `${ip}/32`)
    const addresses = [...first, `${ipv4}200-${ipv4}${220 + this.#revisions[pool]}`, `${ipv6}1-${ipv6}ff`]
    const balancing = this.isBalanced && { loadBalancing: 'DirectServerReturn' }
    return buildMetallbObject('IPAddressPool', pool, { addresses, ...balancing })
  }

  revise(pool: PoolName): void {
    this.#revisions[pool]++
  }

  /** Reports whether an address that was in a pool is still there. */
  readonly isValid = (ip: string): boolean =>
    !ip.includes(':') || POOLS.some((pool) => ip.startsWith(this.#getIpv6Prefix(pool)))

  #getIpv6Prefix(pool: PoolName): string {
    return `2001:db8:${pool === 'lan' ? '1' : 'ff'}::${this.#revisions[pool]}:`
  }
}

/** Reports whether an address of a pool is on the client's link, and therefore announced on Layer 2. */
export function isOnLink(ip: string): boolean {
  return ip.startsWith('192.168.1.') || ip.startsWith('2001:db8:1:')
}

/** Returns the IPv4 address that a node gets in place of `address`. The router accepts sessions from both. */
export function getAlternativeAddress(address: string): string {
  return address.replace(/\d+$/, (last) => String(Number(last) + (Number(last) < 30 ? 20 : -20)))
}

/** Creates the cluster, which may still be starting its Pods. It must be called inside a sandbox. */
export async function createLifecycleFixture({
  hasSpareNode,
  isBalanced,
}: Readonly<{ hasSpareNode: boolean; isBalanced: boolean }>): Promise<LifecycleFixture> {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  const cluster = await buildE2eCluster(directory, () => {}, {
    archives: [await buildFakeNginxImage(directory, WEB_IMAGE)],
    isDualStack: true,
    hasSpareNode,
    nodeGracePeriodSeconds: NODE_GRACE_PERIOD_SECONDS,
  })
  const { client, server, nodes } = cluster
  for (const family of ['ipv4', 'ipv6']) {
    // A request waits for its neighbor lookup until it times out, as with the kernel's default timers.
    const settings = ['fib_multipath_hash_policy=1', 'neigh.eth0.retrans_time_ms=100', 'neigh.eth0.mcast_solicit=30']
    await client.run(['sysctl', '-w', ...settings.map((setting) => `net.${family}.${setting}`)])
  }
  mkdirSync(join(directory, 'router'))
  const pools = new AddressPools(isBalanced)
  const fixture = {
    ...cluster,
    members: new Map(nodes.map((node) => [node.name, node])),
    pools,
    release: ['metallb', CHART_UNDER_TEST, ...(isBalanced ? ['--set=speaker.connectionForwarding=true'] : [])],
    router: new BirdRouter({ host: client, directory: join(directory, 'router'), name: 'router' }),
    observer: new ServiceObserver(server.client, client, pools.isValid),
  }
  await fixture.router.start(buildRouterConfig(cluster))
  await applyObjects(cluster, WEB_DEPLOYMENT)
  await runHelm(fixture, 'install', ...fixture.release, '--create-namespace', '--wait')
  await applyObjects(cluster, ...POOLS.map((pool) => pools.build(pool)), ...ADVERTISEMENTS)
  for (const pool of POOLS) {
    for (const index of FIRST_ADDRESSES[pool].keys()) {
      await applyObjects(cluster, buildWebService(`${pool}-${index}`, pool, index % 2 === 0 ? 'Cluster' : 'Local'))
    }
  }
  return fixture
}

/** Returns the configuration of a router that waits for a session of each family from every machine. */
export function buildRouterConfig({ nodes, spareNode }: E2eCluster): RouterConfig {
  const neighbors = [...nodes, ...(spareNode ? [spareNode] : [])].flatMap(({ address, config }) => [
    buildNeighbor(address, 'ipv4'),
    buildNeighbor(getAlternativeAddress(address), 'ipv4'),
    buildNeighbor(config.ipv6?.address ?? '', 'ipv6'),
  ])
  const extra = ['ipv4', 'ipv6'].map((family) => `protocol kernel { merge paths on; ${family} { export all; }; }`)
  return { asn: ROUTER_ASN, routerId: CLIENT_IP, neighbors, extra }
}

function buildNeighbor(address: string, family: RouterAddressFamily): RouterNeighborConfig {
  return { address, localAddress: ROUTER_ADDRESSES[family], remoteAs: CLUSTER_ASN, families: [family], isPassive: true }
}

export function buildWebService(name: string, pool: PoolName, externalTrafficPolicy: 'Cluster' | 'Local'): Manifest {
  const spec = { selector: { app: 'web' }, ipFamilyPolicy: 'RequireDualStack', externalTrafficPolicy }
  return buildService(name, spec, { annotations: { 'metallb.io/address-pool': pool } })
}

/**
 * Repeats `work` until it succeeds, and throws its last error after `timeoutMs`. Any request can fail, because another
 * event may have stopped the API server.
 */
export async function retry<Result>(
  work: () => Result | Promise<Result>,
  timeoutMs = RETRY_TIMEOUT_MS,
): Promise<Result> {
  return await eventually(work, { timeoutMs, intervalMs: RETRY_INTERVAL_MS })
}

export async function retryKubectl(cluster: E2eCluster, ...args: readonly string[]): Promise<string> {
  return await retry(() => runKubectl(cluster, ...args))
}

export async function applyObjects({ server }: E2eCluster, ...objects: readonly Manifest[]): Promise<void> {
  for (const object of objects) await retry(() => server.client.apply(object))
}

export async function waitForRollout(cluster: E2eCluster, workload: readonly string[]): Promise<void> {
  await retryKubectl(cluster, 'rollout', 'status', ...workload, '--timeout=10s')
}

export async function waitForSpeakerProcess(node: ClusterNode): Promise<void> {
  await retry(() => assert(listContainerPids(node, 'speaker').length > 0, `no speaker runs on ${node.name}`))
}

/** The peers have no BFD, because it rightly drops the routes of speakers that stall. */
const ADVERTISEMENTS = [
  buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan'] }),
  buildMetallbObject('BGPAdvertisement', 'routed', { ipAddressPools: ['routed'] }),
  ...Object.entries(ROUTER_ADDRESSES).map(([name, peerAddress]) =>
    buildMetallbObject(
      'BGPPeer',
      name,
      // Without BFD, the bound on an interruption needs a short hold time.
      { myASN: CLUSTER_ASN, peerASN: ROUTER_ASN, peerAddress, holdTime: '9s' },
      'v1beta2',
    ),
  ),
]

/** Three nodes have a Pod each, so every Service has a reachable Pod whenever the cluster has settled. */
const WEB_DEPLOYMENT: Manifest = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web', namespace: 'default' },
  spec: {
    replicas: WEB_REPLICAS,
    selector: { matchLabels: { app: 'web' } },
    template: {
      metadata: { labels: { app: 'web' } },
      spec: {
        dnsPolicy: 'Default',
        automountServiceAccountToken: false,
        affinity: {
          podAntiAffinity: {
            requiredDuringSchedulingIgnoredDuringExecution: [
              {
                topologyKey: 'kubernetes.io/hostname',
                labelSelector: { matchLabels: { app: 'web' } },
                matchLabelKeys: ['pod-template-hash'],
              },
            ],
          },
        },
        containers: [
          {
            name: 'web',
            image: WEB_IMAGE,
            env: [{ name: 'POD', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } }],
            resources: { requests: { cpu: '50m' } },
          },
        ],
      },
    },
  },
}
