// SPDX-License-Identifier: Apache-2.0
/** Defines what an optional feature can add to `status`, `doctor` and `explain`. features.ts lists the features. */

import type { FullSnapshot } from '../../diagnostics/checks/check.ts'
import type { RunningSpeakers, SpeakerPod } from '../../diagnostics/cluster-facts.ts'
import type { FeatureChecks } from '../../diagnostics/doctor-checks.ts'
import type { ExplainStep } from '../../diagnostics/explain-response.ts'
import type { ClusterOverview, ServiceStatusRow, StatusResponse } from '../../diagnostics/status-response.ts'
import type { SpeakerStanding } from '../../findings/speaker-standing.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import type { ConfigurationState } from '../../model/configuration-state.ts'
import type { Pool } from '../../model/pool/pool.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import type { Service } from '../../model/service/service-types.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import type { StatusSources } from '../status-sources.ts'

/** The export of src/features/NAME/diagnostics.ts. */
export type DiagnosticsFeature = FeatureChecks &
  Readonly<{
    /** Returns the feature's fields of the overview. Not called while the speakers' reports are unreadable. */
    summarize?(reports: SpeakerReports): Partial<ClusterOverview>
    /** Adds the input of the feature's checks, and whatever depends on the complete overview. */
    extendSnapshot?(snapshot: FullSnapshot, sources: StatusSources): FullSnapshot | Promise<FullSnapshot>
    /** Returns the feature's section of `metallb status`, or null if it has nothing to show. */
    formatSection?(
      overview: ClusterOverview,
    ): Readonly<{ title: string; summary: string; rest: readonly string[] }> | null
    /** Returns remarks for `metallb doctor`. */
    listRemarks?(overview: ClusterOverview): readonly string[]
    /** Returns steps about how traffic reaches a Service. They precede the step about its Pods. */
    explainPath?(explained: ExplainedService): readonly ExplainStep[]
    /** Returns steps that apply only to an announced Service. They follow the step about its Pods. */
    explainAnnounced?(explained: ExplainedService): readonly ExplainStep[]
    /** Returns steps about a node that can announce on Layer 2. `state` is its speaker's report. */
    explainLayer2Node?(
      state: ConfigurationState,
      standing: SpeakerStanding | undefined,
      pod: SpeakerPod | undefined,
    ): readonly ExplainStep[]
    /** Returns steps about a node that can announce at all. They follow those about Layer 2. */
    explainNode?(state: ConfigurationState, view: StatusSources['view']): readonly ExplainStep[]
    /** Returns steps about a pool. `ads` are its advertisements. */
    explainPool?(
      pool: Pool,
      status: StatusResponse,
      ads: readonly Readonly<{ kind: string; nodes: ReadonlySet<string> }>[],
    ): readonly ExplainStep[]
  }>

/** The speakers' ConfigurationStates, and what is needed to tell which of them still apply. */
type SpeakerReports = Pick<ClusterOverview, 'nodes' | 'services'> &
  Readonly<{ states: readonly ConfigurationState[]; model: ConfigModel | null; speakers: RunningSpeakers | null }>

type ExplainedService = Readonly<{
  service: Service
  row: ServiceStatusRow
  status: StatusResponse
  /** Null if the endpoints are unknown. `endpoints` then has an endpoint on every node. */
  knownEndpoints: readonly Endpoint[] | null
  endpoints: readonly Endpoint[]
  /** Null without a valid configuration. */
  clusterState: ClusterState | null
  /** Null if the ConfigurationStates are unreadable. */
  states: readonly ConfigurationState[] | null
}>
