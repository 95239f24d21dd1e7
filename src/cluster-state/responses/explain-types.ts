// SPDX-License-Identifier: Apache-2.0
/** Input and result types shared by the modules that implement `metallb explain`. */

import type { ExplainResponse, ExplainStep } from '../../diagnostics/explain-response.ts'
import type { ServiceAnnouncer, ServiceStatusRow, StatusResponse } from '../../diagnostics/status-response.ts'
import type { ObjectLabel } from '../../findings/finding.ts'
import type { RecentLogBuffer } from '../../server/recent-log-buffer.ts'
import type { StatusSources } from '../status-sources.ts'
import type { StatusWithSymptoms } from './status-and-doctor-responses.ts'

/**
 * Builds the step about the hosts that replied to a probe for the queried address. `users` are the Services that have
 * the address, and `vipOwners` the nodes that own it as the VIP of the API server.
 */
export type AddressProbeExplainer = (users: readonly ServiceStatusRow[], vipOwners?: readonly string[]) => ExplainStep

/** The data sources that `metallb explain` uses. */
export type ExplainInputs = Pick<
  StatusSources,
  'view' | 'cluster' | 'certificate' | 'listNetworkPolicies' | 'mayHavePluginPolicies' | 'fetchEndpoints' | 'l2Statuses'
> &
  Readonly<{
    history: Pick<RecentLogBuffer, 'findEntries'>
    explainProbe?: AddressProbeExplainer | null
    /** The status of these sources, if the caller has computed it already. */
    prebuiltStatus?: StatusWithSymptoms | undefined
  }>

/** The data sources that `metallb explain` uses, together with the cluster status computed from them. */
export type ExplainContext = ExplainInputs & Readonly<{ status: StatusResponse }>

/**
 * The `metallb explain` report for one object.
 *
 * `concerns` lists the objects whose diagnostic findings are included in the response; the response reports a problem
 * only if there are findings. If `network` is set, the response also includes what speakers found about the network of
 * that pool, restricted to the nodes in `announcers` if they are given.
 */
export type Explanation = Pick<
  ExplainResponse,
  'summary' | 'headline' | 'code' | 'since' | 'steps' | 'history' | 'remediation'
> &
  Readonly<{ concerns: readonly ObjectLabel[]; network?: ExplainedObjectPool | undefined }>

/** The pool of the object that `metallb explain` describes and, optionally, the nodes that announce its addresses. */
export type ExplainedObjectPool = Readonly<{ pool: string | null; announcers?: readonly ServiceAnnouncer[] | null }>
