// SPDX-License-Identifier: Apache-2.0
/** Summarizes `status.returnPath` of the speakers' ConfigurationStates, and explains the return path of a Service. */

import * as v from 'valibot'
import { buildFact, type ExplainFact, type ExplainStep } from '../../diagnostics/explain-response.ts'
import { findNodesWithDeadSpeaker } from '../../diagnostics/speaker-liveness.ts'
import type {
  GatewayStatusRow,
  NodeStatusRow,
  ServiceStatusRow,
  StatusResponse,
} from '../../diagnostics/status-response.ts'
import { hasOutdatedCrd, parseSpeakerFinding } from '../../findings/speaker-findings.ts'
import { isRecord } from '../../lib/unstructured.ts'
import type { ConfigurationState, StatusField } from '../../model/configuration-state.ts'
import { formatList } from '../../model/message-format.ts'
import { sanitizeInterfaceName } from '../../model/node/node-network.ts'
import { listGatewayAddresses, type Pool } from '../../model/pool/pool.ts'
import { boundedList, type EntriesOf, orElse, RawText } from '../../model/schema.ts'
import { parseIp } from '../../net/ip.ts'
import { ASYMMETRY_CODES } from './codes.ts'

/** The limit of `status.returnPath.gateways` in the ConfigurationState CRD. */
export const MAX_REPORTED_GATEWAYS = 32
const RETURN_PATH_STEP_TITLE = 'Return path'
const REPORTED_STATES = ['Reachable', 'Unreachable', 'NotOnLink'] as const
const METHODS = ['Duplicate', 'PolicyRouting'] as const
const MISSING_RULES_CODES = ['nftablesAgentMissing', 'returnPathDisabled'] as const

const Gateway = v.object({
  address: v.string(),
  state: orElse(v.picklist(REPORTED_STATES), 'Unknown'),
  interface: RawText,
  method: orElse(v.picklist(METHODS), null),
} satisfies EntriesOf<StatusField<'gateways', StatusField<'returnPath'>>>)

const ReturnPath = v.object({ gateways: boundedList(Gateway, MAX_REPORTED_GATEWAYS) } satisfies EntriesOf<
  StatusField<'returnPath'>
>)

type GatewayReport = Omit<GatewayStatusRow, 'nodes'>

/** Returns what the live speakers report about each gateway of the pools. Nodes with equal reports share a row. */
export function summarizeGateways(
  pools: readonly Pool[],
  states: readonly ConfigurationState[],
  nodes: readonly NodeStatusRow[],
): readonly GatewayStatusRow[] {
  const addresses = new Set(pools.flatMap(listGatewayAddresses))

  const nodesWithSpeaker = new Set(nodes.filter(mayHaveSpeaker).map(({ name }) => name))
  const liveNodes = nodesWithSpeaker.difference(findNodesWithDeadSpeaker(nodes))
  const speakers = states.filter((state) => liveNodes.has(state.node))

  return [...addresses].flatMap((address) => {
    const reports = speakers.map((state) => ({ node: state.node, report: parseReport(state, address) }))
    const groups = Map.groupBy(reports, ({ report }) => JSON.stringify(report))
    return [...groups.values()].flatMap((group) => {
      const [first] = group
      return first ? { ...first.report, nodes: group.map(({ node }) => node).toSorted() } : []
    })
  })
}

/** Returns false only if the node is known to have no speaker. `speaker` is null if that is unknown. */
function mayHaveSpeaker({ speaker }: NodeStatusRow): boolean {
  return speaker !== false
}

/** Parses what an untrusted ConfigurationState says about one gateway. */
function parseReport(state: ConfigurationState, address: string): GatewayReport {
  const status = state.status.returnPath
  // A speaker without --return-path omits the field. But an outdated CRD prunes it, so then its absence proves nothing.
  if (!isRecord(status)) return { address, state: hasOutdatedCrd(state) ? 'Unknown' : 'Off' }

  const entry = v.parse(ReturnPath, status).gateways.find((item) => item.address === address)
  const mayLackRules = MISSING_RULES_CODES.some((code) => parseSpeakerFinding(state, code))
  return {
    address,
    state: entry?.state ?? 'Unknown',
    ...(entry && entry.interface !== '' && { interface: sanitizeInterfaceName(entry.interface) }),
    ...(entry?.method && { method: entry.method }),
    ...(mayLackRules && { mayLackRules }),
  }
}

