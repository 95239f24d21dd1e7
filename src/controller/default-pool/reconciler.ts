// SPDX-License-Identifier: Apache-2.0
/** Keeps the default pool and its L2Advertisement in line with `--addresses` while this replica is the leader. */

import { isDeepStrictEqual } from 'node:util'
import type { ClusterView } from '../../cluster-state/cluster-view.ts'
import { getSeverity } from '../../findings/catalogue.ts'
import type { ControllerFinding, ControllerTopic } from '../../findings/controller-findings.ts'
import { createWarningEvent } from '../../ipam/validate-existing-addresses.ts'
import { type KubeApi, KubeError } from '../../kube/api.ts'
import { IP_ADDRESS_POOLS } from '../../kube/api-resources.ts'
import { createObject, patchObject, type RequestOptions } from '../../kube/objects.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import { MANAGED_BY } from '../../model/config/managed-by.ts'
import { listAddressesInUse } from './addresses-in-use.ts'
import {
  buildNotAppliedWarning,
  DEFAULT_POOL_NAME,
  type DefaultPoolWrite,
  findDefaultObject,
  type KeyedWarning,
  planDefaultPool,
  readAddresses,
} from './plan.ts'

export type DefaultPoolOptions = Readonly<{
  /** The entries of `--addresses`. They may be invalid, which is reported as a warning. */
  addresses: readonly string[]
  view: Pick<ClusterView, 'configuration' | 'services' | 'reservationStore'>
  api: Pick<KubeApi, 'request'>
  mayWrite(): boolean
  writeEvent(event: EventWrite): Promise<void>
  /** Receives all current warnings whenever they change. */
  setFindings(topic: ControllerTopic, findings: readonly ControllerFinding[]): void
  clock: Clock
  log: Log
}>

/**
 * Interval at which the caches are compared with the flag, which costs no request. It is shorter than the grace period
 * after a pool change (guards/pool-change-grace-period.ts), so a range is restored before a Service loses its address.
 */
const CHECK_INTERVAL_MS = 1000
/**
 * Delay after a write, during which the informer usually delivers the written object. A write that is planned from an
 * older cache fails with a conflict.
 */
const AFTER_WRITE_DELAY_MS = 100
/**
 * Time for which the pool's former address ranges are remembered after an update. An allocation from those ranges may
 * have been under way during the update.
 */
const PREVIOUS_ADDRESSES_TTL_MS = 3000
/** Time for which writes may fail unreported, because the webhooks may still be starting during the installation. */
const FAILURE_GRACE_MS = 15_000
const SLOW_RETRY_INTERVAL_MS = 10_000
/** Timeout of a write. It allows for the 10 s that the API server waits before it ignores an unreachable webhook. */
const WRITE_TIMEOUT_MS = 30_000

/**
 * Reconciles the default pool and its L2Advertisement until `signal` aborts. Call it at the start of a leadership term.
 */
export async function reconcileDefaultPool(options: DefaultPoolOptions, signal: AbortSignal): Promise<void> {
  const reconciler = new DefaultPoolReconciler(options)
  while (!signal.aborted) await sleep(options.clock, await reconciler.reconcile(signal), signal)
}

/** Holds the state of one leadership term. */
class DefaultPoolReconciler {
  readonly #options: DefaultPoolOptions
  /** The pool's entries before its latest update, and the monotonic time until which they are remembered. */
  #previous = { addresses: [] as readonly string[], untilMs: 0 }
  #failingSinceMs: number | null = null
  /** The findings last passed to `setFindings`; null before the first report. */
  #published: readonly ControllerFinding[] | null = null
  /** Keys of the current warnings that have been logged. */
  #logged: ReadonlySet<string> = new Set()
  /** Keys of the current warnings that have been recorded as Events. */
  #recorded = new Set<string>()

  constructor(options: DefaultPoolOptions) {
    this.#options = options
  }

