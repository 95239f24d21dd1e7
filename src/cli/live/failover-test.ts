// SPDX-License-Identifier: Apache-2.0
/** Implements `failover-test`, which drains the node that announces a Service while a client measures the outage. */

import { isDeepStrictEqual } from 'node:util'
import { formatTcpProbeResult } from '../../findings/tcp-probe-result.ts'
import { hasKubeErrorCode } from '../../kube/api.ts'
import { SERVICES } from '../../kube/api-resources.ts'
import { getObject } from '../../kube/objects.ts'
import { awaitWithTimeout, sleep } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import { DRAIN_ANNOTATION } from '../../model/node/node.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { describeError } from '../cluster/describe-error.ts'
import type { CommandContext } from '../command-context.ts'
import type { DryRunMode } from '../commands/define-command.ts'
import {
  type DrainResult,
  describeUnconfirmedDrain,
  drainNode,
  requestDrain,
  undrainNode,
} from '../drain/drain-node.ts'
import { formatDrainOutcome } from '../drain/outcomes.ts'
import { listAnnouncements, requireNode } from '../drain/speaker-state.ts'
import { createUsageError, EXIT_CODE } from '../exit-codes-and-output.ts'
import { joinKindAndName, parseNamespacedName, parseNodeName, SERVICE_KIND_NAMES } from '../object-arguments.ts'
import { suggestServiceNamespaces } from '../other-namespaces.ts'
import { pollUntil } from '../poll.ts'
import {
  describeProbeErrors,
  evaluateFailover,
  type FailoverObservations,
  type ProbeOutcome,
} from './evaluate-failover.ts'
import { createCommandClient, type ProbeClient, type ProbeTarget, selectSpeakerClients } from './failover-clients.ts'

/** `limit` is the longest acceptable outage in milliseconds. */
export type FailoverTestOptions = Readonly<{ limit: number; client?: string; dryRun: DryRunMode }>

/** `node` is the node to drain. */
type TestPlan = Readonly<{ target: ProbeTarget; node: string; clients: readonly ProbeClient[]; signal: AbortSignal }>

/**
 * Delay between the start of the probes and the start of the drain. The probes run for longer than this delay plus the
 * drain's timeout.
 */
const PROBE_LEAD_MS = 5000
const DRAIN_TIMEOUT_MS = 15_000
const PROBE_SECONDS = 25
const DRAIN_REASON = 'failover-test'
/** An address that is still moving, for example after an undrain, would distort the result. */
const SETTLE_POLL = { intervalMs: 4000, timeoutMs: 60_000 }
const UNDRAIN_POLL = { intervalMs: 1000, timeoutMs: 10_000 }

/** Tests the failover of the Service that `args` names. Returns 1 if the outage exceeds the limit. */
export async function runFailoverTest(
  context: CommandContext,
  args: readonly string[],
  options: FailoverTestOptions,
): Promise<number> {
  const { io } = context
  const cluster = await context.connect()
  const plan = await planTest(context, cluster, { args, command: options.client })
  const { node, target } = plan

  if (options.dryRun !== 'none') {
    if (options.dryRun === 'server') {
      await requestDrain(context, cluster, { node, reason: DRAIN_REASON, isDryRun: true })
    }
    const clients = plan.clients.map((client) => formatClient(client.node)).join(' and ')
    io.print(`node ${node} would be drained while ${target.address}:${target.port} is probed from ${clients} (dry run)`)
    return EXIT_CODE.ok
  }

  const observations = await observeFailover(context, cluster, plan)
  const measurement = evaluateFailover(observations)
  if (!measurement.ok) throw createInconclusiveError(measurement.reason)

  const { result } = measurement
  io.print(`${formatClient(measurement.node)}: ${formatTcpProbeResult(result)}`)
  const hasPassed = result.longestOutageMs <= options.limit
  const verdict = hasPassed ? 'passed: the longest gap is within' : 'failed: the longest gap exceeds'
  io.print(`${verdict} the limit of ${options.limit} ms`)
  return hasPassed ? EXIT_CODE.ok : EXIT_CODE.problemsFound
}

/**
 * Chooses the address, the node to drain and the clients, without writing to the cluster. Also traps interrupts, so
 * that Ctrl-C aborts the plan's `signal`.
 */