/**
 * Returns the step of `metallb explain` that says how the announcing nodes send a Service's replies. There is none if
 * its pool has no gateway and no speaker reports an asymmetric path.
 */
export function explainServiceReturnPath(row: ServiceStatusRow, status: StatusResponse): readonly ExplainStep[] {
  const gateways = status.pools.find(({ name }) => name === row.pool)?.gateways ?? []
  const isAsymmetric = status.findings.some(
    ({ code, pools }) =>
      ASYMMETRY_CODES.some((asymmetryCode) => asymmetryCode === code) && pools?.includes(row.pool ?? ''),
  )
  if (gateways.length === 0 && !isAsymmetric) return []

  const announcers = new Set(row.announcers?.map(({ node }) => node))
  const isAnnounced = announcers.size > 0
  // As long as no node announces the Service, the reports of all nodes are shown.
  const isRelevant = (node: string) => !isAnnounced || announcers.has(node)
  const isBgpOnly = isAnnounced && !row.announcers?.some(({ protocol }) => protocol === 'layer2')

  const facts = row.addresses.flatMap((address): readonly ExplainFact[] => {
    const gateway = gateways.find((candidate) => parseIp(candidate)?.family === parseIp(address)?.family)
    if (gateway) return describeGateway(gateway, status, { isRelevant, isBgpOnly })
    const text = `replies from ${address} follow the node's routing table, because pool ${row.pool} has no gateway for it`
    return [buildFact('note', text)]
  })
  return facts.length === 0 ? [] : [{ title: RETURN_PATH_STEP_TITLE, facts }]
}

/**
 * Returns the step of `metallb explain` about the gateways of a pool, if it has any. `ads` are the pool's
 * advertisements.
 */
export function explainPoolReturnPath(
  pool: Pool,
  status: StatusResponse,
  ads: readonly Readonly<{ kind: string; nodes: ReadonlySet<string> }>[],
): readonly ExplainStep[] {
  const isRelevant = (node: string) => ads.some(({ nodes }) => nodes.has(node))
  const isBgpOnly = ads.every(({ kind }) => kind === 'BGPAdvertisement')
  const facts = listGatewayAddresses(pool).flatMap((address) =>
    describeGateway(address, status, { isRelevant, isBgpOnly }),
  )
  return facts.length === 0 ? [] : [{ title: RETURN_PATH_STEP_TITLE, facts }]
}

/** Returns a fact for each group of relevant nodes that report the same about the gateway at `address`. */
function describeGateway(
  address: string,
  { gateways = [] }: StatusResponse,
  { isRelevant, isBgpOnly }: Readonly<{ isRelevant: (node: string) => boolean; isBgpOnly: boolean }>,
): readonly ExplainFact[] {
  const facts = gateways.flatMap((row) => {
    if (row.address !== address) return []
    const nodes = row.nodes.filter(isRelevant)
    if (nodes.length === 0) return []

    const verdict = row.state === 'Reachable' && !row.mayLackRules ? 'ok' : 'problem'
    const result = row.state === 'Unknown' ? 'note' : verdict
    return buildFact(result, describeReport(row, isBgpOnly), formatList(nodes))
  })

  return facts.length > 0 ? facts : [buildFact('note', `no speaker has reported on gateway ${address}`)]
}

function describeReport(
  { address, state, interface: name, method, mayLackRules }: GatewayReport,
  isBgpOnly: boolean,
): string {
  const gateway = name === undefined ? `gateway ${address}` : `gateway ${address} on ${name}`
  const unused = 'so replies follow the routing table'

  // Clients on the gateway's link normally get their replies directly. But if only BGP announces the address, these
  // clients send their requests through the gateway, and the node's rules redirect their replies too. A node without a
  // `method` has no such rules.
  const redirectsAllClients = isBgpOnly && method
  const exception = redirectsAllClients ? '' : ', except to clients on that link'

  switch (state) {
    case 'Reachable':
      if (mayLackRules) {
        return `${gateway} answers, but the node may lack the rules that send replies there (run doctor)`
      }
      return `replies go through ${gateway}${method === 'PolicyRouting' ? ', by policy routing' : ''}${exception}`
    case 'Unreachable':
      return `${gateway} does not answer, ${unused}`
    case 'NotOnLink':
      return `${gateway} is on no link of the node, ${unused}`
    case 'Off':
      return `${gateway} is not used without the Helm value speaker.returnPath, ${unused}`
    case 'Unknown':
      return `it is not known whether ${gateway} answers`
  }
}
