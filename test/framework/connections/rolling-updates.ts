// SPDX-License-Identifier: Apache-2.0
/**
 * Runs rolling updates of a Deployment under load, behind two Services with policy Local: one on Layer 2 and one on
 * BGP.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { runKubectl } from '../apiserver/kubectl.ts'
import { applyYaml, waitForLoadBalancerIp } from '../cluster/e2e-fixture.ts'
import { pollUntil } from '../netns/poll.ts'
import type { ConnectionForwardingFixture } from './connections-fixture.ts'
import type { ConnectionCounts } from './rolling-update-client.ts'

const CLIENT_SCRIPT = join(import.meta.dirname, 'rolling-update-client.ts')
const PROTOCOLS = [
  { protocol: 'Layer 2', pool: 'lan' },
  { protocol: 'BGP', pool: 'routed' },
] as const
const REPLICAS = 2
const UPDATE_TIMEOUT_MS = 120_000

/** The anti-affinity puts a new Pod on another node than the old ones, so that the addresses have to move. */
const DEPLOYMENT = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: rolling, namespace: default, labels: { app: rolling } }
spec:
  replicas: ${REPLICAS}
  selector: { matchLabels: { app: rolling } }
  template:
    metadata: { labels: { app: rolling } }
    spec:
      dnsPolicy: Default
      automountServiceAccountToken: false
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: rolling } } }
      containers:
        - name: echo
          image: localhost/metallb-lab/echo:1
          resources: { requests: { cpu: 100m } }
          # A new Pod is ready once it listens. The probe needs 30 s to fail, as with the default settings.
          readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 1, failureThreshold: 30 }
          env:
            - { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: ACCEPT_SECONDS, value: "3" }
            - { name: DRAIN_SECONDS, value: "3" }
`

function formatService(pool: string): string {
  return `
apiVersion: v1
kind: Service
metadata: { name: rolling-${pool}, namespace: default, labels: { app: rolling }, annotations: { metallb.io/address-pool: ${pool} } }
spec: { type: LoadBalancer, externalTrafficPolicy: Local, selector: { app: rolling }, ports: [{ port: 80, targetPort: 8080 }] }
`
}

/**
 * Number of source ports used so far. Each run uses new ones, because conntrack entries of the previous run may still
 * exist.
 */
let usedPorts = 0

/** `keepsConnections`: connection forwarding is on, so no established connection may break. */
type Expectation = Readonly<{ updates: number; keepsConnections: boolean }>

/** Runs rolling updates under load, and asserts that no connection is refused. */
export async function assertRollingUpdates(
  t: TestContext,
  fixture: ConnectionForwardingFixture,
  expected: Expectation,
): Promise<void> {
  for (const { protocol, refused, unreachable, resets, timeouts, drained } of await measureRollingUpdates(
    t,
    fixture,
    expected.updates,
  )) {
    assert.deepEqual({ protocol, refused, unreachable }, { protocol, refused: 0, unreachable: 0 })
    if (!expected.keepsConnections) continue
    assert.deepEqual({ protocol, resets, timeouts }, { protocol, resets: 0, timeouts: 0 })
    assert.ok(drained > 0, `${protocol}: no connection was open while a Pod terminated`)
  }
}

/**
 * Creates the Deployment and its Services, runs `updates` rolling updates under load, and deletes them. Logs and
 * returns the connection counts.
 */
export async function measureRollingUpdates(t: TestContext, fixture: ConnectionForwardingFixture, updates: number) {
  await applyYaml(fixture, [DEPLOYMENT, ...PROTOCOLS.map(({ pool }) => formatService(pool))].join('---'))
  await waitForRollout(fixture)
  const ips = await Promise.all(PROTOCOLS.map(({ pool }) => waitForLoadBalancerIp(fixture, `rolling-${pool}`)))
  await waitUntilServed(fixture, ips)
  const command = ['netns', 'exec', fixture.client.name, process.execPath, CLIENT_SCRIPT, String(usedPorts), ...ips]
  const client = spawn('ip', command, { stdio: ['pipe', 'pipe', 'inherit'] })
  const output = json(client.stdout)
  try {
    for (let update = 1; update <= updates; update++) {
      await runKubectl(fixture, 'set', 'env', 'deployment/rolling', `VERSION=${update}`)
      await waitForRollout(fixture)
    }
  } finally {
    client.stdin.end()
  }
  const counts: readonly ConnectionCounts[] = Object(await output)
  usedPorts += Math.max(...counts.map(({ opened }) => opened))
  await runKubectl(fixture, 'delete', 'deployment,service', '--selector=app=rolling')
  return PROTOCOLS.map(({ protocol }, index) => {
    const protocolCounts = counts[index] ?? assert.fail('the client printed too few results')
    t.diagnostic(`${t.name}: ${updates} rolling updates, ${protocol}: ${JSON.stringify(protocolCounts)}`)
    return { protocol, ...protocolCounts }
  })
}

/** Waits until the new Pods are ready and the old ones are gone. */
async function waitForRollout(fixture: ConnectionForwardingFixture): Promise<void> {
  await runKubectl(fixture, 'rollout', 'status', 'deployment/rolling', `--timeout=${UPDATE_TIMEOUT_MS}ms`)
  const hasOnlyNewPods = async () => {
    await sleep(200)
    const { items } = await fixture.server.client.list('/api/v1/namespaces/default/pods')
    return items.filter(({ metadata }) => metadata.name.startsWith('rolling-')).length === REPLICAS || undefined
  }
  await pollUntil(hasOnlyNewPods, () => 'the old Pods of the Deployment "rolling" did not terminate', UPDATE_TIMEOUT_MS)
}

/** Waits until 20 connections in a row succeed at each address, so that every announcing node has its kube-proxy rules. */
async function waitUntilServed({ client }: ConnectionForwardingFixture, ips: readonly string[]): Promise<void> {
  const script = `for _ in {1..20}; do for ip in ${ips.join(' ')}; do : >/dev/tcp/$ip/80 || exit 1; done; done`
  const isServed = () => client.run(['timeout', '2', 'bash', '-c', script]).catch(() => undefined)
  await pollUntil(isServed, () => `${ips.join(' and ')} do not accept connections`, UPDATE_TIMEOUT_MS)
}
