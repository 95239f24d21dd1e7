// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `move`. One write to an AddressReservation requests the move, and the leading controller carries it out.
 */

import { randomUUID } from 'node:crypto'
import { hasKubeErrorCode } from '../../kube/api.ts'
import { OperationalError } from '../../lib/errors.ts'
import { formatYaml } from '../../manifests/format-yaml.ts'
import { formatServiceArgument } from '../../model/message-format.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { requireLeader } from '../cluster/installation.ts'
import type { CommandContext } from '../command-context.ts'
import type { DryRunMode } from '../commands/define-command.ts'
import { createUsageError, EXIT_CODE } from '../exit-codes-and-output.ts'
import { parseNamespacedName } from '../object-arguments.ts'
import { suggestServiceNamespaces } from '../other-namespaces.ts'
import { pollUntil } from '../poll.ts'
import { cancelMove, formatMoveCommand, reportTooLate, runCancel } from './cancel-move.ts'
import { checkTarget, listMissingFamilies } from './check-target.ts'
import { MoveClient, retryOnConflict } from './move-client.ts'
import { buildRequestObject, evaluateProgress, getReservationName, type MoveRequest } from './move-request.ts'
import { listHeldAddresses, type MovePlan, type MoveState, planMove } from './plan-move.ts'

/** The flags of `move`. `timeout` is in milliseconds. */
export type MoveOptions = Readonly<{ force?: boolean; cancel?: boolean; timeout: number; dryRun: DryRunMode }>

/**
 * One run of the command. `moveId` identifies the request of this run, so that an answer to an earlier request is not
 * mistaken for the answer to this one.
 */
type MoveRun = Readonly<{
  context: CommandContext
  cluster: Cluster
  client: MoveClient
  options: MoveOptions
  moveId: string
}>

const POLL_INTERVAL_MS = 300

/** Moves the address of one Service to another, or cancels that, and returns the exit status. */
export async function runMove(
  context: CommandContext,
  names: Readonly<{ source: string; target: string }>,
  options: MoveOptions,
): Promise<number> {
  const cluster = await context.connect()
  const toKey = (text: string): string => {
    const { namespace, name } = parseNamespacedName(text, cluster.objectNamespace)
    return `${namespace}/${name}`
  }
  const move = { from: toKey(names.source), to: toKey(names.target) }
  if (move.from === move.to) {
    throw createUsageError(`the source and the target are both ${move.from}; name two Services`)
  }

  const client = new MoveClient(cluster.api, await cluster.findMetallbNamespace(), move)
  if (options.cancel) return await runCancel(context, client, options.dryRun)

  const run = { context, cluster, client, options, moveId: randomUUID() }
  const submitted = await retryOnConflict(() => submitMove(run))
  if (typeof submitted === 'number') return submitted // This is the exit status.

  try {
    return await waitForMove(run, submitted.request, submitted.signal)
  } catch (thrown) {
    reportPending(run, submitted.request, { isCertain: false })
    throw thrown
  }
}

/**
 * Plans, checks and writes the request. Returns the exit status if there is nothing to wait for. An earlier run may
 * have requested the same move already. If this run then gives up, it warns that the earlier request is still pending.
 */
async function submitMove(run: MoveRun): Promise<number | Readonly<{ request: MoveRequest; signal: AbortSignal }>> {
  const { context, cluster, client, options, moveId } = run
  const state = await client.readState()
  if (state.target === null) {
    const hint = await suggestOtherNamespaces(run, state, state.to)
    throw new OperationalError({ code: 'unknownService' }, `Service ${state.to} does not exist${hint}`)
  }

  const plan = planMove(state)
  if (plan.type !== 'write') return await reportNothingToWrite(run, plan, state)

  const { request, stage } = plan
  const wasRequestedEarlier = stage !== 'none'

  // The target is not checked once the move has started. The source may have lost the address by then, so refusing the
  // move would only prolong the outage.
  if (stage !== 'started') {
    const isApproved = await approveTarget(run, state, request)
    if (!isApproved) {
      if (wasRequestedEarlier) reportPending(run, request)
      return EXIT_CODE.problemsFound
    }
  }

  if (options.dryRun !== 'none') return await printDryRun(run, request)
  await requireLeader(cluster, context.clock).catch((thrown: unknown) => {
    if (wasRequestedEarlier) reportPending(run, request)
    throw thrown
  })

  const signal = context.trapInterrupts()
  await client.writeRequest(request, { moveId, isDryRun: false }).catch((thrown: unknown) => {
    // The API server may have stored the request although its response was lost.
    if (hasKubeErrorCode(thrown, 'timeout', 'unavailable')) reportPending(run, request, { isCertain: false })
    throw thrown
  })
  return { request, signal }
}

