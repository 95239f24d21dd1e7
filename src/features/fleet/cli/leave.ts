// SPDX-License-Identifier: Apache-2.0
/** Implements `fleet leave`, which deletes the credentials that a cluster and the rest of the fleet have for each other. */

import type { CommandContext } from '../../../cli/command-context.ts'
import type { DryRunMode } from '../../../cli/commands/define-command.ts'
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { ignoreNotFound } from '../../../kube/api.ts'
import { SECRETS } from '../../../kube/api-resources.ts'
import { deleteObject } from '../../../kube/objects.ts'
import { formatList } from '../../../model/message-format.ts'
import {
  assertAllClustersNamed,
  getFlagValues,
  type MemberWithCredentials,
  readMemberWithCredentials,
} from './fleet-installation.ts'
import { assertDistinctNames, connectMembers, formatMemberNames, withErrorContext } from './fleet-members.ts'
import { assertClusterName, createCommandError, formatDryRunSuffix, listGlobalServices } from './global-services.ts'

export type FleetLeaveOptions = Readonly<{ with: readonly string[]; force?: boolean; dryRun: DryRunMode }>

/**
 * Removes the cluster `name` from the fleet. With `--force`, that cluster is not contacted, because it may be lost or
 * compromised.
 */
export async function runFleetLeave(
  context: CommandContext,
  name: string,
  options: FleetLeaveOptions,
): Promise<number> {
  const { io } = context
  const { dryRun, force = false } = options
  const others = await connectMembers(context, options.with, readMemberWithCredentials)
  if (!force) assertAllClustersNamed(others, name)
  const leaving = force ? null : await readLeavingCluster(context, name)
  const members = leaving ? [...others, leaving] : others
  assertDistinctNames(members)

  // The leaving cluster loses all its credentials. The other clusters lose only those for the leaving cluster.
  const deletions = members.flatMap((member) =>
    member.credentials
      .filter(({ cluster }) => cluster === name || member === leaving)
      .map((secret) => ({ member, secretName: secret.name })),
  )

  if (deletions.length === 0) {
    io.print(
      `Nothing was changed, because none of these clusters reads a cluster named ${name}: ${formatMemberNames(others)}`,
    )
    return EXIT_CODE.ok
  }

  const signal = context.trapInterrupts()
  const advice = 'Run the command again to finish'
  for (const { member, secretName } of deletions) {
    if (signal.aborted) throw createCommandError(`interrupted before all Secrets were deleted. ${advice}`)
    await withErrorContext(
      deleteSecret(member, secretName, dryRun),
      (cause) => `cannot delete secret/${secretName} in cluster ${member.name}: ${cause}. ${advice}`,
    )
    io.print(`secret/${secretName} deleted in cluster ${member.name}${formatDryRunSuffix(dryRun)}`)
  }
  if (dryRun !== 'none') return EXIT_CODE.ok

  io.print(`Cluster ${name} has left. These clusters no longer read it: ${formatMemberNames(others)}`)
  if (force) io.print(`Cluster ${name} still has their credentials. Rotate them if it may be compromised`)
  return EXIT_CODE.ok
}

/** Reads the cluster that is to leave. Throws if it still has GlobalServices or a DNS server. */
async function readLeavingCluster(context: CommandContext, name: string): Promise<MemberWithCredentials> {
  const member = await withErrorContext(
    context.connect().then(readMemberWithCredentials),
    (cause) => `${cause}. If cluster ${name} is lost, add --force`,
  )
  assertClusterName(member.cluster, member.name, name)

  const globalServices = await listGlobalServices(member.cluster.api)
  const keys = globalServices.map(({ key }) => key)
  if (keys.length > 0) {
    throw createCommandError(
      `cluster ${name} would serve its GlobalServices without regard to the other clusters; delete them there first: ${formatList(keys)}`,
    )
  }

  if (getFlagValues(member, '--dns-zones').length > 0) {
    throw createCommandError(
      `the DNS server of cluster ${name} would answer NXDOMAIN for the hostnames of the other clusters; disable fleet.dns there first`,
    )
  }

  return member
}

async function deleteSecret(member: MemberWithCredentials, secretName: string, dryRun: DryRunMode): Promise<void> {
  if (dryRun === 'client') return
  const query: Record<string, string> = dryRun === 'server' ? { dryRun: 'All' } : {}
  await ignoreNotFound(
    deleteObject(member.cluster.api, SECRETS, { namespace: member.namespace, name: secretName, query }),
  )
}
