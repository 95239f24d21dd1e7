// SPDX-License-Identifier: Apache-2.0
/** Failure scenarios for the network and for whole nodes. Each scenario restores all connectivity at its end. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { DRAIN_ANNOTATION } from '../../../src/model/node/node.ts'
import { applyManifests } from '../../framework/apiserver/apply-manifests.ts'
import { mention } from '../../framework/mention.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { healSwitch, partitionSwitch } from '../../framework/netns/bridge-network.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { assertNoRequestsLost } from '../../framework/netns/traffic-generator.ts'
import { waitForNextHops } from '../../framework/netns/wait-for-bgp.ts'
import { createTrafficGenerator } from './client-impact.ts'
import {
  BGP_SERVICE_IP,
  buildBgpPeers,
  type FailureFixture,
  L2_SERVICE_IP,
  NODES,
  type NodeName,
  POD,
} from './failure-fixture.ts'
import { waitForFailover } from './speaker-scenarios.ts'

/** Duration of an outage. It exceeds the BFD detection time, and the hold time of the scenarios without BFD. */
const OUTAGE_MS = 4000
/** The shortest allowed BGP hold time. The default is 90 s. */
const HOLD_TIME = '3s'

/** Simulates a power loss on node-1 by taking its link down and killing its processes, and then restores it. */
export async function powerOffNode(fixture: FailureFixture): Promise<void> {
  const sinceMs = monotonicMs()
  await run(['ip', 'link', 'set', 'node-1', 'down'])
  await Promise.all([fixture.getProcess('node-1').kill(), fixture.getProcess('node-1', 'controller').kill()])
  await waitForFailover(fixture, sinceMs)
  await sleep(OUTAGE_MS)
  await run(['ip', 'link', 'set', 'node-1', 'up'])
  await Promise.all([fixture.start('node-1'), fixture.start('node-1', 'controller')])
}

/** Waits until the speaker of a drained node logs that it has handed over all addresses. */
async function waitUntilDrained(fixture: FailureFixture, node: NodeName, reason: string): Promise<void> {
  const message = mention(node, reason, 'announces nothing')
  await fixture.getProcess(node).waitForLog(({ msg }) => message.test(msg))
}

/** Simulates a kernel upgrade of all nodes: each in turn is drained, rebooted and undrained. */
export async function upgradeAllNodes(fixture: FailureFixture): Promise<void> {
  for (const node of NODES) {
    await drain(fixture, node, 'new kernel')
    await waitUntilDrained(fixture, node, 'new kernel')
    await Promise.all(fixture.listRoles(node).map((role) => fixture.getProcess(node, role).stop()))
    // Pods cannot be rescheduled in this fixture, so their node stays up.
    if (node !== POD.node) {
      await run(['ip', 'link', 'set', node, 'down'])
      await sleep(500)
      await run(['ip', 'link', 'set', node, 'up'])
    }
    await Promise.all(fixture.listRoles(node).map((role) => fixture.start(node, role)))
    await drain(fixture, node, null)
  }
}

/** Disconnects the first router, so that the client falls back to its second route, and then restores it. */
export async function failRouter({ routers: [first] }: FailureFixture): Promise<void> {
  assert.ok(first)
  await first.powerOff()
  await sleep(OUTAGE_MS)
  await first.restart()
  await waitForNextHops(first, `${BGP_SERVICE_IP}/32`, NODES.length)
  await first.enableClientLink()
}

/**
 * Partitions the switch so that node-1 is isolated from the client, the routers and the API server, and then heals it.
 */
export async function partitionNetwork(fixture: FailureFixture): Promise<void> {
  const sinceMs = monotonicMs()
  await partitionSwitch(['node-1'])
  await waitForFailover(fixture, sinceMs)
  await sleep(OUTAGE_MS)
  await healSwitch(['node-1'])
}

