// SPDX-License-Identifier: Apache-2.0
/** Builds the planner's input for the CLI and the controller, from the standings that the speakers have published. */
import type { SpeakerStandings } from '../findings/speaker-standing.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { HealthCheckAggregator } from '../plan/members/health-check-aggregator.ts'
import { LiveMemberMetadataIndex } from '../plan/members/member-view.ts'
import { createInitialSpeakerMetadata, type SpeakerMetadata } from '../plan/members/node-meta.ts'
import { buildStaticMemberView } from '../plan/members/static-membership.ts'
import type { ClusterState } from '../plan/planner-input.ts'

export type PublishedClusterState = ClusterState &
  Readonly<{
    /** The live speakers without a standing. While there is one, the plans say who may announce, but not who does. */
    unranked: readonly string[]
  }>

export type PublishedSpeakers = Readonly<{
  standings: SpeakerStandings
  /** The nodes with a running speaker. If it is null or absent, every reachable node is assumed to have one. */
  speakers?: ReadonlyMap<string, Readonly<{ isUpstream?: true }>> | null
  /** The nodes whose speaker has stopped or does not answer, although its Pod may still be listed as running. */
  dead?: ReadonlySet<string>
}>

/** Stands in for a missing standing. It rules the node out for nothing. */
const UNRESTRICTED: SpeakerMetadata = {
  ...createInitialSpeakerMetadata({ bfdPort: 0, instanceId: '' }),
  announces: true,
  prefersReady: true,
}

/** Returns the cluster state from which the live speakers plan. */
export function buildPublishedClusterState(
  model: ConfigModel,
  { standings, speakers, dead }: PublishedSpeakers,
): PublishedClusterState {
  const reachable = [...model.nodes.values()].flatMap(({ name, isUnreachable }) => (isUnreachable ? [] : name))
  const live = reachable.filter((node) => (speakers?.has(node) ?? true) && !dead?.has(node))

  const isUpstream = (node: string) => speakers?.get(node)?.isUpstream === true

  // All speakers have the same flags, except during a rollout.
  const [flags] = [...live, ...model.nodes.keys()].flatMap((node) => standings.get(node) ?? [])
  const common = {
    model,
    ignoreExcludeLabel: flags?.ignoreExcludeLabel ?? null,
    unranked: live.filter((node) => isUpstream(node) || !standings.has(node)).toSorted(),
  }

  const hasNoMemberlist = flags?.metadata === null
  if (hasNoMemberlist) return { ...common, ...buildStaticMemberView(model, { ...flags, node: '' }) }

  const index = new LiveMemberMetadataIndex()
  for (const name of live) {
    const metadata = isUpstream(name) ? null : (standings.get(name)?.metadata ?? UNRESTRICTED)
    index.set({ name, metadata })
  }
  return { ...common, ...index.buildView(new HealthCheckAggregator()) }
}