/**
 * Suggests the same move with the missing Service `key` in another namespace. If both Services are missing, the
 * suggestion relocates both, because a forgotten -n affects both.
 */
async function suggestOtherNamespaces({ context, cluster }: MoveRun, state: MoveState, key: string): Promise<string> {
  const buildArgs = (_service: string, namespace: string) => {
    // Only a Service that was not found, and whose object is therefore null, gets the other namespace.
    const relocate = (service: string, object: unknown) =>
      formatServiceArgument(object === null ? service.replace(/^[^/]+/, namespace) : service)
    return ['move', relocate(state.from, state.source), relocate(state.to, state.target)]
  }
  return await suggestServiceNamespaces(context, cluster, { key, buildArgs })
}

/**
 * Explains why no request is written, and returns the exit status: the move is already completed, or the reservation
 * requests another move. Throws an OperationalError with code `noAddress` if the source has nothing to move.
 */
async function reportNothingToWrite(
  run: MoveRun,
  plan: Exclude<MovePlan, { type: 'write' }>,
  state: MoveState,
): Promise<number> {
  const { context, options } = run
  const { from, to, source, target } = state

  if (plan.type === 'noAddress') {
    const isSourceMissing = source === null
    const problem = isSourceMissing
      ? 'does not exist, and no address is retained or reserved for it'
      : 'has no address, and none is retained or reserved for it'
    const hint = isSourceMissing ? await suggestOtherNamespaces(run, state, from) : ''
    throw new OperationalError({ code: 'noAddress' }, `Service ${from} ${problem}${hint}`)
  }

  const { name, addresses, takeFrom, service } = plan.reservation
  if (plan.type === 'completed') {
    const moved = listHeldAddresses(target, addresses).join(' and ')
    const line = `${moved} already moved from ${from} to ${to} (AddressReservation ${name}); nothing to do`
    // The output of a dry run is read as YAML.
    context.io.print(options.dryRun === 'none' ? line : `# ${line}`)
    return EXIT_CODE.ok
  }

  const cancelCommand = formatMoveCommand(context, { from: takeFrom, to: service }, '--cancel')
  context.io.warn(`error: AddressReservation ${name} already requests a move from ${takeFrom} to ${service}`)
  context.io.warn(`To cancel that move, run: ${cancelCommand}`)
  return EXIT_CODE.problemsFound
}

/** Prints what is wrong with the target, and returns whether the move may go ahead. */
async function approveTarget(
  { context: { io }, client, options }: MoveRun,
  state: MoveState,
  { addresses }: MoveRequest,
): Promise<boolean> {
  if (state.target?.spec?.type !== 'LoadBalancer') {
    io.warn(`error: ${state.to} cannot have an address, because it is not a Service of type LoadBalancer`)
    return false
  }

  const input = { ...state, addresses, slices: await client.listTargetSlices() }
  const { problems, warnings } = checkTarget(input)
  for (const warning of warnings) io.warn(`Warning: ${warning}`)
  for (const problem of problems) io.warn(`${options.force ? 'Warning' : 'error'}: ${problem}`)
  if (problems.length === 0 || options.force) return true

  // --force does not help if the target lacks an IP family, because the controller would reject the move.
  const missingFamilies = listMissingFamilies(input).join(' and ')
  const advice =
    missingFamilies === ''
      ? 'To move anyway, add --force.'
      : `First add ${missingFamilies} to spec.ipFamilies of ${state.to}.`
  io.warn(`Nothing was changed, because clients of ${addresses.join(' and ')} would fail. ${advice}`)
  return false
}

