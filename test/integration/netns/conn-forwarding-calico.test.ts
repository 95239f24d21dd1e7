// SPDX-License-Identifier: Apache-2.0
/** Tests connection forwarding on nodes whose Calico host endpoint has a preDNAT policy. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { run } from '../../framework/netns/run-command.ts'
import {
  buildForwardingNetwork,
  buildNetnsCommand,
  countBrokenConnections,
  NODES,
  openConnectionsViaNode,
  routeServicesToNode,
  SERVICE_IPS,
  stopForwardingFixture,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import { buildCalicoRules } from './cni-iptables-rules.ts'

const agents = await buildForwardingNetwork()
after(stopForwardingFixture)
await Promise.all(agents.map((agent) => agent.restart().then(() => agent.sendList())))

test("connection forwarding delivers a client's FIN although a Calico preDNAT policy drops INVALID packets", async () => {
  for (const node of NODES) {
    await run(buildNetnsCommand(`node-${node}`, 'iptables-restore', '--wait'), buildCalicoRules())
  }
  // The model of Calico has only IPv4 rules.
  const sockets = await openConnectionsViaNode(1, 5, SERVICE_IPS.slice(0, 1))
  await routeServicesToNode(2)
  assert.equal(await countBrokenConnections(sockets), 0)

  // Without a conntrack entry, a FIN is INVALID. The echo Pod closes its side when it receives one.
  for (const socket of sockets) socket.resume().end()

  await waitForCondition('the Pods have closed all connections', () => sockets.every((socket) => socket.readableEnded))
})
