// SPDX-License-Identifier: Apache-2.0
/**
 * Reads what the speakers report about load balancing in their ConfigurationStates. Only the speakers know the subnets,
 * links and health checks on which the shares depend.
 */
import * as v from 'valibot'
import type { ServiceStatusRow } from '../../diagnostics/status-response.ts'
import { hasOutdatedCrd, parseSpeakerFinding } from '../../findings/speaker-findings.ts'
import type { ConfigurationState, StatusField } from '../../model/configuration-state.ts'
import { boundedList, Count, type EntriesOf, Name, orElse } from '../../model/schema.ts'
import { parseAutoReport } from './auto-report.ts'
import { BALANCING_OBSTACLES, type BalancingObstacle, MAX_BALANCED_ADDRESSES } from './balancing.ts'
import { BUCKET_COUNT } from './buckets.ts'

/** `maxItems` of `status.loadBalancing` in the CRD. */
export const MAX_BALANCING_REPORTS = 512

const FORWARDING_OFF =
  'Connection forwarding is off. Set the Helm value speaker.connectionForwarding=true, or without Helm apply the manifests with the nftables agent.'

export const OBSTACLE_MESSAGES: Readonly<Record<BalancingObstacle, string>> = {
  NoMemberlist:
    'Without the memberlist, failed nodes cannot be detected. Set the Helm value speaker.memberlist.enabled=true.',
  NoInternalIP: 'The Node has no InternalIP in the IP family of the address. Add one with --node-ip of the kubelet.',
  SeveralInterfaces: 'Packets may arrive on several interfaces. Advertise the address on only one.',
  NoAddress: 'The node has no address on the interface on which the packets arrive. Add one.',
  ReversePathFilter:
    'A strict reverse-path filter would drop the packets. Set rp_filter=2 on the interface on which they arrive.',
  Quota: `A node balances at most ${MAX_BALANCED_ADDRESSES.perNode} addresses, and ${MAX_BALANCED_ADDRESSES.perNamespace} of one namespace. Move Services to a pool without spec.loadBalancing.`,
}

const Buckets = v.exactOptional(v.pipe(Count, v.maxValue(BUCKET_COUNT)))
const Reports = boundedList(
  v.object({
    service: Name,
    ipv4: Buckets,
    ipv6: Buckets,
    obstacle: orElse(v.picklist(BALANCING_OBSTACLES), null),
  } satisfies EntriesOf<StatusField<'loadBalancing'>>),
  MAX_BALANCING_REPORTS,
)

/** Returns the valid entries of `status.loadBalancing` with their nodes. */
export function parseBalancingReports(states: readonly ConfigurationState[]) {
  return states.flatMap(({ node, status }) =>
    v.parse(Reports, status.loadBalancing).map((report) => Object.assign(report, { node })),
  )
}

export type BalancingReport = ReturnType<typeof parseBalancingReports>[number]

/**
 * Why a node does not forward connections: forwarding is not configured, the mode `auto` has left it off, or it has
 * failed.
 */
export type NodeObstacle = Readonly<{ cause: 'notConfigured' | 'autoOff' | 'failed'; message: string }>

/** Says that forwarding is off on a node. `reason` is a clause, or sentences that also say what to do. */
export function describeForwardingOff(reason: string): string {
  return reason.endsWith('.') ? `Connection forwarding is off. ${reason}` : `Connection forwarding is off: ${reason}.`
}

/** Returns why a node takes no part in any load balancing, or null if it reports no reason. */
export function findNodeObstacle(state: ConfigurationState): NodeObstacle | null {
  const isForwarding = state.status.forwardedConnections !== undefined
  if (isForwarding) return null

  const auto = parseAutoReport(state)
  if (auto?.offReason) return { cause: 'autoOff', message: describeForwardingOff(auto.offReason) }

  const finding = parseSpeakerFinding(state, 'forwardingDisabled') ?? parseSpeakerFinding(state, 'nftablesAgentMissing')
  if (finding) return { cause: 'failed', message: finding.message }

  // The speaker reports no count of forwarded connections. That normally means that forwarding is not configured. But
  // the count may also be missing in the mode `auto`, or because an outdated CRD has pruned it from the status.
  const isInconclusive = auto !== null || hasOutdatedCrd(state)
  return isInconclusive ? null : { cause: 'notConfigured', message: FORWARDING_OFF }
}

/**
 * Returns the IP families in which an announcing node balances a Service. The buckets of the other families get no
 * flows.
 */
export function listBalancedFamilies({ announcers }: ServiceStatusRow, reports: readonly BalancingReport[]) {
  const ofAnnouncers = reports.filter(({ node }) => announcers?.some((announcer) => announcer.node === node))
  return (['ipv4', 'ipv6'] as const).filter((family) => ofAnnouncers.some((report) => family in report))
}

/** Sets `balancingTargets` in the rows of the balanced Services: the nodes that get a share of the new flows. */
export function addBalancingTargets(
  rows: readonly ServiceStatusRow[],
  states: readonly ConfigurationState[],
): readonly ServiceStatusRow[] {
  const byService = Map.groupBy(parseBalancingReports(states), ({ service }) => service)
  return rows.map((row) => {
    const reports = byService.get(row.service) ?? []
    const families = listBalancedFamilies(row, reports)

    // `report.ipv4` and `report.ipv6` are the numbers of buckets that the reporting node owns.
    const ownsBuckets = (report: BalancingReport) => families.some((family) => report[family])
    const targets = reports.filter(ownsBuckets)
    return targets.length > 0 ? { ...row, balancingTargets: targets.map(({ node }) => node) } : row
  })
}
