// SPDX-License-Identifier: Apache-2.0
/** Publishes the leading controller's report in a ConfigMap, when it changes and at a slow heartbeat. */

import {
  CONTROLLER_REPORT_CONFIG_MAP,
  CONTROLLER_REPORT_KEY,
  REPORT_INTERVAL_MS,
} from '../../cluster-state/controller-report.ts'
import { ConfigMapPublisher } from '../../daemon/configmap-publisher.ts'
import { RetryErrorLogger } from '../../daemon/retry-error-logger.ts'
import { type KubeApi, KubeError } from '../../kube/api.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import {
  buildControllerReport,
  listDiagnosedOtherServices,
  type ReportLookups,
  type ReportSources,
  runReportLookups,
} from './report-builder.ts'

export type ReportPublisherOptions = ReportSources &
  Readonly<{ api: Pick<KubeApi, 'request'>; namespace: string; mayWrite(): boolean; clock: Clock; log: Log }>

/**
 * Interval at which the caches are compared with the report. The comparison costs no request, and the interval limits
 * the write rate.
 */
const CHANGE_CHECK_INTERVAL_MS = 2000
/**
 * First delay after a failed lookup or write. It doubles up to the heartbeat interval. A new leader often finds its
 * webhooks unreachable only because its Pod is not ready yet, and that result must not stand for five minutes.
 */
const MIN_RETRY_DELAY_MS = 10_000
/** Interval at which the statuses of the control-plane speakers are fetched. */
const CONTROL_PLANE_INTERVAL_MS = 10_000

/**
 * Publishes the report until `signal` aborts. Call it when this controller becomes the leader.
 *
 * It works in rounds. A round runs the expensive lookups once, and then rewrites the report whenever the cached state
 * changes. It lasts REPORT_INTERVAL_MS, or only the retry delay if a lookup or a write has failed.
 */
export async function publishReports(options: ReportPublisherOptions, signal: AbortSignal): Promise<void> {
  const { clock } = options
  const writer = new ReportWriter(options)
  let retryDelayMs = MIN_RETRY_DELAY_MS

  while (!signal.aborted) {
    const accessProblemsAtStart = options.view.getAccessProblems()
    const lookups = await runReportLookups(options, { refresh: true })
    const roundStartMs = clock.monotonicMs()

    let hasFailed = shouldRepeatLookupsSoon(lookups)
    let isWritable = true
    while (!signal.aborted) {
      const roundMs = hasFailed ? retryDelayMs : REPORT_INTERVAL_MS
      if (clock.monotonicMs() - roundStartMs >= roundMs) break

      // After a failed write, nothing is written until the next round.
      if (isWritable) isWritable = await writer.writeIfChanged(lookups)
      if (!isWritable) hasFailed = true
      await sleep(clock, CHANGE_CHECK_INTERVAL_MS, signal)

      // A permission that was restored may be what the failed request needed.
      if (hasFailed && options.view.getAccessProblems() !== accessProblemsAtStart) break
    }

    retryDelayMs = hasFailed ? Math.min(2 * retryDelayMs, REPORT_INTERVAL_MS) : MIN_RETRY_DELAY_MS
  }
}

/**
 * Returns whether the lookups should be repeated soon: one of them has failed, or has found that the admission policy
 * is not enforced, that the speakers lack a permission, or that the webhooks are unreachable.
 */
function shouldRepeatLookupsSoon({
  kubeProxy,
  obsoleteKinds,
  webhookError,
  speakerAccess,
  isGuardEnforced,
}: ReportLookups): boolean {
  if (isGuardEnforced && ('error' in isGuardEnforced || isGuardEnforced.value === false)) return true
  if ('error' in speakerAccess || speakerAccess.value.length > 0) return true
  if ('error' in webhookError || webhookError.value !== null) return true
  return 'error' in kubeProxy || 'error' in obsoleteKinds
}

/** Writes the report to its ConfigMap, and skips a write that would change nothing. */
class ReportWriter {
  readonly #options: ReportPublisherOptions
  readonly #errorLog: RetryErrorLogger
  readonly #publisher: ConfigMapPublisher<string>
  #writtenInputs: readonly unknown[] = []

  constructor(options: ReportPublisherOptions) {
    this.#options = options
    this.#errorLog = new RetryErrorLogger(options.log, 'failed to publish the report for the CLI')
    this.#publisher = new ConfigMapPublisher({
      ...options,
      name: CONTROLLER_REPORT_CONFIG_MAP,
      fieldManager: 'metallb-controller',
      encode: (text) => ({ data: { [CONTROLLER_REPORT_KEY]: text } }),
    })
  }

  /**
   * Publishes the report if this replica is the leader and an input has changed. Returns false only if a write was
   * attempted and failed.
   */
  async writeIfChanged(lookups: ReportLookups): Promise<boolean> {
    const { view, certificate, mayWrite } = this.#options
    const controlPlane = await view.readControlPlane?.(CONTROL_PLANE_INTERVAL_MS)
    // Each reload of the configuration creates a new list of problems, so its identity reveals any changed object.
    const inputs = [
      lookups,
      controlPlane,
      view.configuration.problems,
      certificate()?.endMs,
      view.getFindings(),
      listDiagnosedOtherServices(view)?.join(),
    ]
    const isUnchanged = inputs.every((input, index) => input === this.#writtenInputs[index])
    if (!mayWrite() || isUnchanged) return true

    const text = JSON.stringify(buildControllerReport(this.#options, lookups, controlPlane))
    try {
      await this.#publisher.publish(text)
    } catch (error) {
      if (!(error instanceof KubeError)) throw error
      if (mayWrite()) this.#errorLog.report(error)
      return false
    }

    this.#errorLog.reset()

    // `publish` skips the write if this replica is no longer the leader.
    if (this.#publisher.stored === text) this.#writtenInputs = inputs
    return true
  }
}
