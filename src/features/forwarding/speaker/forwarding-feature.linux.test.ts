// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { buildNodeLink } from '../../../../test/framework/builders/plan/return-path-fixture.ts'
import { SimLinks } from '../../../../test/framework/fake/network-links.ts'
import { systemClock as clock } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import { AGENT_STATUS_REPORT_BYTES } from '../../../nftables-agent/agent-protocol.ts'
import { KubeProxyDetector } from '../../../speaker/nftables/kube-proxy-detector.ts'
import { ForwardingFeature } from './forwarding-feature.ts'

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
    const socketPath = `\0metallb-${randomUUID()}`
    const report = Buffer.concat([Buffer.of(5, noDup)], AGENT_STATUS_REPORT_BYTES)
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
      responder: { restrict() {} },
      log: createLog('none'),
      links,
      kubeProxy: new KubeProxyDetector({ links, clock }),
      signal: t.signal,
      excludeInterfaces: [],
      enabled: { connectionForwarding, rejectUnusedPorts: true },
      membership: null,
    })
    t.after(() => {
      forwarding.close()
      agent.close()
      server.close()
    })
    await reported.promise
    assert.equal(forwarding.read().disabledReason, expected)
  })
}
