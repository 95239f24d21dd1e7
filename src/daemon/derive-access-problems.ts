// SPDX-License-Identifier: Apache-2.0
/** Derives a daemon's access problems from its missing permissions and its informers, with one problem for each cause. */
import { type AccessProblem, parseAccessProblems } from '../findings/access-problems.ts'
import { SERVICE_CIDRS } from '../kube/api-resources.ts'
import type { InformerHealth } from '../kube/informer-health.ts'
import { formatRequiredPermission, type RequiredPermission } from '../kube/self-access-review.ts'
import type { StatusField } from '../model/configuration-state.ts'

export type AccessObservations = Readonly<{
  missingPermissions: readonly RequiredPermission[]
  informers: readonly InformerHealth[]
  /** The kinds of the objects that stay in use although they were deleted with their CRD or namespace. */
  deletedKinds: readonly string[]
}>

/** A problem whose texts are not bounded yet. */
type RawProblem = StatusField<'accessProblems'> & Pick<AccessProblem, 'code' | 'subject'>

/** Time for which lists or watches must fail with a transient error, such as a 429 or 500, before they are reported. */
const MIN_FAILURE_DURATION_MS = 10_000

/** Returns the problems within the limits of the ConfigurationState CRD, at most one for each code and subject. */
export function deriveAccessProblems(observations: AccessObservations): readonly AccessProblem[] {
  const { missingPermissions, informers, deletedKinds } = observations
  const permissionProblems = missingPermissions.map(
    (permission): RawProblem => ({
      code: 'permissionMissing',
      subject: formatRequiredPermission(permission),
      blocksStartup: informers.some((informer) => informer.isAwaited && isDeniedFor(informer, permission)),
    }),
  )

  const permitted = informers.filter(
    (informer) => !missingPermissions.some((permission) => isDeniedFor(informer, permission)),
  )
  // Several informers may watch one resource, and only the last problem about a resource is kept. The informers that
  // the daemon's startup waits for come last, so that their problems are kept.
  const awaitedLast = [
    ...permitted.filter(({ isAwaited }) => !isAwaited),
    ...permitted.filter(({ isAwaited }) => isAwaited),
  ]
  const informerProblems = awaitedLast.flatMap(describeFailure)

  const deletionProblems = deletedKinds.map((subject): RawProblem => ({ code: 'configurationDeleted', subject }))

  const problems = [...permissionProblems, ...informerProblems, ...deletionProblems]
  const problemsByKey = new Map(problems.map((problem) => [getProblemKey(problem), problem]))
  return parseAccessProblems([...problemsByKey.values()])
}

/** Returns the identity of a problem, which does not depend on the wording of the API server's error. */
export function getProblemKey({ code, subject }: Readonly<{ code: string; subject: string }>): string {
  return `${code} ${subject}`
}

function isDeniedFor({ resource, failure }: InformerHealth, permission: RequiredPermission): boolean {
  const isRead = permission.verb === 'list' || permission.verb === 'watch'
  const isSameResource = permission.resource === resource.plural && permission.group === resource.group
  return failure?.code === 'forbidden' && isRead && isSameResource
}

function describeFailure({ resource: { plural, group }, failure, isAwaited }: InformerHealth): readonly RawProblem[] {
  if (!failure) return []
  // Kubernetes has ServiceCIDRs only since 1.33.
  if (failure.code === 'notFound' && plural === SERVICE_CIDRS.plural) return []

  const subject = group === '' ? plural : `${plural}.${group}`
  const common = { subject, blocksStartup: isAwaited } satisfies Partial<RawProblem>
  if (failure.code === 'notFound' && group.endsWith('metallb.io')) return [{ ...common, code: 'crdMissing' }]
  if (failure.durationMs < MIN_FAILURE_DURATION_MS) return []
  return [{ ...common, code: 'informerNotSynced', detail: failure.reason }]
}
