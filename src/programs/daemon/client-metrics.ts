// SPDX-License-Identifier: Apache-2.0
/** The metrics metallb_k8s_client_* of both daemons, with MetalLB's names: counts of the objects that they receive. */
import type { Metrics } from '../../lib/metrics.ts'
import type { Configuration } from './configuration.ts'

export type ClientReadings = Readonly<{
  /** Number of errors in these objects; each counts when it appears. */
  errors(): number
  configuration: Pick<Configuration, 'model' | 'problems' | 'problemsOf' | 'updates'>
  /** The node of a speaker. Its errors are those of its ConfigurationState; a controller has all, for the alert. */
  node?: string
}>

/** Registers them. An alert on `config_stale_bool` fires while the last valid configuration replaces a wrong one. */
export function registerClientMetrics(metrics: Metrics, { errors, configuration, node }: ClientReadings): void {
  const problems = () => (node === undefined ? configuration.problems : configuration.problemsOf(node))
  metrics
    .counter('metallb_k8s_client_updates_total', 'Changes of Kubernetes objects that were taken.')
    .readFrom(() => [[{}, configuration.updates]])
  metrics
    .counter('metallb_k8s_client_update_errors_total', 'Errors that changes of Kubernetes objects brought.')
    .readFrom(() => [[{}, errors()]])
  metrics
    .gauge('metallb_k8s_client_config_loaded_bool', '1 once a valid configuration was loaded.')
    .readFrom(() => [[{}, Number(configuration.model !== null)]])
  metrics
    .gauge('metallb_k8s_client_config_stale_bool', '1 while the configuration there is has errors and is not in use.')
    .readFrom(() => [[{}, Number(problems().some(({ severity }) => severity === 'error'))]])
}
