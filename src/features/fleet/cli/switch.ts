// SPDX-License-Identifier: Apache-2.0
/** Implements `fleet switch`, which moves the traffic of GlobalServices to one cluster and back. */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import type { CommandContext } from '../../../cli/command-context.ts'
import type { DryRunMode } from '../../../cli/commands/define-command.ts'
import { createUsageError, EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { parseNamespacedName } from '../../../cli/object-arguments.ts'
import { sleep } from '../../../lib/clock.ts'
import {
  assertDistinctNames,
  describeExpectedError,
  type FleetMember,
  formatMemberNames,
  withErrorContext,
} from './fleet-members.ts'
import {
  assertClusterName,
  createCommandError,
  findReportedClusterName,
  formatOutcomeLine,
  GLOBAL_SERVICE_KIND_NAMES,
  type GlobalServiceCopy,
  getGlobalService,
  listGlobalServices,
} from './global-services.ts'
import { GlobalServiceMover, type SwitchSession, splitKey } from './switch-move.ts'
import { planSwitch, type SwitchRequest, type SwitchStep } from './switch-plan.ts'

const DEFAULT_TIMEOUT_MS = 60_000

export type FleetSwitchOptions = Readonly<{
  to?: string
  back?: boolean
  /** The value of `--context`. */
  context?: string
  contexts?: readonly string[]
  without?: readonly string[]
  /** Time limit for each GlobalService in milliseconds. */
  timeout?: number
  yes?: boolean
  dryRun: DryRunMode
}>

type ListedMember = FleetMember & Readonly<{ copies: readonly GlobalServiceCopy[] }>

/** A compromised cluster can list any number of members, each of which is tried as the name of a context. */
const MAX_DISCOVERED_MEMBERS = 100

/** Prints the plan for the named GlobalServices, or for all, and carries it out after the user has confirmed it. */
export async function runFleetSwitch(
  context: CommandContext,
  names: readonly string[],
  options: FleetSwitchOptions,
): Promise<number> {
  const { io } = context
  const { members, request } = await prepare(context, names, options)
  const steps = planSwitch(new Map(members.map(({ name, copies }) => [name, copies])), request)
  for (const { action, key, reason } of steps) io.print(formatOutcomeLine(action, key, reason))
  if (steps.some(({ action }) => action === 'blocked')) {
    io.print('Nothing was changed. To switch only some GlobalServices, name them as NAMESPACE/NAME')
    return EXIT_CODE.problemsFound
  }
  const moves = steps.filter((step) => step.action === 'move')
  if (moves.length === 0) io.print('There is nothing to move')
  if (moves.length === 0 || options.dryRun === 'client') return EXIT_CODE.ok
  if (options.dryRun === 'none' && !options.yes && !(await confirmSwitch(context))) return EXIT_CODE.problemsFound

  const signal = context.trapInterrupts({ ignoreRepeats: true })
  const timeoutMs = options.timeout ?? DEFAULT_TIMEOUT_MS
  const session = { context, members, timeoutMs, signal }
  if (options.dryRun === 'server') {
    for (const move of moves) await new GlobalServiceMover(session, move).validate()
    return EXIT_CODE.ok
  }
  const exitStatus = await moveAll(session, moves, request)
  // Without --to, the command would start from the current context, which may belong to another fleet.
  const start = options.context === undefined && request.to !== null ? ['--context', request.to] : []
  const contexts = options.contexts ? ['--contexts', options.contexts.join(',')] : start
  const back = context.formatCommand('fleet', 'switch', '--back', ...request.keys, ...contexts)
  if (exitStatus !== EXIT_CODE.ok)
    io.print('Stopped. GlobalServices that have moved stay where they are. Run the command again to move the rest')
  if (request.to !== null) io.print(`To switch back, run: ${back}`)
  return exitStatus
}

async function prepare(
  context: CommandContext,
  names: readonly string[],
  options: FleetSwitchOptions,
): Promise<Readonly<{ members: readonly ListedMember[]; request: SwitchRequest }>> {
  const { to = null, back = false, without = [], contexts } = options
  if ((to !== null) === back) throw createUsageError('specify either --to CLUSTER or --back')
  if (to !== null && without.includes(to)) throw createUsageError(`--without excludes the target cluster ${to}`)
  const members = contexts ? await connectNamed(context, contexts, without) : await discover(context, options)
  if (to !== null && !members.some(({ name }) => name === to)) {
    const found = formatMemberNames(members)
    throw createCommandError(`found no context for cluster ${to}, only for ${found}; name all with --contexts`)
  }
  const keys = names.map((text) => {
    const defaultNamespace = members[0]?.cluster.objectNamespace ?? 'default'
    const { namespace, name } = parseNamespacedName(text, defaultNamespace, GLOBAL_SERVICE_KIND_NAMES)
    return `${namespace}/${name}`
  })
  return { members, request: { to, keys, without } }
}

async function listMember(cluster: Cluster): Promise<ListedMember> {
  const copies = await listGlobalServices(cluster.api)
  return { name: findReportedClusterName(cluster, copies), cluster, copies }
}

/**
 * Connects to the clusters of `--contexts`, except those of `--without`. A lost cluster cannot tell its name, and its
 * context may have another one, so one unusable context is tolerated for each excluded cluster that was not identified.
 * The plan still blocks every GlobalService that has a member which is neither read nor excluded.
 */
async function connectNamed(
  context: CommandContext,
  contextNames: readonly string[],
  without: readonly string[],
): Promise<readonly ListedMember[]> {
  const members: ListedMember[] = []
  const failures: Readonly<{ name: string; cause: string }>[] = []
  for (const name of contextNames.filter((each) => !without.includes(each))) {
    try {
      members.push(await listMember(await context.connect(name)))
    } catch (error) {
      failures.push({ name, cause: describeExpectedError(error) })
    }
  }
  assertDistinctNames(members)
  const unidentified = new Set(without).difference(new Set([...contextNames, ...members.map(({ name }) => name)]))
  for (const [index, { name, cause }] of failures.entries()) {
    if (index >= unidentified.size)
      throw createCommandError(`cannot use context ${name}, so nothing was changed: ${cause}`)
    context.io.warn(`Warning: cannot use context ${name}: ${cause}`)
  }
  return members.filter(({ name }) => !without.includes(name))
}

/** Connects to the cluster of `--context` or `--to`, and to those of its members that have a context of their name. */
async function discover(context: CommandContext, options: FleetSwitchOptions): Promise<readonly ListedMember[]> {
  const start = options.context ?? options.to
  const first = await withErrorContext(context.connect(start).then(listMember), (cause) => {
    const subject = start === undefined ? 'the current context' : `context ${start}`
    return `cannot use ${subject}: ${cause}. Name the contexts of all clusters with --contexts`
  })
  const listed = new Set(first.copies.flatMap(({ status }) => status?.members.map(({ cluster }) => cluster) ?? []))
  const others = [...listed].filter((name) => name !== first.name && !options.without?.includes(name)).toSorted()
  const members = [first]
  for (const name of others.slice(0, MAX_DISCOVERED_MEMBERS)) {
    try {
      const member = await listMember(await context.connect(name))
      assertClusterName(member.cluster, member.name, name)
      members.push(member)
    } catch (error) {
      // The plan shows which GlobalServices need this cluster.
      context.io.warn(`Warning: cannot use context ${name}: ${describeExpectedError(error)}`)
    }
  }
  return members
}

async function confirmSwitch({ io }: CommandContext): Promise<boolean> {
  const answer = await io.confirm('Switch in this order?')
  if (answer === null) throw createUsageError('stdin is not a terminal, so nothing was changed; confirm with --yes')
  if (!answer) io.print('Nothing was changed')
  return answer
}

/** Moves the GlobalServices group by group, where a group has the same order. Stops at the first failure. */
async function moveAll(session: SwitchSession, moves: readonly SwitchStep[], request: SwitchRequest): Promise<number> {
  const { io } = session.context
  for (const group of Map.groupBy(moves, ({ order }) => order).values()) {
    let ttlMs = 0
    for (const { key } of group) {
      if (session.signal.aborted) return EXIT_CODE.fatal
      const step = await replan(session, key, request)
      if (step?.action !== 'move') {
        if (step) io.print(formatOutcomeLine(step.action, key, step.reason))
        if (step?.action === 'skip') continue
        return step ? EXIT_CODE.problemsFound : EXIT_CODE.fatal
      }
      const exitStatus = await new GlobalServiceMover(session, step).run()
      if (exitStatus !== EXIT_CODE.ok) return exitStatus
      ttlMs = Math.max(ttlMs, step.ttlMs)
    }
    await waitForDnsCaches(session, ttlMs)
  }
  return session.signal.aborted ? EXIT_CODE.fatal : EXIT_CODE.ok
}

/**
 * Plans one GlobalService again, because a cluster may have failed since the preview. Prints the error and returns
 * undefined if a cluster cannot be read.
 */
async function replan(session: SwitchSession, key: string, request: SwitchRequest): Promise<SwitchStep | undefined> {
  const fleet = new Map<string, readonly GlobalServiceCopy[]>()
  for (const { name, cluster } of session.members) {
    try {
      const copy = await getGlobalService(cluster.api, splitKey(key))
      fleet.set(name, copy ? [copy] : [])
    } catch (error) {
      const reason = `cannot read cluster ${name}: ${describeExpectedError(error)}. To skip it, add --without ${name}`
      session.context.io.print(formatOutcomeLine('failed', key, reason))
      return undefined
    }
  }
  return planSwitch(fleet, { ...request, keys: [key] })[0]
}

async function waitForDnsCaches({ context, timeoutMs, signal }: SwitchSession, ttlMs: number): Promise<void> {
  if (ttlMs === 0) return
  const seconds = Math.ceil(ttlMs / 1000)
  if (ttlMs > timeoutMs)
    return context.io.print(`Not waiting for the DNS TTL of ${seconds} s, because it is longer than --timeout`)
  context.io.showProgress(`Waiting ${seconds} s for cached DNS answers to expire`)
  await sleep(context.clock, ttlMs, signal)
}
