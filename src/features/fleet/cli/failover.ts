// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `fleet failover-test`, which scales the workloads of a GlobalService to 0 in one cluster and measures the
 * failover as a client. The replicas are restored however the test ends.
 */

import type { Cluster, ConnectionOptions } from '../../../cli/cluster/cluster.ts'
import type { CommandContext } from '../../../cli/command-context.ts'
import type { DryRunMode } from '../../../cli/commands/define-command.ts'
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { parseNamespacedName } from '../../../cli/object-arguments.ts'
import { pollUntil } from '../../../cli/poll.ts'
import { formatConnectionFlags } from '../../../cli/process-context.ts'
import { quoteShellArgument } from '../../../diagnostics/suggested-object-edit.ts'
import { patchObject } from '../../../kube/objects.ts'
import { sleep } from '../../../lib/clock.ts'
import { type FailoverTarget, readFailoverTarget, type Workload } from './failover-target.ts'
import { describeExpectedError } from './fleet-members.ts'
import {
  buildWriteQuery,
  type CopyStatus,
  createCommandError,
  formatDryRunSuffix,
  GLOBAL_SERVICE_KIND_NAMES,
  getGlobalService,
} from './global-services.ts'
import { formatRequestSummary, type RequestSummary } from './request-gaps.ts'
import { RequestSampler, type SendRequest, sendHttpRequest } from './request-sampler.ts'

/** Includes the connection flags, for the commands that the user may have to run. */
export type FleetFailoverTestOptions = ConnectionOptions &
  Readonly<{
    url?: string
    /** Longest acceptable gap in milliseconds. */
    within?: number
    force?: boolean
    dryRun: DryRunMode
    /** Replaces the HTTP client in tests. */
    sendRequest?: SendRequest
  }>

type FailoverRun = FailoverTarget &
  Readonly<{
    context: CommandContext
    cluster: Cluster
    options: FleetFailoverTestOptions
    /** How long resolvers may send clients to the old cluster. */
    ttlMs: number
    maxGapMs: number
    signal: AbortSignal
  }>

const DEFAULT_MAX_GAP_MS = 10_000
const LABEL_COLUMNS = 11
/** How long the requests are observed in a steady state: before the test, after the failover and after the recovery. */
const OBSERVATION_MS = 3000
/** Time that the Pods get to terminate, in addition to the longest acceptable gap. */
const TERMINATION_TIMEOUT_MS = 60_000
const RECOVERY_TIMEOUT_MS = 300_000
const POLL_INTERVAL_MS = 500
const RESTORE_RETRY_DELAYS_MS = [1000, 2000, 4000, 8000]

/** Runs the failover test of the GlobalService that `argument` names. */
export async function runFleetFailoverTest(
  context: CommandContext,
  argument: string,
  options: FleetFailoverTestOptions,
): Promise<number> {
  const cluster = await context.connect()
  const name = parseNamespacedName(argument, cluster.objectNamespace, GLOBAL_SERVICE_KIND_NAMES)
  const target = await readFailoverTarget(cluster.api, name, options)
  const ttlMs = target.service.address === '' ? target.service.ttlMs : 0
  const maxGapMs = options.within ?? DEFAULT_MAX_GAP_MS + ttlMs
  const signal = context.trapInterrupts({ ignoreRepeats: true })
  const run = { ...target, context, cluster, options, ttlMs, maxGapMs, signal }
  if (options.dryRun !== 'none') return await printPreview(run)
  const { sendRequest = sendHttpRequest } = options
  const sampler = new RequestSampler(context.clock, () => sendRequest(target.url))
  try {
    return await measureFailover(run, sampler)
  } finally {
    sampler.stop()
  }
}

async function printPreview(run: FailoverRun): Promise<number> {
  const { context, options, workloads, url, status } = run
  if (options.dryRun === 'server') for (const workload of workloads) await scale(run, workload, 0)
  const action = `scale ${workloads.map(formatWorkload).join(', ')} in cluster ${status.cluster} to 0`
  context.io.print(`Would ${action} while requesting ${url.href}${formatDryRunSuffix(options.dryRun)}`)
  return EXIT_CODE.ok
}

