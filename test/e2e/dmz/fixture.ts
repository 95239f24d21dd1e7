// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture: a dual-stack e2e cluster with a DMZ (network.ts), a server and a client Pod on each node, and the chart.
 * A test describes the set-up that it needs with `apply`, so that each test can also run alone.
 */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { electL2OwnerNode } from '../../../src/plan/l2-election.ts'
import { CHART_DIRECTORY } from '../../../tools/generate/render-chart.ts'
import { runKubectl } from '../../framework/apiserver/kubectl.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import type { ClusterNode, KubeProxyMode } from '../../framework/cluster/cluster-node.ts'
import { buildE2eCluster, type E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import {
  applyYaml,
  E2E_TIMEOUT_MS,
  METALLB_NAMESPACE_ARGS,
  retryUntilAccepted,
  waitForKubeProxy,
  writeTempYaml,
} from '../../framework/cluster/e2e-fixture.ts'
import { buildDownloadImage, buildFakeNginxImage, DOWNLOAD_IMAGE } from '../../framework/cluster/images.ts'
import { runHelm } from '../../framework/connections/connections-fixture.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { BirdRouter } from '../../framework/routers/bird.ts'
import { BIRD_ECMP_CONFIG } from '../../framework/routers/router-hosts.ts'
import type { ReaderShell } from '../../framework/tutorials/doc-page-runner.ts'
import { createReaderShell, NGINX } from '../../framework/tutorials/start-fixture.ts'
import { buildDmzNetwork, DMZ_GATEWAYS, type DmzLink, type DmzNetwork, getDmzAddresses } from './network.ts'

/** The Helm values under `speaker` that need the nftables agent. */
export const FEATURES = ['ping', 'returnPath', 'trafficMetrics', 'rejectUnusedPorts', 'connectionForwarding'] as const
export type Feature = (typeof FEATURES)[number]

export type DmzSetup = DmzLink &
  Readonly<{ features: readonly Feature[]; hasGateways: boolean; proxyMode: KubeProxyMode }>

/** The node that announces all Layer 2 addresses, so that one drain or one failure moves all of them. */
export const OWNER = 'node-3'
/** The tests of traffic metrics scrape this port, which serves plain HTTP. */
export const METRICS_PORT = 7472
const NODES = ['node-1', 'node-2', OWNER]

/** Returns the `index`th pair of an IPv4 and an IPv6 address, of the pairs that OWNER announces. */
function pickAddresses(ipv4Prefix: string, ipv6Prefix: string, index: number): readonly string[] {
  const pairs = Array.from({ length: 24 }, (_, at) => [`${ipv4Prefix}${200 + at}`, `${ipv6Prefix}${200 + at}`])
  const pair = pairs.filter(([ip = '']) => electL2OwnerNode({ candidates: NODES, ads: [], ip }) === OWNER)[index]
  assert(pair)
  return pair
}

/** The dual-stack Services by name, with TCP and UDP port 80. The pool `routed` uses BGP sessions in the DMZ. */
export const SERVICES = {
  'dmz-local': { policy: 'Local', ips: pickAddresses('203.0.113.', '2001:db8:d::', 0) },
  'dmz-cluster': { policy: 'Cluster', ips: pickAddresses('203.0.113.', '2001:db8:d::', 1) },
  lan: { policy: 'Cluster', ips: pickAddresses('192.168.1.', '2001:db8:1::', 0) },
  routed: { policy: 'Cluster', ips: ['192.0.2.200', '2001:db8:ff::200'] },
} as const

/** The Layer 2 addresses in the DMZ: both families with both traffic policies. */
export const DMZ_IPS = [...SERVICES['dmz-local'].ips, ...SERVICES['dmz-cluster'].ips]

function formatResource(kind: string, name: string, spec: object): object {
  const apiVersion = `metallb.io/${kind === 'BGPPeer' ? 'v1beta2' : 'v1beta1'}`
  return { apiVersion, kind, metadata: { name, namespace: 'metallb-system' }, spec }
}

function formatPool(name: string, prefixes: readonly string[], gateways?: readonly string[]): object {
  const addresses = prefixes.map((prefix) => `${prefix}200-${prefix}223`)
  return formatResource('IPAddressPool', name, { addresses, autoAssign: false, gateways })
}

function formatService(name: keyof typeof SERVICES): object {
  const { policy, ips } = SERVICES[name]
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default', annotations: { 'metallb.io/loadBalancerIPs': ips.join(',') } },
    spec: {
      type: 'LoadBalancer',
      ipFamilyPolicy: 'RequireDualStack',
      externalTrafficPolicy: policy,
      selector: { app: 'download' },
      ports: ['TCP', 'UDP'].map((protocol) => ({ name: protocol.toLowerCase(), protocol, port: 80, targetPort: 8080 })),
    },
  }
}

