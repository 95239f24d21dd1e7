// SPDX-License-Identifier: Apache-2.0
/**
 * Drains and undrains a node through its annotation (docs/dev/design/failover.md#drain-and-failback). Only the node's
 * speaker takes part, so this works while no controller runs.
 */

import { hasFinding } from '../../findings/speaker-findings.ts'
import { NODES } from '../../kube/api-resources.ts'
import { patchObject } from '../../kube/objects.ts'
import { formatTime } from '../../lib/time-format.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { DRAIN_ANNOTATION } from '../../model/node/node.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { CommandContext } from '../command-context.ts'
import { pollUntil } from '../poll.ts'
import {
  type Announcement,
  type DrainOutcome,
  type DrainReport,
  evaluateDrainOutcomes,
  parseDrainReport,
} from './outcomes.ts'
import {
  listAnnouncements,
  listDeadSpeakers,
  readFindingByNode,
  readSpeakerState,
  requireSpeakerState,
} from './speaker-state.ts'

export type DrainRequest = Readonly<{
  node: string
  /** Human-readable reason for the annotation, or ''. */
  reason: string
  /** How long to wait for the speaker's report. */
  timeoutMs: number
  /** Limits `drainOutcomes` to one Service (`namespace/name`). The whole node is drained in any case. */
  service?: string
  signal: AbortSignal
}>

/**
 * A drain that the speaker has not confirmed. `crdOutdated` means that the installed CRD is too old, so the API server
 * drops the speaker's drain report.
 */
export type UnconfirmedDrain = Readonly<{ outcome: 'timeout' | 'interrupted' | 'crdOutdated' }>
export type DrainResult =
  Readonly<{ outcome: 'drained'; report: DrainReport; drainOutcomes: readonly DrainOutcome[] }> | UnconfirmedDrain

const POLL_INTERVAL_MS = 500
/** The other nodes announce before the drained node reports, but their status writes are rate-limited. */
const SUCCESSOR_POLL = { timeoutMs: 10_000, intervalMs: 2000 }
/** A boot delay lasts 30 s, and the report of its end is rate-limited. */
const BOOT_DELAY_POLL = { timeoutMs: 45_000, intervalMs: 2000 }

/**
 * Drains a node and waits until its speaker has handed over. The annotation stays, whatever the outcome. Throws an
 * OperationalError with code `unknownNode` or `noSpeaker` before it writes, or a KubeError at any time.
 */
export async function drainNode(
  context: CommandContext,
  cluster: Cluster,
  request: DrainRequest,
): Promise<DrainResult> {
  const before = await prepareDrain(cluster, request)
  const id = await requestDrain(context, cluster, request)
  return await waitForDrain(context, cluster, { ...request, id, before })
}

/** Removes the drain annotation, and does not wait for the speaker. Throws KubeError. */
export async function undrainNode(cluster: Cluster, node: string, { isDryRun = false } = {}): Promise<void> {
  await annotateNode(cluster, { node, annotation: DRAIN_ANNOTATION, value: null, isDryRun })
}

/** Checks that the node exists and has a speaker, and returns what it announces. Writes nothing. */
export async function prepareDrain(
  cluster: Cluster,
  { node, service }: Pick<DrainRequest, 'node' | 'service'>,
): Promise<readonly Announcement[]> {
  await requireSpeakerState(cluster, node)
  return await listAnnouncements(cluster, { node, service })
}

/**
 * Waits until no other node is in its boot delay, because such a node would take nothing over from `node`. It gives up
 * after a while, because a speaker that has died during its delay still reports it. Throws KubeError.
 */
export async function waitForBootDelays({ io, clock }: CommandContext, cluster: Cluster, node: string): Promise<void> {
  await pollUntil({ clock, ...BOOT_DELAY_POLL }, async () => {
    const isWaitingByNode = await readFindingByNode(cluster, 'bootDelay')
    const booted = isWaitingByNode.keys().find((other) => other !== node && isWaitingByNode.get(other))
    if (booted === undefined) return true

    io.showProgress(`waiting for ${booted}, which has just booted, to take its announcements back`)
    return undefined
  })
}