/** Prints the AddressReservation as it would be after the write, in YAML. */
async function printDryRun({ context, client, options, moveId }: MoveRun, request: MoveRequest): Promise<number> {
  const object =
    options.dryRun === 'server'
      ? await client.writeRequest(request, { moveId, isDryRun: true })
      : buildRequestObject(request, { namespace: client.namespace, moveId })

  const { managedFields: _, ...metadata } = object.metadata ?? {}
  context.io.write(formatYaml({ ...object, metadata }))
  return EXIT_CODE.ok
}

/**
 * Polls the reservation until the controller has answered the request, reports the answer, and returns the exit status.
 * A rejected request is withdrawn. After a timeout or an interrupt, the request stays pending.
 */
async function waitForMove(run: MoveRun, request: MoveRequest, signal: AbortSignal): Promise<number> {
  const { context, client, options, moveId } = run
  const { io, clock } = context
  const name = getReservationName(request)

  let lastMessage = ''
  io.showProgress(`waiting for the controller to move the address to ${request.to}`)
  const pollOptions = { clock, signal, timeoutMs: options.timeout, intervalMs: POLL_INTERVAL_MS }
  const result = await pollUntil(pollOptions, async () => {
    const progress = evaluateProgress(await client.readReservation(name), { ...request, moveId })
    if (progress.state !== 'pending') return progress
    lastMessage = progress.message
    return undefined
  })

  if (result.outcome !== 'done') {
    const cause = result.outcome === 'timeout' ? 'timed out' : 'interrupted'
    const detail = lastMessage === '' ? '' : `; it reports: ${lastMessage}`
    io.warn(`error: ${cause} before the controller confirmed the move${detail}`)
    reportPending(run, request)
    return EXIT_CODE.fatal
  }

  if (result.value.state === 'rejected') return await withdrawRejectedMove(run, result.value.message)
  if (result.value.state === 'completed') return await reportCompleted(run, request)

  // The only remaining state is `superseded`.
  const explainCommand = context.formatCommand('explain', 'address', request.addresses[0] ?? '')
  io.warn(`error: someone else has changed or deleted AddressReservation ${name}, so the result of the move is unknown`)
  io.warn(`To see which Service has the address, run: ${explainCommand}`)
  return EXIT_CODE.fatal
}

async function reportCompleted({ context, client }: MoveRun, request: MoveRequest): Promise<number> {
  const { from, to, addresses } = request
  // A single-stack target gets only one address of a dual-stack reservation.
  const held = listHeldAddresses(await client.readService(to), addresses)
  const moved = (held.length > 0 ? held : addresses).join(' and ')

  context.io.print(`${moved} moved from ${from} to ${to} (AddressReservation ${getReservationName(request)})`)
  context.io.print(`To move it back, run: ${formatMoveCommand(context, { from: to, to: from })}`)
  return EXIT_CODE.ok
}

/** Undoes a rejected request, which would otherwise take effect as soon as the reason for the rejection is gone. */
async function withdrawRejectedMove({ context, client }: MoveRun, message: string): Promise<number> {
  context.io.warn(`error: the controller rejected the move: ${message}`)

  const outcome = await cancelMove(client)
  if (outcome === 'cancelled' || outcome === 'none') {
    context.io.warn('The request is withdrawn, and nothing has moved.')
    return EXIT_CODE.problemsFound
  }

  reportTooLate(context, client.move, outcome)
  return EXIT_CODE.fatal
}

/** Says how to finish or cancel a request that was left behind. `isCertain` is false if an error hides its state. */
function reportPending({ context, options }: MoveRun, request: MoveRequest, { isCertain = true } = {}): void {
  const { io } = context
  const name = getReservationName(request)
  const verb = isCertain ? 'still requests' : 'may request'
  const forceFlag = options.force ? ['--force'] : []

  io.warn(`AddressReservation ${name} ${verb} the move, so a controller can carry it out at any time.`)
  io.warn(`To finish it, run: ${formatMoveCommand(context, request, ...forceFlag)}`)
  io.warn(`To cancel it, run: ${formatMoveCommand(context, request, '--cancel')}`)
}
