// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `fleet join`, which gives clusters the credentials to read each other. All reads precede the first write.
 * Running it again completes an interrupted run and renews the credentials.
 */

import type { CommandContext } from '../../../cli/command-context.ts'
import type { DryRunMode } from '../../../cli/commands/define-command.ts'
import { createUsageError, EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { pollUntil } from '../../../cli/poll.ts'
import { SECRETS } from '../../../kube/api-resources.ts'
import { createObject, getObject, patchObject } from '../../../kube/objects.ts'
import { KUBECONFIG_SECRET_CLUSTER_LABEL } from '../../../model/fleet/fleet-objects.ts'
import { assertAllClustersNamed, type MemberWithCredentials, readMemberWithCredentials } from './fleet-installation.ts'
import {
  assertDistinctNames,
  connectMembers,
  describeExpectedError,
  type FleetMember,
  formatMemberNames,
  withErrorContext,
} from './fleet-members.ts'
import { assertClusterName, buildWriteQuery, createCommandError, formatDryRunSuffix } from './global-services.ts'
import { buildReaderSecret, type KubeconfigSecret } from './kubeconfig-secret.ts'
import { readFleetReport } from './read-report.ts'

export type FleetJoinOptions = Readonly<{
  /** The contexts of the other clusters. */
  with: readonly string[]
  /** API server URLs, keyed by cluster name. */
  server?: ReadonlyMap<string, string>
  /** Time limit of the wait in milliseconds. */
  timeout: number
  force?: boolean
  dryRun: DryRunMode
}>

/** A Secret to store in the cluster `reader`. `exists` says whether it must be patched rather than created. */
type SecretWrite = Readonly<{ reader: MemberWithCredentials; secret: KubeconfigSecret; exists: boolean }>

const POLL_INTERVAL_MS = 1000

/** Joins the cluster `name`, to which the current context must belong, and the clusters of `--with`. */
export async function runFleetJoin(context: CommandContext, name: string, options: FleetJoinOptions): Promise<number> {
  const { io } = context
  const { dryRun } = options
  const others = await connectMembers(context, options.with, readMemberWithCredentials)
  if (!options.force) assertAllClustersNamed(others, name)

  const joining = await readMemberWithCredentials(await context.connect())
  assertClusterName(joining.cluster, joining.name, name)
  const members = [...others, joining]
  assertDistinctNames(members)

  const writes = await planWrites(members, name, options)

  const signal = context.trapInterrupts()
  const leaveCommand = context.formatCommand('fleet', 'leave', name, '--with', options.with.join(','))
  const advice = `Run the command again to finish, or undo it with ${leaveCommand}`
  for (const write of writes) {
    if (signal.aborted) throw createCommandError(`interrupted before all Secrets were written. ${advice}`)

    const what = `secret/${write.secret.metadata.name}`
    const where = `in cluster ${write.reader.name}`
    await withErrorContext(writeSecret(write, dryRun), (cause) => `cannot write ${what} ${where}: ${cause}. ${advice}`)
    io.print(`${what} ${write.exists ? 'configured' : 'created'} ${where}${formatDryRunSuffix(dryRun)}`)
  }
  if (dryRun !== 'none') return EXIT_CODE.ok

  io.showProgress('Waiting for the clusters to read each other')
  let lastProblem: string | null = null
  const poll = { clock: context.clock, timeoutMs: options.timeout, intervalMs: POLL_INTERVAL_MS, signal }
  const { outcome } = await pollUntil(poll, async () => {
    lastProblem = await findUnreadCluster(context, members)
    return lastProblem === null ? true : undefined // `pollUntil` continues while the result is undefined.
  })

  if (outcome === 'done') {
    io.print(`Cluster ${name} has joined. These clusters read each other: ${formatMemberNames(members)}`)
    return EXIT_CODE.ok
  }

  io.print(`The Secrets are in place, but ${lastProblem ?? ''}`)
  io.warn(advice)
  return outcome === 'timeout' ? EXIT_CODE.problemsFound : EXIT_CODE.fatal
}

/**
 * Returns the Secrets to write so that every cluster can read every other one. For each pair, the cluster `reader`
 * stores a Secret with the credentials for the cluster `source`. Throws if an existing Secret must not be replaced.
 */
async function planWrites(
  members: readonly MemberWithCredentials[],
  joiningCluster: string,
  { server: servers = new Map(), force = false }: FleetJoinOptions,
): Promise<readonly SecretWrite[]> {
  for (const name of servers.keys()) {
    if (!members.some((member) => member.name === name)) {
      throw createUsageError(`--server names cluster ${name}, but the clusters are ${formatMemberNames(members)}`)
    }
  }

  const secretsBySource = new Map<string, KubeconfigSecret>()
  for (const member of members) {
    const server = { url: servers.get(member.name), flagPrefix: `--server ${member.name}=` }
    const explain = (cause: string) => `cluster ${member.name}: ${cause}`
    secretsBySource.set(member.name, await withErrorContext(buildReaderSecret(member, server), explain))
  }

  const writes: SecretWrite[] = []
  for (const reader of members) {
    for (const [source, secret] of secretsBySource) {
      if (source === reader.name) continue

      // The credentials that the other clusters have for each other are not renewed.
      const stored = reader.credentials.filter(({ cluster }) => cluster === source)
      const hasCredentials = stored.length > 0
      const involvesJoiningCluster = reader.name === joiningCluster || source === joiningCluster
      if (hasCredentials && !involvesJoiningCluster) continue

      // The kubeconfig is JSON, so it contains the server's URL in quotes.
      const hasSameServer = stored.some(({ kubeconfig }) => kubeconfig.includes(`"${secret.server}"`))
      if (hasCredentials && !hasSameServer && !force) {
        throw createCommandError(
          `cluster ${reader.name} already reads a cluster named ${source}, but not at ${secret.server}. Give each cluster its own name, or pass the address with --server ${source}=URL. If the address has changed, add --force`,
        )
      }

      const exists = await checkReplaceable(reader, secret, source)
      writes.push({ reader, secret, exists })
    }
  }

  return writes
}

/**
 * Returns whether the Secret exists. Throws if an unrelated Secret has that name, because a compromised cluster may
 * have chosen its own name so that the unrelated Secret is overwritten.
 */
async function checkReplaceable(
  { name: reader, cluster, namespace }: MemberWithCredentials,
  { metadata: { name } }: KubeconfigSecret,
  source: string,
): Promise<boolean> {
  const existing = await getObject(cluster.api, SECRETS, { namespace, name })
  if (existing === null) return false

  if (existing.metadata?.labels?.[KUBECONFIG_SECRET_CLUSTER_LABEL] === source) return true
  throw createCommandError(
    `the Secret ${namespace}/${name} in cluster ${reader} is not labeled as the credentials of cluster ${source}; delete it or rename the cluster`,
  )
}

async function writeSecret({ reader, secret, exists }: SecretWrite, dryRun: DryRunMode): Promise<void> {
  if (dryRun === 'client') return
  const { cluster, namespace } = reader
  const { metadata, kubeconfig } = secret
  const data = { kubeconfig: Buffer.from(kubeconfig).toString('base64') }
  const object = { metadata: { ...metadata, namespace }, data }
  const query = buildWriteQuery(dryRun)

  if (exists) await patchObject(cluster.api, SECRETS, { namespace, name: metadata.name, patch: object, query })
  else await createObject(cluster.api, SECRETS, { namespace, query, object })
}

/** Describes the first cluster that is not known to read all others. Returns null if there is none. */
async function findUnreadCluster({ clock }: CommandContext, members: readonly FleetMember[]): Promise<string | null> {
  for (const reader of members) {
    const { report, problem } = await readFleetReport(reader.cluster, clock).catch((error: unknown) => {
      return { report: null, problem: describeExpectedError(error) }
    })
    if (!report) return `it is unknown what cluster ${reader.name} reads: ${problem}`

    for (const { name } of members) {
      const seen = report.clusters.find((cluster) => cluster.name === name)
      if (seen?.isReachable) continue
      const detail = seen?.problem ? `: ${seen.problem}` : ' yet'
      return `cluster ${reader.name} does not read ${name}${detail}`
    }
  }
  return null
}