/** Drops only the memberlist and BFD traffic between node-1 and the other speakers, as a firewall would. */
export async function blockSpeakerTraffic(fixture: FailureFixture): Promise<void> {
  const rules = ['iifname', 'oifname'].flatMap((port) =>
    ['tcp', 'udp'].map((protocol) => `${port} "node-1" ${protocol} dport { 7946, 7947 } drop`),
  )
  const sinceMs = monotonicMs()
  await withSwitchFilter(rules, async () => {
    await waitForFailover(fixture, sinceMs)
    await sleep(OUTAGE_MS)
  })
}

/**
 * Drops 5 % of the packets on the link of node-1, whose speaker stays healthy. It then drains the node and asserts that
 * no further request is lost.
 */
export async function injectPacketLoss(fixture: FailureFixture): Promise<void> {
  const rules = ['iifname', 'oifname'].map((port) => `${port} "node-1" numgen random mod 100 < 5 drop`)
  await withSwitchFilter(rules, async () => {
    await sleep(4000)
    await drain(fixture, 'node-1', 'bad cable')
    await waitUntilDrained(fixture, 'node-1', 'bad cable')
    const assertNoLossAfterDrain = async (address: string) => {
      const load = createTrafficGenerator(fixture, address)
      await load.start()
      await sleep(2000)
      assertNoRequestsLost(await load.stop(), `at ${address} after the drain`)
    }
    await Promise.all([L2_SERVICE_IP, BGP_SERVICE_IP].map(assertNoLossAfterDrain))
  })
  await drain(fixture, 'node-1', null)
}

/** Drains a node as `kubectl metallb drain NODE` does, or undrains it if `reason` is null. */
async function drain({ server }: FailureFixture, node: NodeName, reason: string | null): Promise<void> {
  const body = { metadata: { annotations: { [DRAIN_ANNOTATION]: reason } } }
  await server.client.request('PATCH', `/api/v1/nodes/${node}`, { body, type: 'application/merge-patch+json' })
}

/** Flushes the switch's MAC table and the neighbor caches of the client and the routers. */
export async function flushMacTables(fixture: FailureFixture): Promise<void> {
  for (let times = 0; times < 3; times++) {
    await run(['bridge', 'fdb', 'flush', 'dev', 'switch', 'dynamic'])
    const hosts = [fixture.client, ...fixture.routers.map(({ router }) => router.host)]
    await Promise.all(hosts.map((host) => host.run(['ip', 'neighbor', 'flush', 'dev', 'eth0'])))
    await sleep(500)
  }
}

/** Runs `work` with BGP sessions that rely only on the hold timer, and then re-enables BFD. */
export async function withoutBfd<T>(fixture: FailureFixture, work: () => Promise<T>): Promise<T> {
  await reconfigurePeers(fixture, { holdTime: HOLD_TIME })
  const result = await work()
  await reconfigurePeers(fixture, { bfdProfile: 'fast' })
  return result
}

/** Applies new BGPPeer fields, and resolves when all sessions are re-established. */
async function reconfigurePeers(fixture: FailureFixture, spec: object): Promise<void> {
  const hasBfd = 'bfdProfile' in spec
  await applyManifests(fixture.server.client, buildBgpPeers(spec))
  await pollUntil(
    async () => {
      const up = await Promise.all(fixture.routers.map((router) => router.listBfdPeers()))
      return up.every(({ length }) => length === (hasBfd ? NODES.length : 0)) ? true : undefined
    },
    () => `expected BFD to be ${hasBfd ? 'up' : 'down'} on all routers`,
    30_000,
  )
  await fixture.waitForSteadyState()
}

/** Applies nftables drop rules on the switch for the duration of `work`. */
async function withSwitchFilter(rules: readonly string[], work: () => Promise<void>): Promise<void> {
  const chain = ['type filter hook forward priority 0', ...rules].join('; ')
  await run(['nft', '-f', '-'], `table bridge failure { chain forward { ${chain}; }; }\n`)
  await work()
  await run(['nft', 'delete', 'table', 'bridge', 'failure'])
}
