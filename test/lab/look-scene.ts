// SPDX-License-Identifier: Apache-2.0
/** Fixture whose nodes are in the subnet of the Service addresses, so that their speakers probe each other. */
import type { FailoverScene, ScenePlan } from '../../lab/failover-scene.ts'
import { buildScene } from './failover-start.ts'

/** Timeout for an expected log line, generous enough for a loaded machine. */
export const SAID_MS = 40_000

/** Builds a failover fixture and gives each node an address in the Service subnets. Its speakers are not started. */
export async function buildLookScene(plan: Partial<ScenePlan>): Promise<FailoverScene> {
  const scene = await buildScene(plan)
  for (const [at, node] of scene.nodes.entries()) {
    const own = [`198.18.255.${at + 1}/16 dev eth0`, `2001:db8:1::ff0${at}/64 dev eth0 nodad`]
    await scene.host(node).run(['ip', '-batch', '-'], own.map((one) => `address add ${one}`).join('\n'))
  }
  return scene
}

/** Assigns the addresses to a host, whose kernel then replies to ARP and NDP for them but never announces them. */
export async function giveAddresses(scene: FailoverScene, host: string, ips: readonly string[]): Promise<void> {
  const lines = ips.map((ip) =>
    ip.includes(':') ? `address add ${ip}/64 dev eth0 nodad` : `address add ${ip}/32 dev lo`,
  )
  await scene.host(host).run(['ip', '-batch', '-'], lines.join('\n'))
}

/** Returns the L2 probe warnings that a node's speaker has logged so far, as sorted "event message" strings. */
export function warningsOf(scene: FailoverScene, node: string): string[] {
  const lines = scene.speaker(node).log.matchAll(/"msg":"(.*?)",.*"event":"(address\w+|otherNodeAnswers|proxyArp)"/g)
  return [...lines].map(([, message, event]) => `${event} ${message}`).toSorted()
}
