// SPDX-License-Identifier: Apache-2.0
/** Fixture whose nodes are in the subnet of the Service addresses, so that their speakers probe each other. */
import type { FailoverFixture, FailoverFixtureOptions } from '../../framework/netns/failover-fixture.ts'
import { createFailoverFixture } from './failover-setup.ts'

/** Timeout for an expected log line, generous enough for a loaded machine. */
export const LOG_TIMEOUT_MS = 40_000

/** Builds a failover fixture and gives each node an address in the Service subnets. Its speakers are not started. */
export async function createL2ProbeFixture(plan: Partial<FailoverFixtureOptions>): Promise<FailoverFixture> {
  const fixture = await createFailoverFixture(plan)
  for (const [at, node] of fixture.nodes.entries()) {
    const addresses = [`198.18.255.${at + 1}/16 dev eth0`, `2001:db8:1::ff0${at}/64 dev eth0 nodad`]
    await fixture.host(node).run(['ip', '-batch', '-'], addresses.map((address) => `address add ${address}`).join('\n'))
  }
  return fixture
}

/** Assigns the addresses to a host, whose kernel then replies to ARP and NDP for them but never announces them. */
export async function addHostAddresses(fixture: FailoverFixture, host: string, ips: readonly string[]): Promise<void> {
  const lines = ips.map((ip) =>
    ip.includes(':') ? `address add ${ip}/64 dev eth0 nodad` : `address add ${ip}/32 dev lo`,
  )
  await fixture.host(host).run(['ip', '-batch', '-'], lines.join('\n'))
}

/** Returns the L2 probe warnings that a node's speaker has logged so far, as sorted "event message" strings. */
export function listProbeWarnings(fixture: FailoverFixture, node: string): string[] {
  const lines = fixture
    .speaker(node)
    .log.matchAll(/"msg":"(.*?)",.*"event":"(address\w+|duplicateResponder|proxyArp)"/g)
  return [...lines].map(([, message, event]) => `${event} ${message}`).toSorted()
}
