// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { type TestContext, test } from 'node:test'
import { buildNodeLink } from '../../../../test/framework/builders/plan/return-path-fixture.ts'
import { SimLinks } from '../../../../test/framework/fake/network-links.ts'
import { SimProbedNetwork } from '../../../../test/framework/fake/probed-network.ts'
import { systemClock as clock } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import { MetricRegistry } from '../../../lib/metric-registry.ts'
import { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import { AGENT_STATUS_REPORT_BYTES } from '../../../nftables-agent/agent-protocol.ts'
import { KubeProxyDetector } from '../../../speaker/nftables/kube-proxy-detector.ts'
import { ForwardingFeature } from './forwarding-feature.ts'

const FOUND_OFFSET = 8

/** Starts the feature with an agent that reports `noDup`, one bit for each IP family, and 7 found connections. */
async function startFeature(
  t: TestContext,
  { noDup, connectionForwarding }: { noDup: number; connectionForwarding: boolean },
) {
  const socketPath = `\0metallb-${randomUUID()}`
  const report = Buffer.concat([Buffer.of(6, noDup)], AGENT_STATUS_REPORT_BYTES)
  report.writeBigUInt64BE(7n, FOUND_OFFSET)
  const server = createServer((socket) => socket.write(report)).listen(socketPath)
  await once(server, 'listening')
  const reported = Promise.withResolvers<void>()
  const agent = new NftablesAgentClient({
    socketPath,
    tables: ['forwarding'],
    clock,
    onChange: () => reported.resolve(),
  })
  const links = new SimLinks([buildNodeLink(0, '10.0.0.1/24')])
  const forwarding = new ForwardingFeature({
    node: 'a',
    agent,
    responder: { restrict() {}, networks: [] },
    log: createLog('none'),
    links,
    kubeProxy: new KubeProxyDetector({ links, clock }),
    signal: t.signal,
    excludeInterfaces: [],
    enabled: { connectionForwarding, rejectUnusedPorts: true },
    nodeProber: new SimProbedNetwork().prober,
    membership: null,
  })
  t.after(() => {
    forwarding.close()
    agent.close()
    server.close()
  })
  await reported.promise
  return forwarding
}

const CASES = [
  {
    name: 'is disabled if the kernel lacks dup',
    noDup: 0b11,
    connectionForwarding: true,
    expected: 'the kernel lacks the nftables expression dup (CONFIG_NFT_DUP_IPV4)',
  },
  { name: 'needs no dup for a family that the node lacks', noDup: 0b10, connectionForwarding: true, expected: null },
  { name: 'needs no dup to reject unused ports', noDup: 0b11, connectionForwarding: false, expected: null },
]
for (const { name, noDup, connectionForwarding, expected } of CASES) {
  test(`ForwardingFeature ${name}`, async (t) => {
    const forwarding = await startFeature(t, { noDup, connectionForwarding })
    assert.equal(forwarding.read().disabledReason, expected)
  })
}

test("ForwardingFeature serves the agent's counters as metrics", async (t) => {
  const forwarding = await startFeature(t, { noDup: 0b10, connectionForwarding: true })
  const metrics = new MetricRegistry()
  forwarding.registerMetrics(metrics)
  const text = await metrics.render()
  assert.match(text, /^metallb_forwarded_connections_total 7$/m)
  assert.match(text, /^metallb_forwarding_packets_total\{result="passed"\} 0$/m)
})