async function planTest(
  context: CommandContext,
  cluster: Cluster,
  { args, command }: Readonly<{ args: readonly string[]; command: string | undefined }>,
): Promise<TestPlan> {
  const target = await readProbeTarget(context, cluster, args)
  const signal = context.trapInterrupts({ ignoreRepeats: true })

  const announcers = await waitForStableAnnouncers(context, cluster, { service: target.service, signal })
  if (announcers[0] === undefined) throw createInconclusiveError(`no node announces Service ${target.service}`)
  const node = parseNodeName(announcers[0])
  await requireUndrained(context, cluster, node)

  const clients =
    command === undefined ? await selectSpeakerClients(cluster, announcers) : [createCommandClient(command)]
  if (clients.length > 0) return { target, node, clients, signal }
  throw createInconclusiveError(
    `every node with a speaker announces ${target.service}, so none can probe it. Probe from another host with --client`,
  )
}

/** Returns the value of a node's drain annotation, or null if it requests no drain. An empty value requests one. */
async function readDrainAnnotation(cluster: Cluster, node: string): Promise<string | null> {
  const { metadata } = await requireNode(cluster, node)
  const value = metadata?.annotations?.[DRAIN_ANNOTATION]
  return value !== undefined && value !== 'false' ? value : null
}

async function requireUndrained({ formatCommand }: CommandContext, cluster: Cluster, node: string): Promise<void> {
  if ((await readDrainAnnotation(cluster, node)) === null) return
  throw createInconclusiveError(`node ${node} is already drained; undrain it first: ${formatCommand('undrain', node)}`)
}

async function readProbeTarget(
  context: CommandContext,
  cluster: Cluster,
  args: readonly string[],
): Promise<ProbeTarget> {
  const [argument, ...others] = joinKindAndName(args, SERVICE_KIND_NAMES)
  if (argument === undefined || others.length > 0) {
    throw createUsageError('expected exactly one Service, as NAME, svc/NAME or NAMESPACE/NAME')
  }

  const name = parseNamespacedName(argument, cluster.objectNamespace)
  const service = `${name.namespace}/${name.name}`
  const object = await getObject(cluster.api, SERVICES, name)
  if (object === null) {
    const hint = await suggestServiceNamespaces(context, cluster, {
      key: service,
      buildArgs: (other) => ['failover-test', other],
    })
    throw createUsageError(`Service ${service} does not exist${hint}`)
  }

  // Only a valid IP address is accepted, because the --client command may pass it to a remote shell.
  const ip = (object.status?.loadBalancer?.ingress ?? [])
    .map((ingress) => parseIp(ingress.ip ?? ''))
    .find((parsed) => parsed?.family === 'ipv4')
  if (!ip) throw createInconclusiveError(`Service ${service} has no IPv4 load balancer address`)
  const port = object.spec?.ports?.find(({ protocol }) => protocol === 'TCP')?.port
  if (port === undefined) throw createInconclusiveError(`Service ${service} has no TCP port`)

  return { service, address: formatIp(ip), port, seconds: PROBE_SECONDS }
}

/** Returns the sorted nodes that announce the Service, once two successive polls agree. */
async function waitForStableAnnouncers(
  { io, clock }: CommandContext,
  cluster: Cluster,
  { service, signal }: Readonly<{ service: string; signal: AbortSignal }>,
): Promise<readonly string[]> {
  io.showProgress(`checking that the announcements of ${service} are stable`)

  let previous: readonly string[] | undefined
  const polled = await pollUntil({ clock, signal, ...SETTLE_POLL }, async () => {
    const announcements = await listAnnouncements(cluster, { service })
    const nodes = [...new Set(announcements.map(({ node }) => node))].toSorted()

    const isStable = isDeepStrictEqual(nodes, previous)
    previous = nodes
    return isStable ? nodes : undefined
  })

  if (polled.outcome === 'done') return polled.value
  const cause = polled.outcome === 'timeout' ? `the nodes that announce ${service} keep changing` : 'interrupted'
  throw createInconclusiveError(`${cause}; no node was drained`)
}

