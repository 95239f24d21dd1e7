// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `speaker.handover` and `controller.markDeadNodePods` with kube-proxy in IPVS mode, where no nftables agent can
 * keep a connection. The emulator is too slow to give meaningful times, so the cases check only the outcome.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { electL2OwnerNode } from '../../../src/plan/l2-election.ts'
import { applyManifests } from '../../framework/apiserver/apply-manifests.ts'
import { buildPool, buildService } from '../../framework/apiserver/object-builders.ts'
import { FlowClient } from '../../framework/load-balancing/client.ts'
import { formatAddresses, runIn, SUBNETS } from '../../framework/load-balancing/network.ts'
import {
  cutPower,
  formatLogTails,
  NODES,
  POD_LABELS,
  replaceSpeaker,
  server,
  startCluster,
  waitFor,
} from './ipvs-cluster.ts'

const PROTOCOLS = ['TCP', 'UDP'] as const
const FLOWS_PER_TARGET = 6
const SAMPLE = { count: 40, timeoutMs: 3000 }

const candidates = NODES.map((node) => `node-${node}`)
const freeAddresses = Array.from({ length: 50 }, (_, at) => formatAddresses(SUBNETS.lan, 100 + at)[0])
/** Each node announces one of these addresses. */
const ips = candidates.map(
  (node) => freeAddresses.find((ip) => electL2OwnerNode({ candidates, ads: [], ip }) === node) ?? assert.fail(),
)
const client = new FlowClient('client', SUBNETS.lan)
const targets = ips.flatMap((ip) => PROTOCOLS.map((protocol) => ({ ip, protocol, source: client.addresses[0] })))

before(async () => {
  await startCluster()

  const ports = PROTOCOLS.map((protocol) => ({ name: protocol.toLowerCase(), protocol, port: 80, targetPort: 8080 }))
  await applyManifests(server.client, [
    buildPool('lan', ...ips.map((ip) => `${ip}/32`)),
    ...ips.map((ip, at) => buildService(`web-${at}`, { selector: POD_LABELS, ports, loadBalancerIP: ip })),
  ])
  await waitUntilServedBy(['web-1', 'web-2', 'web-3'])

  // A SYN that arrived before kube-proxy's rules has left an entry without NAT, which would fail a later flow from its port.
  for (const node of candidates) await runIn(node, 'conntrack -F')
})

/** Waits until each address answers all new flows of a sample, and the answers come from exactly these Pods. */
async function waitUntilServedBy(pods: readonly string[]): Promise<void> {
  for (const target of targets) {
    await waitFor(`answers from ${pods.join(', ')} at ${target.ip} over ${target.protocol}`, async () => {
      const replies = await client.call('sample', target, SAMPLE.count, SAMPLE.timeoutMs)
      const repliers = new Set(replies.map(({ pod }) => pod))
      return replies.length === SAMPLE.count && repliers.symmetricDifference(new Set(pods)).size === 0
    })
  }
}

/** Counts the speakers of the new revision that the controller has reached through the API server. */
function countVerifiedSpeakers(): number {
  const answered = server.readAuditEvents().filter(({ responseStatus }) => responseStatus?.code === 401)
  const paths = answered.map(({ requestURI }) => requestURI).filter((path) => path.includes(':speaker-new-'))
  return new Set(paths).size
}

test('a rollout with the handover breaks no TCP connection and no UDP session', async () => {
  await client.call('start', targets, FLOWS_PER_TARGET)
  await client.call('confirm')

  for (const node of NODES) {
    await replaceSpeaker(node)
    await client.call('confirm')
  }

  const flows = await client.call('stop')
  const broken = flows.filter(({ error }) => error !== undefined)
  assert.equal(broken.length, 0, `${JSON.stringify(broken)}\n${formatLogTails()}`)
  assert.equal(flows.filter(({ isLong }) => isLong).length, targets.length * FLOWS_PER_TARGET)
})

// Kubernetes' node lifecycle controller does not run here, so only the mark can take the Pod out of the Services.
test("after a power loss, the node's Pod is marked, and all new flows reach the other Pods", async () => {
  await waitFor('the check of the new speakers', () => countVerifiedSpeakers() === NODES.length)

  await cutPower(3)
  await waitUntilServedBy(['web-1', 'web-2'])

  const pod = await server.client.get('/api/v1/namespaces/default/pods/web-3')
  assert.match(JSON.stringify(pod['status']), /NodeSilent/)
})
