// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the result of an on-demand ARP/NDP probe. A speaker sends the probe for `explain address`, which evaluates
 * the replies.
 */
import * as v from 'valibot'
import { buildFact, type ExplainStep, ON_DEMAND_PROBE_STEP_TITLE } from '../../diagnostics/explain-response.ts'
import type { ServiceStatusRow } from '../../diagnostics/status-response.ts'
import { tryParseJson } from '../../lib/unstructured.ts'
import { boundedList, Flag, parseOrNull, RawText } from '../../model/schema.ts'

const MAX_RESPONDERS = 8

/** The name of a node or interface, or a MAC address. */
const Identifier = v.pipe(v.string(), v.regex(/^[\w.:@-]{1,253}$/))

const Result = v.object({
  /**
   * The node that sent the probe, and its interface. `link` is '' if the node has no interface in the address's subnet.
   */
  node: Identifier,
  link: v.pipe(RawText, v.union([v.literal(''), Identifier])),
  /** Whether the probing node announces the address itself. It does not receive its own reply. */
  isOwner: Flag,
  /** No probe was sent: probes are turned off, or the interface has no permanent address. */
  isSkipped: v.exactOptional(Flag),
  nodes: boundedList(Identifier, MAX_RESPONDERS),
  /** MAC addresses of responders that are not cluster nodes. */
  externalHosts: boundedList(Identifier, MAX_RESPONDERS),
  /** The external hosts may be nodes with MetalLB's speaker after all. */
  isMigrating: v.exactOptional(Flag),
})
export type OnDemandL2ProbeResult = Readonly<v.InferOutput<typeof Result>>

/**
 * Parses the JSON response to `who-has`, which may come from a compromised speaker. Returns null if it is
 * invalid.
 */
export function parseOnDemandL2ProbeResult(json: string): OnDemandL2ProbeResult | null {
  return parseOrNull(Result, tryParseJson(json))
}

/**
 * Builds the `explain address` step that lists the hosts that replied to an ARP/NDP probe. `users` are the Services
 * that have the address. If the address is the VIP of the API server, `vipOwners` are the nodes that own it, which the
 * probing speaker does not know.
 */
export function explainOnDemandL2ProbeResult(
  result: OnDemandL2ProbeResult,
  users: readonly Pick<ServiceStatusRow, 'announcers'>[],
  vipOwners: readonly string[] = [],
): ExplainStep {
  const { node, link, nodes, externalHosts } = result
  const isOwner = result.isOwner || vipOwners.includes(node)
  const title = ON_DEMAND_PROBE_STEP_TITLE

  if (link === '') {
    return { title, facts: [buildFact('note', 'no speaker is in the network of the address, so no probe was sent')] }
  }
  if (result.isSkipped) {
    const text = `not checked: probes are turned off, or interface ${link} has no permanent address other than this one`
    return { title, facts: [buildFact('note', text, node)] }
  }

  const announcers = users.flatMap((row) => row.announcers ?? [])
  const layer2Owners = announcers.flatMap((announcer) => (announcer.protocol === 'layer2' ? announcer.node : []))
  const owners = new Set([...layer2Owners, ...vipOwners])
  const isUnused = users.length === 0 && vipOwners.length === 0

  const explainNodeReply = (name: string) => {
    if (owners.size === 0) return buildFact('note', 'answers', name)
    if (owners.has(name)) return buildFact('ok', 'answers', name)
    return buildFact('problem', 'answers, although another node announces the address', name)
  }
  const explainExternalReply = (mac: string) => {
    if (result.isMigrating) return buildFact('note', "answers, and may be a Node with MetalLB's speaker", mac)
    return buildFact(isUnused ? 'note' : 'problem', 'answers, but is not a node of this cluster', mac)
  }

  const replies = [...nodes.map(explainNodeReply), ...externalHosts.map(explainExternalReply)]
  if (replies.length === 0) replies.push(buildFact('note', isOwner ? 'no other host answers' : 'no host answers'))

  const probeText = `sent a probe on interface ${link}${isOwner ? ', and does not receive its own reply' : ''}`
  return { title, facts: [buildFact('note', probeText, node), ...replies] }
}
