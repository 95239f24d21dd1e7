// SPDX-License-Identifier: Apache-2.0
/** A scenario in which two Services with policy Local and different Pods share an address, on Layer 2 and with BGP. */
import assert from 'node:assert/strict'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import {
  applyYaml,
  E2E_TIMEOUT_MS,
  waitForKubeProxy,
  waitForLoadBalancerIp,
  waitForRespondingNode,
} from '../framework/cluster/e2e-fixture.ts'
import { CLIENT_IP } from '../framework/connections/client-router.ts'
import type { ConnectionForwardingFixture } from '../framework/connections/connections-fixture.ts'
import { mention } from '../framework/mention.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { runPlugin } from './healthy-cluster-sampler.ts'

const ADDRESSES = { lan: '192.168.1.249', routed: '198.51.100.249' }
/** The Services of `first` are older, or come first by name. */
const PORTS = { first: 81, second: 82 }
type App = keyof typeof PORTS
/** A route to a wrong node takes at least a third of the connections, so this many in a row cannot miss it. */
const CONNECTIONS = 20

function formatService(app: string, port: number, [pool, ip]: readonly [string, string]): string {
  return `
apiVersion: v1
kind: Service
metadata:
  name: ${app}-${pool}
  namespace: default
  labels: { scenario: sharing }
  annotations: { metallb.io/loadBalancerIPs: ${ip}, metallb.io/allow-shared-ip: key, metallb.io/allow-different-backends: "true" }
spec: { type: LoadBalancer, externalTrafficPolicy: Local, selector: { app: ${app} }, ports: [{ port: ${port}, targetPort: 8080 }] }
`
}

function formatPod(app: App, node: string): string {
  return `
apiVersion: v1
kind: Pod
metadata: { name: ${app}-${node}, namespace: default, labels: { app: ${app}, scenario: sharing } }
spec:
  nodeName: ${node}
  dnsPolicy: Default
  automountServiceAccountToken: false
  containers: [{ name: echo, image: localhost/metallb-lab/echo:1, env: [{ name: NODE, value: ${node} }] }]
`
}

/** Waits until every connection to these apps, on both addresses, reaches one of `nodes` with the client's own address. */
async function waitUntilServed(
  fixture: ConnectionForwardingFixture,
  apps: readonly App[],
  nodes: readonly string[],
): Promise<void> {
  const script = `for i in $(seq ${CONNECTIONS}); do exec 3<>/dev/tcp/$0/$1 && echo >&3 && read -r line <&3 && echo "$line" || exit; done`
  const expected = new RegExp(`^(?:(?:${nodes.join('|')}) ${CLIENT_IP}\\n?){${CONNECTIONS}}$`)
  for (const ip of Object.values(ADDRESSES)) {
    for (const app of apps) {
      let replies = ''
      const isServed = async () => {
        const command = ['timeout', '3', 'bash', '-c', script, ip, String(PORTS[app])]
        replies = await fixture.client.run(['sh', '-c', '"$@" 2>&1; true', 'sh', ...command])
        return expected.test(replies) || undefined
      }
      await pollUntil(
        isServed,
        () => `${app} on ${ip} is not served by ${nodes.join(' or ')}: ${replies}`,
        E2E_TIMEOUT_MS,
      )
    }
  }
}

/** Runs the scenario, and restores the cluster. */
export async function assertSharingWithDifferentPods(fixture: ConnectionForwardingFixture): Promise<void> {
  const services = Object.entries(PORTS).flatMap(([app, port]) =>
    Object.entries(ADDRESSES).map((pool) => formatService(app, port, pool)),
  )
  const pods = [formatPod('first', 'node-1'), formatPod('first', 'node-2'), formatPod('second', 'node-3')]
  await applyYaml(fixture, pods.join('---'))
  await runKubectl(fixture, 'wait', 'pod', '--selector=scenario=sharing', '--for=condition=Ready', '--timeout=60s')
  await applyYaml(fixture, services.join('---'))
  for (const [pool, ip] of Object.entries(ADDRESSES)) {
    assert.equal(await waitForLoadBalancerIp(fixture, `second-${pool}`), ip)
  }
  await waitForKubeProxy(fixture, Object.values(ADDRESSES))
  await assertSecondIsLeftOut(fixture)
  await waitUntilServed(fixture, ['first'], ['node-1', 'node-2'])

  await applyYaml(fixture, formatPod('second', 'node-2'))
  await waitUntilServed(fixture, ['first', 'second'], ['node-2'])

  await applyYaml(fixture, formatPod('first', 'node-3'))
  await runKubectl(fixture, 'delete', 'pod', 'second-node-2')
  await waitUntilServed(fixture, ['first', 'second'], ['node-3'])

  await applyYaml(fixture, formatPod('second', 'node-1'))
  await runKubectl(fixture, 'wait', 'pod/second-node-1', '--for=condition=Ready', '--timeout=60s')
  await waitUntilServed(fixture, ['first', 'second'], ['node-1', 'node-3'])
  const owner = await waitForRespondingNode(fixture, ADDRESSES.lan)
  const node = fixture.nodes.find(({ name }) => name === owner) ?? assert.fail(`there is no ${owner}`)
  await node.powerOff()
  await waitUntilServed(fixture, ['first', 'second'], [owner === 'node-1' ? 'node-3' : 'node-1'])

  await node.powerOn()
  const isBack = async () => (await waitForRespondingNode(fixture, ADDRESSES.lan)) === owner || undefined
  await pollUntil(isBack, () => `the address does not return to ${owner}`, 2 * E2E_TIMEOUT_MS)
  await runKubectl(fixture, 'delete', 'service,pod', '--selector=scenario=sharing', '--timeout=120s')
}

async function assertSecondIsLeftOut(fixture: ConnectionForwardingFixture): Promise<void> {
  for (const pool of Object.keys(ADDRESSES)) {
    const selector = `--field-selector=type=Warning,reason=NotAnnounced,involvedObject.name=second-${pool}`
    const isWarned = async () =>
      mention('node-1 and node-2', 'Pod affinity', 'sharedIPOnOtherNodes').test(
        await runKubectl(fixture, 'get', 'events', selector),
      ) || undefined
    await pollUntil(isWarned, () => `second-${pool} has no warning`, E2E_TIMEOUT_MS)
  }
  const { stdout } = await runPlugin(fixture.server.kubeconfig, [
    'explain',
    'service',
    'default/second-lan',
    '-o',
    'json',
  ])
  assert.match(stdout, mention('shared by', 'default/first-lan and default/second-lan'))
  assert.match(stdout, mention('Pod affinity'))
}
