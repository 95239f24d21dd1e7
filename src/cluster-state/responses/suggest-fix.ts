// SPDX-License-Identifier: Apache-2.0
/** Searches with dry runs for the smallest change that gives a Service an address and an announcing node. */

import type { ExplainResponse } from '../../diagnostics/explain-response.ts'
import {
  type FixCandidate,
  generateAnnotationTypoFixes,
  generateFixCandidates,
} from '../../diagnostics/fix-candidates.ts'
import {
  type FixPolicyContext,
  keepsRestrictions,
  listPoolCautions,
  staysInRequestedPool,
} from '../../diagnostics/fix-policy.ts'
import { applyObjectEdit, formatKubectlCommand } from '../../diagnostics/suggested-object-edit.ts'
import type { Finding } from '../../findings/finding.ts'
import { getObjectKey } from '../../lib/kube-object.ts'
import { sanitizeForTerminal } from '../../lib/text-table.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { CachedService } from '../service-cache.ts'
import type { DryRunResult, ServiceDryRunner } from './service-dry-run.ts'

/**
 * Maximum number of changes in one suggested fix. A Service may need several, such as a pool and an advertisement for
 * it.
 */
const MAX_CHANGES = 3
/** The results of a dry run, from worst to best. */
const RANK = { noAddress: 0, notAnnounced: 1, healthy: 2 }

type EvaluatedFix = Readonly<{ proposal: FixCandidate; outcome: DryRunResult }>

type FixSources = Pick<ClusterView, 'configuration' | 'services'>
type DryRunner = Pick<ServiceDryRunner, 'evaluate' | 'endpoints'>

/** The edits that together fix a Service, and the result of their dry run. */
export type Fix = Readonly<{ edits: readonly FixCandidate[]; outcome: DryRunResult }>

/**
 * Returns the edits that would get the Service an address and an announcer, or null if none is needed or helps. The
 * search is greedy: each round adds one change that raises the Service's `RANK`, such as first a pool and then an
 * advertisement for it.
 */
export async function findFix(
  { services, configuration }: FixSources,
  key: string,
  dryRun: DryRunner,
): Promise<Fix | null> {
  const entry = services.get(key)
  let current = await dryRun.evaluate([])
  if (!entry || !current) return null

  if (rankResult(current) === RANK.healthy) {
    // The Service works, but a misspelled annotation may keep it from getting what was intended.
    for (const proposal of generateAnnotationTypoFixes(entry).filter((edit) => isPermitted(edit, configuration))) {
      const outcome = await dryRun.evaluate([proposal])
      if (outcome && rankResult(outcome) === RANK.healthy) return { edits: [proposal], outcome }
    }
  }

  const chosen: FixCandidate[] = []
  while (rankResult(current) < RANK.healthy && chosen.length < MAX_CHANGES) {
    const found = await findBestNextFix({ configuration, services, entry, current, chosen, dryRun })
    if (!found) break
    chosen.push(...listEdits(found.proposal))
    current = found.outcome
  }
  return chosen.length === 0 ? null : { edits: chosen, outcome: current }
}

/**
 * Formats a fix as commands, with what to check before running them. `findings` are those of the whole cluster.
 * `assumesEndpoints` says that the dry run has used endpoints that are not known to exist.
 */
export function formatFix(
  { edits, outcome }: Fix,
  findings: readonly Finding[],
  { assumesEndpoints = false } = {},
): ExplainResponse['remediation'] {
  const { service, announcer, isRankKnown } = outcome
  const addresses = service.ingress.map(({ ip }) => ip)

  let announcerClause = `, and ${isRankKnown ? announcer : 'a node'} announces it`
  if (announcer === null) announcerClause = ', but no node announces it yet'
  else if (assumesEndpoints) announcerClause = ', but it is announced only once it has a ready endpoint'

  const message = [
    ...edits.flatMap(({ caution }) => caution || []),
    ...listPoolCautions(outcome, findings),
    `Verified in a dry run: the Service then has ${addresses.join(' and ')}${announcerClause}.`,
  ].join('\n')
  return { message, fix: edits.map(formatKubectlCommand).join('\n'), addresses }
}

function rankResult({ service, announcer }: DryRunResult): number {
  if (service.ingress.length === 0) return RANK.noAddress
  return announcer === null ? RANK.notAnnounced : RANK.healthy
}

/**
 * Returns whether the Service keeps all its addresses after a change. Clients may know an address even while it is not
 * announced.
 */
function keepsAddresses({ service }: DryRunResult, after: DryRunResult): boolean {
  return service.ingress.every(({ ip }) => after.service.ingress.some((kept) => kept.ip === ip))
}

type SearchState = Readonly<{
  configuration: ClusterView['configuration']
  services: ClusterView['services']
  entry: CachedService
  current: DryRunResult
  chosen: readonly FixCandidate[]
  dryRun: DryRunner
}>

/**
 * Returns the first candidate change that makes the Service healthy, else the first that improves its rank, else null.
 */
async function findBestNextFix({
  configuration,
  services,
  entry,
  current,
  chosen,
  dryRun,
}: SearchState): Promise<EvaluatedFix | null> {
  // The candidates are generated for the objects as they would be after the edits that are already chosen.
  const changed = new Map(chosen.map((edit) => [getObjectKey(edit.object), applyObjectEdit(edit)]))
  const objects = [...configuration.objects.filter((object) => !changed.has(getObjectKey(object))), ...changed.values()]
  const object = changed.get(getObjectKey(entry.object)) ?? entry.object

  const context = { objects, namespace: configuration.namespace }
  const candidates = generateFixCandidates({
    ...current,
    ...context,
    object,
    endpoints: dryRun.endpoints,
    getServiceObject: (key) => services.get(key)?.object,
  })

  let partialFix: EvaluatedFix | null = null
  for (const proposal of candidates) {
    const edits = listEdits(proposal)
    if (!edits.every((edit) => isPermitted(edit, context))) continue

    const outcome = await dryRun.evaluate([...chosen, ...edits])
    if (!outcome || rankResult(outcome) <= rankResult(current)) continue
    if (!keepsAddresses(current, outcome) || !staysInRequestedPool(current, outcome)) continue
    if (rankResult(outcome) === RANK.healthy) return { proposal, outcome }
    partialFix ??= { proposal, outcome }
  }
  return partialFix
}

function listEdits(proposal: FixCandidate): readonly FixCandidate[] {
  return [...(proposal.prerequisites ?? []), proposal]
}

function isPermitted(edit: FixCandidate, context: FixPolicyContext): boolean {
  return isCopyable(edit) && keepsRestrictions(edit, context)
}

/**
 * Returns whether the command is safe to copy and paste. A tenant's value could contain a line that looks like another
 * command.
 */
function isCopyable(edit: FixCandidate): boolean {
  if ('isNew' in edit) return true

  const command = formatKubectlCommand(edit)
  return sanitizeForTerminal(command) === command
}
