// SPDX-License-Identifier: Apache-2.0
/**
 * Exports the metallb_k8s_client_* metrics of the controller and the speaker under MetalLB's names. They describe the
 * Kubernetes objects that the daemon receives.
 */
import type { MetricRegistry } from '../lib/metric-registry.ts'
import type { ConfigStore } from './config-store.ts'

export type K8sClientMetricsSource = Readonly<{
  /** Returns the cumulative number of errors in the received objects. Each error is counted when it first appears. */
  getErrorCount(): number
  configuration: Pick<ConfigStore, 'model' | 'problems' | 'listReportedProblems' | 'updates'>
  /**
   * The name of a speaker's node. A speaker's metrics cover only the errors in its ConfigurationState. The controller
   * omits this field. Its metrics cover all errors, so that the alert fires for each of them.
   */
  node?: string
}>

/**
 * Registers the metallb_k8s_client_* metrics. An alert on `config_stale_bool` fires while the last valid configuration
 * is used instead of an invalid one.
 */
export function registerK8sClientMetrics(
  metrics: MetricRegistry,
  { getErrorCount, configuration, node }: K8sClientMetricsSource,
): void {
  const listProblems = () => (node === undefined ? configuration.problems : configuration.listReportedProblems(node))
  const hasErrors = () => listProblems().some(({ severity }) => severity === 'error')

  metrics
    .counter('metallb_k8s_client_updates_total', 'Number of Kubernetes object updates that have been processed.')
    .setCollector(() => [[{}, configuration.updates]])
  metrics
    .counter('metallb_k8s_client_update_errors_total', 'Number of errors caused by Kubernetes object updates.')
    .setCollector(() => [[{}, getErrorCount()]])
  metrics
    .gauge('metallb_k8s_client_config_loaded_bool', '1 once a valid configuration was loaded.')
    .setCollector(() => [[{}, configuration.model === null ? 0 : 1]])
  metrics
    .gauge('metallb_k8s_client_config_stale_bool', '1 if the current configuration has errors and is not in use.')
    .setCollector(() => [[{}, hasErrors() ? 1 : 0]])
}