  /** Sends at most one write, and returns the delay in milliseconds until the next call. */
  async reconcile(signal: AbortSignal): Promise<number> {
    const { addresses, view, clock, mayWrite } = this.#options
    if (!mayWrite()) return CHECK_INTERVAL_MS

    const { write, warnings } = planDefaultPool({
      addresses,
      configuration: view.configuration,
      previousAddresses: clock.monotonicMs() < this.#previous.untilMs ? this.#previous.addresses : [],
      listAddressesInUse: () => listAddressesInUse(view),
    })
    const error = write ? await this.#write(write, signal) : null
    if (signal.aborted) return 0

    // A failed write is retried quickly and silently at first. Later it is reported and retried slowly.
    if (write && error) {
      this.#failingSinceMs ??= clock.monotonicMs()
      if (clock.monotonicMs() - this.#failingSinceMs < FAILURE_GRACE_MS) return CHECK_INTERVAL_MS

      const reason = `${write.resource.kind} ${DEFAULT_POOL_NAME} cannot be written: ${error.reason}`
      await this.#report([{ ...buildNotAppliedWarning(reason), key: error.kind.code }, ...warnings])
      return SLOW_RETRY_INTERVAL_MS
    }

    this.#failingSinceMs = null

    // The warnings are reported only when no write is left to do.
    if (write) return AFTER_WRITE_DELAY_MS

    await this.#report(warnings)
    return CHECK_INTERVAL_MS
  }

  /**
   * Sends the write, and returns its error or null on success. A write to the pool also saves the pool's former ranges
   * in `#previous`.
   */
  async #write(write: DefaultPoolWrite, signal: AbortSignal): Promise<KubeError | null> {
    const { api, view, clock, log } = this.#options
    const { namespace } = view.configuration
    const { resource, spec, resourceVersion } = write
    const object = `${resource.kind}/${namespace}/${DEFAULT_POOL_NAME}`
    const addressesBeforeWrite = readAddresses(findDefaultObject(view.configuration, resource))

    try {
      await writeObject(api, write, { namespace, timeoutMs: WRITE_TIMEOUT_MS, signal })
      log.info(`${resourceVersion === null ? 'created' : 'updated'} from --addresses`, { object, details: spec })
      return null
    } catch (error) {
      if (!(error instanceof KubeError)) throw error
      log.debug?.('failed to apply --addresses, will be retried', { object, error: error.message })
      return error
    } finally {
      // An allocation from the pool's former ranges may be under way, so the next plans must still consider them. This
      // also holds after a failure, because a request that has timed out may have been applied nevertheless.
      if (resource === IP_ADDRESS_POOLS) {
        this.#previous = { addresses: addressesBeforeWrite, untilMs: clock.monotonicMs() + PREVIOUS_ADDRESSES_TTL_MS }
      }
    }
  }

  /**
   * Reports the current warnings as findings for the CLI, in the log and as Events. A warning is logged and recorded
   * once for as long as it persists. An Event that could not be written is tried again by the next call.
   */
  async #report(warnings: readonly KeyedWarning[]): Promise<void> {
    const { view, log, setFindings, writeEvent } = this.#options
    const published = warnings.map(
      ({ code, message }): ControllerFinding => ({
        code,
        severity: getSeverity(code),
        message,
        fix: '',
        concerns: [`IPAddressPool ${DEFAULT_POOL_NAME}`],
      }),
    )
    if (!isDeepStrictEqual(published, this.#published)) setFindings('defaultPool', published)
    this.#published = published

    const object = { kind: IP_ADDRESS_POOLS.kind, namespace: view.configuration.namespace, name: DEFAULT_POOL_NAME }
    for (const { code, message } of warnings.filter(({ key }) => !this.#logged.has(key))) {
      log.warn(message, { event: code, object: `${object.kind}/${object.namespace}/${object.name}` })
    }
    this.#logged = new Set(warnings.map(({ key }) => key))

    // A warning that has ended is forgotten, so that it gets a new Event if it returns.
    this.#recorded = this.#recorded.intersection(this.#logged)

    for (const { key, code, message } of warnings.filter((warning) => !this.#recorded.has(warning.key))) {
      const uid = findDefaultObject(view.configuration, IP_ADDRESS_POOLS)?.metadata.uid
      const event =
        code === 'defaultPoolRangeInUse'
          ? createWarningEvent('defaultPoolRangeInUse', message)
          : createWarningEvent('defaultPoolNotApplied', message)

      try {
        await writeEvent({ object, ...event, ...(uid !== undefined && { uid }) })
        this.#recorded.add(key)
      } catch (error) {
        if (!(error instanceof OperationalError)) throw error
        log.debug?.('failed to record an Event about the default pool, will be retried', { error: error.message })
      }
    }
  }
}

/** Fails if the object has appeared or changed since the plan, so it never overwrites a user's object. */
function writeObject(
  api: Pick<KubeApi, 'request'>,
  write: DefaultPoolWrite,
  options: RequestOptions,
): Promise<unknown> {
  const { resource, spec, resourceVersion } = write
  const name = DEFAULT_POOL_NAME
  if (resourceVersion !== null) {
    return patchObject(api, resource, { ...options, name, patch: { metadata: { resourceVersion }, spec } })
  }

  const metadata = { namespace: options.namespace, name, labels: { [MANAGED_BY.key]: MANAGED_BY.value } }
  return createObject(api, resource, { ...options, object: { metadata, spec } })
}
