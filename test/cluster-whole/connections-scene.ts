// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture: an e2e cluster with four Services, on Layer 2 and BGP, each with policy Local and Cluster. The client
 * is also a router that spreads its connections over all announcing nodes (ECMP).
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { run } from '../../lab/command.ts'
import type { Bird } from '../../lab/routers/bird.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { echoImage } from '../../lab/whole-cluster/images.ts'
import { addressOf, kubectl, type Scene, untilAccepted } from '../../lab/whole-cluster/scene.ts'
import { Visitor } from '../../lab/whole-cluster/visitor.ts'
import { buildWholeCluster } from '../../lab/whole-cluster/whole-cluster.ts'
import { CHART, helmProgram } from '../../tools/chart.ts'
import type { ClientOrder, ClientTally } from './connections-client.ts'
import { applyText, SYSTEM } from './guide-cluster.ts'
import { CLIENT, startClientRouter } from './guide-scripts.ts'
import { BIRD_EXTRA } from './router-hosts.ts'

export type ConnectionScene = Scene &
  Readonly<{
    router: Bird
    /** The addresses of the Services, by pool. */
    ips: Readonly<Record<'lan' | 'routed', readonly string[]>>
    /** Sends a command to the load client and returns its statistics. Calls must not overlap. */
    order(order: ClientOrder): Promise<ClientTally>
  }>

const IMAGE = join(import.meta.dirname, '../../build/image/connections.tar')
const POOLS = ['lan', 'routed'] as const
const POLICIES = ['Local', 'Cluster'] as const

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
spec: { myASN: 64500, peerASN: 64501, peerAddress: ${CLIENT}, holdTime: 3s, connectTime: 1s, enableGracefulRestart: true }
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

function serviceText(pool: string, policy: string): string {
  return `
apiVersion: v1
kind: Service
metadata: { name: ${pool}-${policy.toLowerCase()}, namespace: default, annotations: { metallb.io/address-pool: ${pool} } }
spec: { type: LoadBalancer, externalTrafficPolicy: ${policy}, selector: { app: echo }, ports: [{ port: 80, targetPort: 8080 }] }
`
}

/**
 * Creates an e2e cluster and installs the chart with connection forwarding enabled. It must be called inside a sandbox.
 */
export async function openConnectionScene(): Promise<ConnectionScene> {
  const directory = sandboxDirectory()
  assert(directory, 'this file must be run by connections.long.test.ts, in a sandbox')
  await settleIn()
  process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.
  const cluster = await buildWholeCluster(directory, () => {}, { archives: [await echoImage(directory), IMAGE] })
  const scene = { ...cluster, visitor: new Visitor(cluster.client) }
  await scene.client.run(['sh', '-c', 'echo 1 >/proc/sys/net/ipv4/fib_multipath_hash_policy'])
  const router = await startClientRouter(
    scene,
    scene.nodes.map(({ host }) => host.plan.address),
    BIRD_EXTRA,
  )
  await applyText(
    scene,
    [PODS, ...POOLS.flatMap((pool) => POLICIES.map((policy) => serviceText(pool, policy)))].join('---'),
  )
  await helm(scene, 'install', 'metallb', CHART, '--create-namespace', '--wait', '--set', 'speaker.connections=find')
  await untilAccepted(() => applyText(scene, CONFIGURATION))
  const ipsIn = (pool: string) =>
    Promise.all(POLICIES.map((policy) => addressOf(scene, `${pool}-${policy.toLowerCase()}`)))
  const script = join(import.meta.dirname, 'connections-client.ts')
  const client = spawn('ip', ['netns', 'exec', scene.client.name, process.execPath, script], {
    stdio: ['ignore', 1, 2, 'ipc'],
  })
  const order = async (one: ClientOrder): Promise<ClientTally> => {
    client.send(one)
    const [tally] = await once(client, 'message', { signal: AbortSignal.timeout(90_000) })
    return tally
  }
  return { ...scene, router, order, ips: { lan: await ipsIn('lan'), routed: await ipsIn('routed') } }
}

export async function helm({ server }: Scene, ...args: readonly string[]): Promise<string> {
  return await run([helmProgram(), '--kubeconfig', server.kubeconfig, ...SYSTEM, ...args])
}

/** Upgrades the Helm release with one changed value, and resolves when all speakers have been replaced. */
export async function rollOut(scene: Scene, value: string): Promise<void> {
  await helm(scene, 'upgrade', 'metallb', CHART, '--reuse-values', '--set', value)
  await kubectl(scene, 'rollout', 'status', 'daemonset/metallb-speaker', ...SYSTEM, '--timeout=150s')
}