const formatList = (items: readonly object[]) => JSON.stringify({ apiVersion: 'v1', kind: 'List', items })

function formatLayer2Objects(hasGateways: boolean): string {
  return formatList([
    formatPool('dmz', ['203.0.113.', '2001:db8:d::'], hasGateways ? DMZ_GATEWAYS : undefined),
    formatPool('lan', ['192.168.1.', '2001:db8:1::']),
    formatResource('L2Advertisement', 'dmz', { ipAddressPools: ['dmz'], interfaces: ['eth1'] }),
    formatResource('L2Advertisement', 'lan', { ipAddressPools: ['lan'], interfaces: ['eth0'] }),
    ...(['dmz-local', 'dmz-cluster', 'lan'] as const).map(formatService),
  ])
}

const BGP_OBJECTS = [
  formatPool('routed', ['192.0.2.', '2001:db8:ff::'], DMZ_GATEWAYS),
  formatResource('BGPAdvertisement', 'routed', { ipAddressPools: ['routed'] }),
  ...DMZ_GATEWAYS.map((peerAddress, index) =>
    formatResource('BGPPeer', `firewall-${index}`, { myASN: 64_500, peerASN: 64_501, peerAddress }),
  ),
  formatService('routed'),
]

/** The Pods of `client` only lend their network namespaces to client.ts. */
const PODS = ['download', 'client']
  .map(
    (name) => `
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: ${name}, namespace: default }
spec:
  selector: { matchLabels: { app: ${name} } }
  template:
    metadata: { labels: { app: ${name} } }
    spec:
      dnsPolicy: Default
      automountServiceAccountToken: false
      containers: [{ name: ${name}, image: ${DOWNLOAD_IMAGE} }]
`,
  )
  .join('---')

/** Builds the cluster and the DMZ, without the chart. It must be called inside a sandbox. */
export async function createDmzFixture(): Promise<DmzFixture> {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  const archives = [await buildDownloadImage(directory), await buildFakeNginxImage(directory, NGINX)]
  const cluster = await buildE2eCluster(directory, () => {}, { archives, isDualStack: true })
  const fixture = new DmzFixture(cluster, await buildDmzNetwork(cluster))
  await applyYaml(fixture.cluster, PODS)
  return fixture
}

export class DmzFixture {
  readonly cluster: E2eCluster
  readonly network: DmzNetwork
  /** The shell of the administrator, on the host `client` in the LAN. */
  readonly shell: ReaderShell
  readonly owner: ClusterNode
  #applied: Partial<DmzSetup> = { proxyMode: 'nftables' }

  constructor(cluster: E2eCluster, network: DmzNetwork) {
    const owner = cluster.nodes.find(({ name }) => name === OWNER)
    assert(owner)
    this.cluster = cluster
    this.network = network
    this.shell = createReaderShell(cluster)
    this.owner = owner
  }