async function measureFailover(run: FailoverRun, sampler: RequestSampler): Promise<number> {
  const { context, status, service, signal } = run
  const { io, clock } = context
  const before = await measureBaseline(run, sampler)
  io.print(`Scaling the workloads in cluster ${status.cluster} to 0. If they are not restored, run:`)
  for (const workload of run.workloads) io.print(`  ${formatRestoreCommand(run, workload)}`)
  const scaledDownMs = clock.monotonicMs()
  const [outage] = await Promise.allSettled([causeOutage(run, sampler)])
  const restoredMs = clock.monotonicMs()
  const isRestored = await restoreReplicas(run)
  if (outage.status === 'rejected') throw outage.reason
  if (!isRestored) return EXIT_CODE.fatal
  const hasRecovered = await waitForStatus(run, {
    what: `cluster ${status.cluster} to recover`,
    timeoutMs: RECOVERY_TIMEOUT_MS,
    isReached: ({ endpoints, serving }) =>
      endpoints >= status.endpoints && (service.hasDelayedFailback || serving.join() === status.serving.join()),
  })
  await sleep(clock, OBSERVATION_MS, signal)
  if (signal.aborted) throw createCommandError('the test was interrupted; the replicas are restored')
  const afterwards = await sampler.summarize(restoredMs, clock.monotonicMs())
  const during = await sampler.summarize(scaledDownMs, restoredMs)
  const phases = { before, [`without ${status.cluster}`]: during, afterwards }
  for (const [label, summary] of Object.entries(phases))
    io.print(`${label.padEnd(LABEL_COLUMNS)} ${formatRequestSummary(summary)}`)
  const failures = [
    ...(outage.value ? [] : ['no other cluster took over']),
    ...(hasRecovered ? [] : [`cluster ${status.cluster} did not recover`]),
    ...(Math.max(during.longestGapMs, afterwards.longestGapMs) > run.maxGapMs
      ? [`requests failed for more than ${run.maxGapMs / 1000} s`]
      : []),
  ]
  const success = `passed: other clusters took over, and cluster ${status.cluster} has recovered`
  io.print(failures.length === 0 ? success : `failed: ${failures.join('; ')}`)
  return failures.length === 0 ? EXIT_CODE.ok : EXIT_CODE.problemsFound
}

async function measureBaseline(run: FailoverRun, sampler: RequestSampler): Promise<RequestSummary> {
  const { context, url, status, signal } = run
  context.io.showProgress(`Requesting ${url.href}`)
  await sleep(context.clock, OBSERVATION_MS, signal)
  const summary = await sampler.summarize(Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY)
  if (signal.aborted) throw createCommandError('the test was interrupted; nothing was changed')
  if (summary.failed > 0)
    throw createCommandError(`${url.href} already fails, so nothing was changed: ${formatRequestSummary(summary)}`)
  context.io.print(`${url.href} responds: ${status.message}`)
  return summary
}

/** Scales the workloads to 0, and returns whether other clusters have taken over. */
async function causeOutage(run: FailoverRun, sampler: RequestSampler): Promise<boolean> {
  const { context, status, signal } = run
  const startMs = context.clock.monotonicMs()
  for (const workload of run.workloads) if (!signal.aborted) await scale(run, workload, 0)
  const hasFailedOver = await waitForStatus(run, {
    what: 'another cluster to take over',
    timeoutMs: run.maxGapMs + TERMINATION_TIMEOUT_MS,
    isReached: ({ serving }) => serving.length > 0 && !serving.includes(status.cluster),
  })
  await sleep(context.clock, OBSERVATION_MS + run.ttlMs, signal)
  return hasFailedOver && (await waitForEndOfGap(run, sampler, startMs))
}

/**
 * Waits until requests succeed or the gap is too long, because restoring the workloads would end the gap and so hide
 * that the other clusters do not respond. Returns false if neither happens.
 */
