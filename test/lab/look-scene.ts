// SPDX-License-Identifier: Apache-2.0
/** Nodes that are in the network of the addresses of Services, so that their speakers ask for each other. */
import type { FailoverScene, ScenePlan } from '../../lab/failover-scene.ts'
import { buildScene } from './failover-start.ts'

/** On a busy machine. */
export const SAID_MS = 40_000

/** Its speakers are yet to be started. */
export async function buildLookScene(plan: Partial<ScenePlan>): Promise<FailoverScene> {
  const scene = await buildScene(plan)
  for (const [at, node] of scene.nodes.entries()) {
    const own = [`198.18.255.${at + 1}/16 dev eth0`, `2001:db8:1::ff0${at}/64 dev eth0 nodad`]
    await scene.host(node).run(['ip', '-batch', '-'], own.map((one) => `address add ${one}`).join('\n'))
  }
  return scene
}

/** The kernel of a host answers for these addresses when it is asked, and never speaks by itself. */
export async function giveAddresses(scene: FailoverScene, host: string, ips: readonly string[]): Promise<void> {
  const lines = ips.map((ip) =>
    ip.includes(':') ? `address add ${ip}/64 dev eth0 nodad` : `address add ${ip}/32 dev lo`,
  )
  await scene.host(host).run(['ip', '-batch', '-'], lines.join('\n'))
}

/** What the speaker of a node has warned of so far about the answers on its link, as `event message`. */
export function warningsOf(scene: FailoverScene, node: string): string[] {
  const lines = scene.speaker(node).log.matchAll(/"msg":"(.*?)",.*"event":"(address\w+|otherNodeAnswers|proxyArp)"/g)
  return [...lines].map(([, message, event]) => `${event} ${message}`).toSorted()
}