  /** Changes what differs from the previous set-up, and waits until the speakers report the new one. */
  async apply(setup: DmzSetup): Promise<void> {
    await this.network.configureLink(setup)
    if (setup.proxyMode !== this.#applied.proxyMode) await this.#switchProxyMode(setup.proxyMode)
    await this.install(setup.features)
    if (setup.hasGateways !== this.#applied.hasGateways) {
      await retryUntilAccepted(() => applyYaml(this.cluster, formatLayer2Objects(setup.hasGateways)))
    }
    this.#applied = setup
    await this.waitForPods()
    await waitForKubeProxy(this.cluster, [...DMZ_IPS, ...SERVICES.lan.ips])
    if (!setup.features.includes('returnPath')) return
    const ipv4Method = setup.hasAddress && setup.rpFilter !== 1 ? 'Duplicate' : 'PolicyRouting'
    const ipv6Method = setup.hasAddress ? 'Duplicate' : 'PolicyRouting'
    await this.waitForGateways(setup.hasGateways ? [`${ipv4Method} Reachable`, `${ipv6Method} Reachable`] : [])
  }

  /** Installs or upgrades the chart with exactly these features, and waits until all speakers have them. */
  async install(features: readonly Feature[]): Promise<void> {
    if (isDeepStrictEqual(features, this.#applied.features)) return
    const values = [
      `prometheus.metricsPort=${METRICS_PORT}`,
      ...FEATURES.map((feature) => `speaker.${feature}=${features.includes(feature)}`),
    ]
    const flags = ['--install', '--create-namespace', '--reset-values', '--wait', '--set', values.join(',')]
    await runHelm(this.cluster, 'upgrade', 'metallb', CHART_DIRECTORY, ...flags)
    await this.#waitForRollout('metallb-speaker', METALLB_NAMESPACE_ARGS)
    this.#applied = { ...this.#applied, features }
  }

  /** Waits until the servers and the client Pods run on all nodes. */
  async waitForPods(): Promise<void> {
    for (const name of ['download', 'client']) await this.#waitForRollout(name, [])
  }

  /** Waits until OWNER reports these methods and states for its gateways, such as "Duplicate Reachable", IPv4 first. */
  async waitForGateways(expected: readonly string[]): Promise<void> {
    const path = `/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates?fieldSelector=metadata.name=speaker-${OWNER}`
    let gateways: unknown
    const isReported = async () => {
      gateways = getNestedField(
        (await this.cluster.server.client.list(path)).items[0],
        'status',
        'returnPath',
        'gateways',
      )
      if (!Array.isArray(gateways)) return undefined
      const sorted = gateways.toSorted((a, b) => Number(a.address.includes(':')) - Number(b.address.includes(':')))
      return (
        isDeepStrictEqual(
          sorted.map(({ method, state }) => `${method} ${state}`),
          expected,
        ) || undefined
      )
    }
    const describe = () => `${OWNER} reports the gateways ${JSON.stringify(gateways)}; expected ${expected.join(', ')}`
    await pollUntil(isReported, describe, E2E_TIMEOUT_MS)
  }

  /** Returns the network namespaces of a DaemonSet's Pods, by the name under which `ip netns` knows them. */
  async listPodNamespaces(app: 'download' | 'client'): Promise<string[]> {
    const { items } = await this.cluster.server.client.list(`/api/v1/namespaces/default/pods?labelSelector=app=${app}`)
    const podIps = items.map((pod) => ` ${String(getNestedField(pod, 'status', 'podIP'))}/`)
    const found: string[] = []
    for (const name of (await run(['ip', 'netns', 'list'])).match(/^cni-\S+/gm) ?? []) {
      const addresses = await run(['ip', '-n', name, 'address']).catch(() => '') // Another Pod may just have ended.
      if (podIps.some((ip) => addresses.includes(ip))) found.push(name)
    }
    assert.equal(found.length, NODES.length, `expected one Pod of ${app} on each node`)
    return found
  }

  /**
   * Turns GSO off in the servers, because a veth passes a GSO packet whatever its MTU is. Also makes the servers forget
   * the path MTUs that they have learned.
   */
  async disableServerGso(): Promise<void> {
    for (const name of await this.listPodNamespaces('download')) {
      await run(['ip', '-n', name, 'link', 'set', 'eth0', 'gso_max_segs', '1'])
      for (const family of ['-4', '-6']) await run(['ip', '-n', name, family, 'route', 'flush', 'cache'])
    }
  }

  /**
   * Ends the servers' half-open connections, whose replies the firewall has dropped in an earlier test. The servers would
   * otherwise retransmit these SYN-ACKs for a minute, which the nodes count but no client sees.
   */
  async endHalfOpenConnections(): Promise<void> {
    for (const name of await this.listPodNamespaces('download')) {
      const list = (...flags: string[]) =>
        run(['ip', 'netns', 'exec', name, 'ss', '-Htn', ...flags, 'state', 'syn-recv'])
      await list('--kill')
      const hasNone = async () => (await list()).trim() === '' || undefined
      await pollUntil(hasNone, () => `the server in ${name} has half-open connections`, E2E_TIMEOUT_MS)
    }
  }

  /** Runs `work` while the firewall has BGP sessions with the nodes' addresses in the DMZ, and the Service `routed` exists. */
  async runWithBgp(work: () => Promise<void>): Promise<void> {
    const directory = join(this.cluster.directory, 'router')
    mkdirSync(directory, { recursive: true })
    const router = new BirdRouter({ host: this.network.firewall, directory, name: 'router' })
    const neighbors = this.cluster.nodes.flatMap((node) =>
      (['ipv4', 'ipv6'] as const).map((family, index) => ({
        address: getDmzAddresses(node)[index] ?? '',
        localAddress: DMZ_GATEWAYS[index] ?? '',
        remoteAs: 64_500,
        families: [family],
        isPassive: true,
      })),
    )
    const extra = BIRD_ECMP_CONFIG.flatMap((line) => [line, line.replace('ipv4', 'ipv6')])
    await router.start({ asn: 64_501, routerId: DMZ_GATEWAYS[0], neighbors, extra })
    await applyYaml(this.cluster, formatList(BGP_OBJECTS))
    try {
      for (const ip of SERVICES.routed.ips) {
        const showRoute = () => this.network.firewall.run(['ip', ip.includes(':') ? '-6' : '-4', 'route', 'show', ip])
        const hasAllPaths = async () => (await showRoute()).match(/nexthop/g)?.length === NODES.length || undefined
        await pollUntil(hasAllPaths, () => `the firewall lacks a path to ${ip}. ${router.describe()}`, E2E_TIMEOUT_MS)
      }
      await waitForKubeProxy(this.cluster, SERVICES.routed.ips)
      await work()
    } finally {
      await runKubectl(this.cluster, 'delete', '-f', writeTempYaml(this.cluster, formatList(BGP_OBJECTS.toReversed())))
      await router.stop()
    }
  }

  async #waitForRollout(name: string, namespaceArgs: readonly string[]): Promise<void> {
    await runKubectl(this.cluster, 'rollout', 'status', `daemonset/${name}`, ...namespaceArgs, '--timeout=150s')
  }

  async #switchProxyMode(mode: KubeProxyMode): Promise<void> {
    for (const node of this.cluster.nodes) await node.switchProxyMode(mode)
    for (const { host } of this.cluster.nodes) {
      const hasSwitched = async () => {
        const ruleset = await host.run(['nft', 'list', 'chains'])
        const [isNftables, isIptables] = [ruleset.includes('kube-proxy'), ruleset.includes('KUBE-SVC-')]
        return (isNftables !== isIptables && isNftables === (mode === 'nftables')) || undefined
      }
      await pollUntil(hasSwitched, () => `kube-proxy on ${host.name} is not in ${mode} mode`, E2E_TIMEOUT_MS)
    }
  }
}