async function waitForEndOfGap(
  { context: { clock }, maxGapMs, signal }: FailoverRun,
  sampler: RequestSampler,
  startMs: number,
): Promise<boolean> {
  const poll = { clock, signal, timeoutMs: maxGapMs + OBSERVATION_MS, intervalMs: POLL_INTERVAL_MS }
  const { outcome } = await pollUntil(poll, async () => {
    const nowMs = clock.monotonicMs()
    const [latest, all] = await Promise.all([
      sampler.summarize(nowMs - POLL_INTERVAL_MS, nowMs),
      sampler.summarize(startMs, nowMs),
    ])
    return (latest.total > 0 && latest.failed === 0) || all.longestGapMs > maxGapMs ? true : undefined
  })
  return outcome === 'done'
}

/** Polls the status of the GlobalService, and prints its message at the end. Failed reads are retried. */
async function waitForStatus(
  { context: { io, clock }, cluster, service, signal }: FailoverRun,
  { what, timeoutMs, isReached }: Readonly<{ what: string; timeoutMs: number; isReached(status: CopyStatus): boolean }>,
): Promise<boolean> {
  if (signal.aborted) return false
  io.showProgress(`Waiting for ${what}`)
  const startMs = clock.monotonicMs()
  let message = ''
  const { outcome } = await pollUntil({ clock, timeoutMs, intervalMs: POLL_INTERVAL_MS, signal }, async () => {
    try {
      const status = (await getGlobalService(cluster.api, service))?.status
      message = status?.message ?? 'the GlobalService or its status is missing'
      return status && isReached(status) ? true : undefined
    } catch (error) {
      message = describeExpectedError(error)
      return undefined
    }
  })
  const elapsed = `after ${Math.round((clock.monotonicMs() - startMs) / 1000)} s`
  if (outcome !== 'interrupted') io.print(`${outcome === 'done' ? elapsed : `timed out ${elapsed}`}: ${message}`)
  return outcome === 'done'
}

/** Returns whether all workloads have their replicas again. Ignores interrupts, so that a second Ctrl-C is harmless. */
async function restoreReplicas(run: FailoverRun): Promise<boolean> {
  const { io, clock } = run.context
  io.print(`Restoring the workloads in cluster ${run.status.cluster}`)
  const restore = async (workload: Workload, [delayMs, ...laterDelaysMs]: readonly number[]): Promise<boolean> => {
    try {
      await scale(run, workload, workload.replicas)
      return true
    } catch (error) {
      const problem = `cannot restore ${formatWorkload(workload)}: ${describeExpectedError(error)}`
      if (delayMs === undefined) {
        io.warn(`error: ${problem}. Run: ${formatRestoreCommand(run, workload)}`)
        return false
      }
      io.showProgress(`Retrying: ${problem}`)
      await sleep(clock, delayMs)
      return await restore(workload, laterDelaysMs)
    }
  }
  const results = await Promise.all(run.workloads.map((workload) => restore(workload, RESTORE_RETRY_DELAYS_MS)))
  return results.every(Boolean)
}

async function scale({ cluster, options }: FailoverRun, workload: Workload, replicas: number): Promise<void> {
  const { resource, namespace, name } = workload
  await patchObject(cluster.api, resource, {
    namespace,
    name,
    subresource: 'scale',
    query: buildWriteQuery(options.dryRun),
    patch: { spec: { replicas } },
  })
}

function formatWorkload({ resource, name }: Workload): string {
  return `${resource.kind.toLowerCase()}/${name}`
}

function formatRestoreCommand({ cluster, options }: FailoverRun, workload: Workload): string {
  // kubectl does not know --metallb-namespace.
  const { metallbNamespace: _, ...connection } = options
  const flags = formatConnectionFlags({ ...connection, context: cluster.contextName }, [])
  const args = ['scale', '--namespace', workload.namespace, formatWorkload(workload), `--replicas=${workload.replicas}`]
  return ['kubectl', ...flags, ...args].map(quoteShellArgument).join(' ')
}