/**
 * Sets the drain annotation and returns its value. The value contains the time, so that a report about an earlier drain
 * is never taken for this one.
 */
export async function requestDrain(
  { clock }: CommandContext,
  cluster: Cluster,
  { node, reason, isDryRun = false }: Readonly<{ node: string; reason: string; isDryRun?: boolean }>,
): Promise<string> {
  const time = formatTime(clock.wallMs())
  const value = reason === '' ? time : `${reason}, ${time}`

  await annotateNode(cluster, { node, annotation: DRAIN_ANNOTATION, value, isDryRun })
  return value
}

/**
 * Waits for the speaker's report about the drain `id`, and then briefly for the other nodes to report what they have
 * taken over. `id` is the value of the drain annotation, and `before` is what the node announced before the drain.
 */
export async function waitForDrain(
  { io, clock }: CommandContext,
  cluster: Cluster,
  drain: DrainRequest & Readonly<{ id: string; before: readonly Announcement[] }>,
): Promise<DrainResult> {
  const { node, id, before, service, timeoutMs, signal } = drain

  io.showProgress(`waiting for the speaker on ${node} to hand over its announcements`)
  // A poll goes on while its callback returns undefined, as it does here for a report about an earlier drain.
  const reported = await pollUntil({ clock, timeoutMs, intervalMs: POLL_INTERVAL_MS, signal }, async () => {
    const state = await readSpeakerState(cluster, node)
    const report = parseDrainReport(state)
    if (report) return report.id === id ? report : undefined

    // The speaker says that it is drained but has no report, so the API server must have dropped `status.drain`.
    return hasFinding(parseConfigurationState(state ?? {}), 'nodeDrained') ? 'crdOutdated' : undefined
  })
  if (reported.outcome !== 'done') return reported

  const report = reported.value
  if (report === 'crdOutdated') return { outcome: report }

  // The status objects of a speaker can outlive it.
  const dead = await listDeadSpeakers(cluster)

  // The drain is confirmed however this poll ends. After a timeout, some outcomes are merely left as `unreported`.
  let drainOutcomes: readonly DrainOutcome[] = []
  await pollUntil({ clock, signal, ...SUCCESSOR_POLL }, async () => {
    const announcements = await listAnnouncements(cluster, { exceptNode: node, service })
    const others = announcements.filter((other) => !dead.has(other.node))
    drainOutcomes = evaluateDrainOutcomes({ report, before, others, service })

    const isEveryOutcomeKnown = drainOutcomes.every(({ outcome }) => outcome !== 'unreported')
    if (isEveryOutcomeKnown) return true

    io.showProgress('waiting for the other nodes to report their new announcements')
    return undefined
  })

  return { outcome: 'drained', report, drainOutcomes }
}

/** Says why a drain is not confirmed, and what to check. */
export function describeUnconfirmedDrain(node: string, { outcome }: UnconfirmedDrain): string {
  if (outcome === 'interrupted') return `interrupted before the speaker on ${node} confirmed the drain`
  if (outcome === 'timeout') {
    return `timed out before the speaker on ${node} confirmed the drain; check that it is running and is a metallb-ts speaker`
  }
  return `the speaker on ${node} cannot confirm the drain, because the ConfigurationState CRD lacks status.drain; update the CRDs`
}

/** Sets an annotation of a Node, or removes it if `value` is null. A dry run is validated by the API server. */
export async function annotateNode(
  { api }: Cluster,
  change: Readonly<{ node: string; annotation: string; value: string | null; isDryRun: boolean }>,
): Promise<void> {
  const patch = { metadata: { annotations: { [change.annotation]: change.value } } }
  await patchObject(api, NODES, { name: change.node, patch, query: change.isDryRun ? { dryRun: 'All' } : {} })
}
