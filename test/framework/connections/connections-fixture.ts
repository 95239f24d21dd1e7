// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture: an e2e cluster with four Services, on Layer 2 and BGP, each with policy Local and Cluster. The client
 * is also a router that spreads its connections over all announcing nodes (ECMP).
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { CHART_DIRECTORY, ensureHelmBinary } from '../../../tools/generate/render-chart.ts'
import type { CaOptions } from '../apiserver/credentials.ts'
import { runKubectl } from '../apiserver/kubectl.ts'
import { buildE2eCluster, type E2eCluster } from '../cluster/e2e-cluster.ts'
import {
  applyYaml,
  METALLB_NAMESPACE_ARGS,
  retryUntilAccepted,
  waitForKubeProxy,
  waitForLoadBalancerIp,
} from '../cluster/e2e-fixture.ts'
import { buildEchoImage } from '../cluster/images.ts'
import { disableChecksumOffload } from '../netns/checksum-offload.ts'
import { run } from '../netns/run-command.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'
import type { BirdRouter } from '../routers/bird.ts'
import { BIRD_ECMP_CONFIG } from '../routers/router-hosts.ts'
import { CLIENT_IP, startClientRouter } from './client-router.ts'
import type { LoadClientCommand, LoadClientStats } from './connections-client.ts'

export type ConnectionForwardingFixture = E2eCluster &
  Readonly<{
    router: BirdRouter
    /** The addresses of the Services, by pool. */
    ips: Readonly<Record<'lan' | 'routed', readonly string[]>>
    /** Sends a command to the load client and returns its statistics. Calls must not overlap. */
    sendCommand(sendCommand: LoadClientCommand): Promise<LoadClientStats>
  }>

const POOLS = ['lan', 'routed'] as const
const POLICIES = ['Local', 'Cluster'] as const

/** The cases with a power loss are about the hold time, after which the router drops the dead node's routes. */
const CONFIGURATION = `
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: lan, namespace: metallb-system }
spec: { addresses: [192.168.1.240-192.168.1.250] }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: routed, namespace: metallb-system }
spec: { addresses: [198.51.100.240-198.51.100.250] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: lan, namespace: metallb-system }
spec: { ipAddressPools: [lan] }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: routed, namespace: metallb-system }
spec: { ipAddressPools: [routed] }
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: client, namespace: metallb-system }
spec: { myASN: 64500, peerASN: 64501, peerAddress: ${CLIENT_IP}, holdTime: 3s, enableGracefulRestart: true }
`

const PODS = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: echo, namespace: default }
spec:
  replicas: 4
  selector: { matchLabels: { app: echo } }
  template:
    metadata: { labels: { app: echo } }
    spec:
      dnsPolicy: Default
      automountServiceAccountToken: false
      containers:
        - name: echo
          image: localhost/metallb-lab/echo:1
          env: [{ name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }]
          resources: { requests: { cpu: 50m } }
`

function formatService(pool: string, policy: string): string {
  return `
apiVersion: v1
kind: Service
metadata: { name: ${pool}-${policy.toLowerCase()}, namespace: default, annotations: { metallb.io/address-pool: ${pool} } }
spec: { type: LoadBalancer, externalTrafficPolicy: ${policy}, selector: { app: echo }, ports: [{ port: 80, targetPort: 8080 }] }
`
}

async function installChart(fixture: E2eCluster): Promise<void> {
  const flags = ['--create-namespace', '--wait', '--set', 'speaker.connectionForwarding=true']
  await runHelm(fixture, 'install', 'metallb', CHART_DIRECTORY, ...flags)
}

/**
 * Creates an e2e cluster and runs `install`, which by default installs the chart with connection forwarding enabled. It
 * must be called inside a sandbox.
 */
export async function createConnectionForwardingFixture(
  install = installChart,
  caOptions: CaOptions = {},
): Promise<ConnectionForwardingFixture> {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  const fixture = await buildE2eCluster(directory, () => {}, {
    ...caOptions,
    archives: [await buildEchoImage(directory)],
  })
  await disableChecksumOffload()
  await fixture.client.run(['sh', '-c', 'echo 1 >/proc/sys/net/ipv4/fib_multipath_hash_policy'])
  const router = await startClientRouter(
    fixture,
    fixture.nodes.map(({ host }) => host.config.address),
    BIRD_ECMP_CONFIG,
  )
  await applyYaml(
    fixture,
    [PODS, ...POOLS.flatMap((pool) => POLICIES.map((policy) => formatService(pool, policy)))].join('---'),
  )
  await install(fixture)
  await retryUntilAccepted(() => applyYaml(fixture, CONFIGURATION))
  const getPoolIps = (pool: string) =>
    Promise.all(POLICIES.map((policy) => waitForLoadBalancerIp(fixture, `${pool}-${policy.toLowerCase()}`)))
  const script = join(import.meta.dirname, 'connections-client.ts')
  const client = spawn('ip', ['netns', 'exec', fixture.client.name, process.execPath, script], {
    stdio: ['ignore', 1, 2, 'ipc'],
  })
  const sendCommand = async (command: LoadClientCommand): Promise<LoadClientStats> => {
    client.send(command)
    const [stats] = await once(client, 'message', { signal: AbortSignal.timeout(90_000) })
    return stats
  }
  const ips = { lan: await getPoolIps('lan'), routed: await getPoolIps('routed') }
  await waitForKubeProxy(fixture, Object.values(ips).flat())
  return { ...fixture, router, sendCommand, ips }
}

export async function runHelm({ server }: E2eCluster, ...args: readonly string[]): Promise<string> {
  return await run([ensureHelmBinary(), '--kubeconfig', server.kubeconfig, ...METALLB_NAMESPACE_ARGS, ...args])
}

/** Upgrades the Helm release with one changed value, and resolves when all speakers have been replaced. */
export async function rollOutHelmValue(fixture: E2eCluster, value: string): Promise<void> {
  await runHelm(fixture, 'upgrade', 'metallb', CHART_DIRECTORY, '--reuse-values', '--set', value)
  await runKubectl(
    fixture,
    'rollout',
    'status',
    'daemonset/metallb-speaker',
    ...METALLB_NAMESPACE_ARGS,
    '--timeout=150s',
  )
}
