// SPDX-License-Identifier: Apache-2.0
/** Connects to several clusters of a fleet, and finds out which context belongs to which cluster. */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import { describeError } from '../../../cli/cluster/describe-error.ts'
import type { CommandContext } from '../../../cli/command-context.ts'
import { OperationalError } from '../../../lib/errors.ts'
import { createCommandError } from './global-services.ts'

/** A connection together with the name that the cluster has in the fleet. */
export type FleetMember = Readonly<{ name: string; cluster: Cluster }>

/** Describes an OperationalError for the user. Rethrows anything else, because that is a bug. */
export function describeExpectedError(thrown: unknown): string {
  if (thrown instanceof OperationalError) return describeError(thrown)
  throw thrown
}

/** Awaits `work`. Replaces an OperationalError with one whose message `explain` builds from the original description. */
export async function withErrorContext<T>(work: Promise<T>, explain: (cause: string) => string): Promise<T> {
  try {
    return await work
  } catch (error) {
    throw createCommandError(explain(describeExpectedError(error)))
  }
}

/** Connects to each context and reads its cluster with `identify`. Throws an OperationalError that names the context. */
export async function connectMembers<T extends FleetMember>(
  context: CommandContext,
  contextNames: readonly string[],
  identify: (cluster: Cluster) => Promise<T>,
): Promise<readonly T[]> {
  const members: T[] = []
  // Credential plugins may prompt the user, so the contexts are not used concurrently.
  for (const name of contextNames) {
    const explain = (cause: string) => `cannot use context ${name}, so nothing was changed: ${cause}`
    members.push(await withErrorContext(context.connect(name).then(identify), explain))
  }
  assertDistinctNames(members)
  return members
}

/** Throws if two clusters have the same name. A compromised cluster may claim the name of another. */
export function assertDistinctNames(members: readonly FleetMember[]): void {
  for (const [name, [first, second]] of Map.groupBy(members, (member) => member.name)) {
    if (!first || !second) continue
    throw createCommandError(
      `contexts ${first.cluster.contextName} and ${second.cluster.contextName} both belong to a cluster named ${name}; each cluster needs its own name`,
    )
  }
}

export function formatMemberNames(members: readonly FleetMember[]): string {
  return members.map(({ name }) => name).join(', ')
}
