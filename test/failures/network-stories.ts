// SPDX-License-Identifier: Apache-2.0
/** Failure scenarios for the network and for whole nodes. Each scenario restores all connectivity at its end. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { apply } from '../../lab/cluster/apply.ts'
import { run } from '../../lab/command.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import { cutSwitch, healSwitch } from '../../lab/network.ts'
import { forwarding } from '../../lab/observe-routers.ts'
import { noneLost } from '../../lab/visits.ts'
import { until } from '../../lab/wait.ts'
import { DRAIN_ANNOTATION } from '../../src/model/node.ts'
import { FAR, type FailureScene, NEAR, NODES, type NodeName, POD, peersWith } from './failure-scene.ts'
import { visitsTo } from './notice.ts'
import { takenOver } from './speaker-stories.ts'

/** Duration of an outage. It exceeds the BFD detection time, and the hold time of the scenarios without BFD. */
const AWAY_MS = 4000
/** The shortest allowed BGP hold time. The default is 90 s. */
const HOLD_TIME = '3s'

/** Simulates a power loss on node-1 by taking its link down and killing its processes, and then restores it. */
export async function nodeDies(scene: FailureScene): Promise<void> {
  const sinceMs = monotonicMs()
  await run(['ip', 'link', 'set', 'node-1', 'down'])
  await Promise.all([scene.on('node-1').kill(), scene.on('node-1', 'controller').kill()])
  await takenOver(scene, sinceMs)
  await sleep(AWAY_MS)
  await run(['ip', 'link', 'set', 'node-1', 'up'])
  await Promise.all([scene.start('node-1'), scene.start('node-1', 'controller')])
}

/** Simulates a kernel upgrade of all nodes: each in turn is drained, rebooted and undrained. */
export async function nodesAreUpgraded(scene: FailureScene): Promise<void> {
  for (const node of NODES) {
    await drain(scene, node, 'new kernel')
    await scene.on(node).said(`node ${node} is drained (new kernel) and announces nothing`)
    await Promise.all(scene.rolesOn(node).map((role) => scene.on(node, role).stop()))
    // Pods cannot be rescheduled in this fixture, so their node stays up.
    if (node !== POD.node) {
      await run(['ip', 'link', 'set', node, 'down'])
      await sleep(500)
      await run(['ip', 'link', 'set', node, 'up'])
    }
    await Promise.all(scene.rolesOn(node).map((role) => scene.start(node, role)))
    await drain(scene, node, null)
  }
}

/** Disconnects the first router, so that the client falls back to its second route, and then restores it. */
export async function routerDies({ routers: [first] }: FailureScene): Promise<void> {
  assert.ok(first)
  await first.cutOff()
  await sleep(AWAY_MS)
  await first.restart()
  await forwarding(first, `${FAR}/32`, NODES.length)
  await first.openPort()
}

/**
 * Partitions the switch so that node-1 is isolated from the client, the routers and the API server, and then heals it.
 */
export async function networkIsCut(scene: FailureScene): Promise<void> {
  const sinceMs = monotonicMs()
  await cutSwitch(['node-1'])
  await takenOver(scene, sinceMs)
  await sleep(AWAY_MS)
  await healSwitch(['node-1'])
}

/** Drops only the memberlist and BFD traffic between node-1 and the other speakers, as a firewall would. */
export async function speakersAreSeparated(scene: FailureScene): Promise<void> {
  const between = ['iifname', 'oifname'].flatMap((port) =>
    ['tcp', 'udp'].map((protocol) => `${port} "node-1" ${protocol} dport { 7946, 7947 } drop`),
  )
  const sinceMs = monotonicMs()
  await filtered(between, async () => {
    await takenOver(scene, sinceMs)
    await sleep(AWAY_MS)
  })
}

/**
 * Drops 5 % of the packets on the link of node-1, whose speaker stays healthy. It then drains the node and asserts that
 * no further request is lost.
 */
export async function cableIsBad(scene: FailureScene): Promise<void> {
  const some = ['iifname', 'oifname'].map((port) => `${port} "node-1" numgen random mod 100 < 5 drop`)
  await filtered(some, async () => {
    await sleep(4000)
    await drain(scene, 'node-1', 'bad cable')
    await scene.on('node-1').said('node node-1 is drained (bad cable) and announces nothing')
    const afterwards = async (address: string) => {
      const visits = visitsTo(scene, address)
      await visits.start()
      await sleep(2000)
      noneLost(await visits.stop(), `at ${address} after the drain`)
    }
    await Promise.all([NEAR, FAR].map(afterwards))
  })
  await drain(scene, 'node-1', null)
}

/** Drains a node as `kubectl metallb drain NODE` does, or undrains it if `reason` is null. */
async function drain({ server }: FailureScene, node: NodeName, reason: string | null): Promise<void> {
  const body = { metadata: { annotations: { [DRAIN_ANNOTATION]: reason } } }
  await server.client.request('PATCH', `/api/v1/nodes/${node}`, { body, type: 'application/merge-patch+json' })
}

/** Flushes the switch's MAC table and the neighbor caches of the client and the routers. */
export async function switchForgets(scene: FailureScene): Promise<void> {
  for (let times = 0; times < 3; times++) {
    await run(['bridge', 'fdb', 'flush', 'dev', 'switch', 'dynamic'])
    const hosts = [scene.client, ...scene.routers.map(({ router }) => router.host)]
    await Promise.all(hosts.map((host) => host.run(['ip', 'neighbour', 'flush', 'dev', 'eth0'])))
    await sleep(500)
  }
}

/** Runs `work` with BGP sessions that rely only on the hold timer, and then re-enables BFD. */
export async function withoutBfd<T>(scene: FailureScene, work: () => Promise<T>): Promise<T> {
  await configure(scene, { holdTime: HOLD_TIME })
  const result = await work()
  await configure(scene, { bfdProfile: 'fast' })
  return result
}

/** Applies new BGPPeer fields, and resolves when all sessions are re-established. */
async function configure(scene: FailureScene, spec: object): Promise<void> {
  const isWanted = 'bfdProfile' in spec
  await apply(scene.server.client, peersWith(spec))
  await until(
    async () => {
      const up = await Promise.all(scene.routers.map((router) => router.bfdPeers()))
      return up.every(({ length }) => length === (isWanted ? NODES.length : 0)) ? true : undefined
    },
    () => `expected BFD to be ${isWanted ? 'up' : 'down'} on all routers`,
    30_000,
  )
  await scene.settled()
}

/** Applies nftables drop rules on the switch for the duration of `work`. */
async function filtered(rules: readonly string[], work: () => Promise<void>): Promise<void> {
  const chain = ['type filter hook forward priority 0', ...rules].join('; ')
  await run(['nft', '-f', '-'], `table bridge failure { chain forward { ${chain}; }; }\n`)
  await work()
  await run(['nft', 'delete', 'table', 'bridge', 'failure'])
}
