// SPDX-License-Identifier: Apache-2.0
import { parseIp } from '../../net/ip.ts'
import type { LinkMonitor } from '../../net/links.ts'
import type { NftablesAgentClient } from '../../nftables-agent/agent-client.ts'

type NodeFacts = Readonly<{ agent: Pick<NftablesAgentClient, 'familiesWithoutDup'>; links: Pick<LinkMonitor, 'list'> }>

/** Returns a reason if the kernel lacks `dup` for an IP family in which the node has an address, and otherwise null. */
export function explainMissingDup({ agent, links }: NodeFacts): string | null {
  const hasAddressOf = (family: string) =>
    links.list().some(({ addresses }) => addresses.some(({ address }) => parseIp(address)?.family === family))
  const family = agent.familiesWithoutDup.find(hasAddressOf)
  return family ? `the kernel lacks the nftables expression dup (CONFIG_NFT_DUP_${family.toUpperCase()})` : null
}