/** Starts the probes, drains and undrains the node, and waits for the probes' results. */
async function observeFailover(
  context: CommandContext,
  cluster: Cluster,
  plan: TestPlan,
): Promise<FailoverObservations> {
  const { io, clock } = context
  const { target, node, signal } = plan
  const finished = new AbortController()
  const probeSignal = AbortSignal.any([signal, finished.signal])
  const probes = Promise.all(plan.clients.map((client) => runProbe(context, client, { target, signal: probeSignal })))

  try {
    io.showProgress(`starting to probe ${target.address}:${target.port}`)
    // The probes get a head start. If all of them end during that time, they have failed, and there is no point in
    // draining.
    const earlyOutcomes = await awaitWithTimeout(clock, PROBE_LEAD_MS, probes)
    if (signal.aborted) throw createInconclusiveError('interrupted; no node was drained')
    if (earlyOutcomes) throw createInconclusiveError(`${describeProbeErrors(earlyOutcomes)}; no node was drained`)

    const drainStartMs = clock.monotonicMs()
    const drain = await drainTemporarily(context, cluster, plan)
    if (drain.outcome !== 'drained') throw createInconclusiveError(describeUnconfirmedDrain(node, drain))

    io.showProgress('waiting for the probe to end')
    const outcomes = await probes
    if (signal.aborted) throw createInconclusiveError('interrupted before the probe ended')
    return { ...drain, drainStartMs, outcomes }
  } finally {
    finished.abort()
  }
}

async function runProbe(
  { clock }: CommandContext,
  client: ProbeClient,
  { target, signal }: Pick<TestPlan, 'target' | 'signal'>,
): Promise<ProbeOutcome> {
  try {
    const result = await client.probe(target, signal)
    // The probe ran for `target.seconds` and has ended by now, so it cannot have started later than this.
    const latestStartMs = clock.monotonicMs() - target.seconds * 1000
    return { node: client.node, result, latestStartMs }
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    return { node: client.node, error: describeError(error) }
  }
}

/** Drains the node, and undrains it however the drain ends. A drain that someone else requests meanwhile stays. */
async function drainTemporarily(
  context: CommandContext,
  cluster: Cluster,
  { node, target, signal }: TestPlan,
): Promise<DrainResult> {
  await requireUndrained(context, cluster, node)

  try {
    const request = { node, reason: DRAIN_REASON, timeoutMs: DRAIN_TIMEOUT_MS, service: target.service, signal }
    const drain = await drainNode(context, cluster, request)
    if (drain.outcome === 'drained') {
      for (const drainOutcome of drain.drainOutcomes) context.io.print(formatDrainOutcome(drainOutcome))
    }
    return drain
  } finally {
    // The drain annotation that this test sets begins with DRAIN_REASON. Null means that the annotation is gone or
    // cannot be read. An unreadable annotation is most likely still the one that this test set.
    const annotation = await readDrainAnnotation(cluster, node).catch(() => null)
    const isOwnDrain = annotation === null || annotation.startsWith(`${DRAIN_REASON}, `)
    if (isOwnDrain) await undrainWithRetries(context, cluster, node)
    else context.io.warn(`Warning: someone else has drained node ${node} during the test, so it stays drained`)
  }
}

/** Ignores interrupts, because a node that stays drained is worse than a short delay. */
async function undrainWithRetries(
  { io, clock, formatCommand }: CommandContext,
  cluster: Cluster,
  node: string,
): Promise<void> {
  const deadlineMs = clock.monotonicMs() + UNDRAIN_POLL.timeoutMs
  for (;;) {
    try {
      await undrainNode(cluster, node)
      io.print(`node ${node} undrained`)
      return
    } catch (error) {
      const isTransient = hasKubeErrorCode(error, 'unavailable', 'timeout', 'throttled')
      if (!isTransient || clock.monotonicMs() >= deadlineMs) {
        io.warn(`Node ${node} may still be drained. To undrain it, run: ${formatCommand('undrain', node)}`)
        throw error
      }
    }
    await sleep(clock, UNDRAIN_POLL.intervalMs)
  }
}

function formatClient(node: string | null): string {
  return node === null ? 'the client' : `node ${node}`
}

function createInconclusiveError(reason: string): OperationalError<{ code: 'inconclusive' }> {
  return new OperationalError({ code: 'inconclusive' }, reason)
}
