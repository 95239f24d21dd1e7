// SPDX-License-Identifier: Apache-2.0
/** Runs one syncer for each PowerDNS or HAProxy Pod, so that a hanging Pod does not delay the others. */
import type { Clock, Timer } from '../../../../lib/clock.ts'
import { DnsOrHaproxyControlClient } from './dns-haproxy-control-client.ts'
import type { DnsOrHaproxyPod } from './dns-haproxy-pod-cache.ts'

/** Pushes the desired configuration to one PowerDNS or HAProxy Pod. */
export type DnsOrHaproxyPodSyncer = Readonly<{
  /** Why the last sync failed, or '' if it succeeded. */
  failure: string
  /** Stops syncing. The Pod keeps its current configuration. */
  close(): void
}>

/** Provides the Pods of the PowerDNS or HAProxy Deployment and the keys to connect to them. */
export type DnsOrHaproxyPodSource = Readonly<{
  /** Returns the Pods, or null if another fleet controller replica syncs them. */
  pods(): readonly DnsOrHaproxyPod[] | null
  /** Directory with the keys for the Pods' control ports. */
  keyDirectory: string
}>

type PodSyncerSetOptions<F> = Readonly<{
  servers: DnsOrHaproxyPodSource
  createSyncer(port: DnsOrHaproxyControlClient): F
  clock: Clock
  /** Called when `persistentFailure` is set or cleared. */
  onChange(): void
}>

const POLL_INTERVAL_MS = 100
/** Time for which a sync may fail before it is reported, because a restarting server needs some time. */
const FAILURE_GRACE_MS = 3000

/**
 * Runs one configuration syncer for each Pod of the PowerDNS or HAProxy Deployment, and reports sync failures that
 * persist.
 */
export class DnsOrHaproxySyncerManager<F extends DnsOrHaproxyPodSyncer> {
  /** Why clients may be served an outdated configuration, or '' if syncing works or has failed only briefly. */
  persistentFailure = ''
  readonly #options: PodSyncerSetOptions<F>
  /** Syncers, keyed by Pod name and address. */
  readonly #syncers = new Map<string, F>()
  #failingSinceMs: number | null = null
  #timer: Timer

  constructor(options: PodSyncerSetOptions<F>) {
    this.#options = options
    this.#timer = options.clock.after(0, () => this.#poll())
  }

  get all(): readonly F[] {
    return [...this.#syncers.values()]
  }

  close(): void {
    this.#timer.cancel()
    for (const syncer of this.#syncers.values()) syncer.close()
    this.#syncers.clear()
  }

  /** Starts a syncer for each new Pod, stops those of removed Pods, and collects their failures. */
  #poll(): void {
    const { servers, createSyncer, clock } = this.#options
    this.#timer = clock.after(POLL_INTERVAL_MS, () => this.#poll())

    const pods = servers.pods()
    const desired = new Map(pods?.map((pod) => [`${pod.name} (${pod.host})`, pod]))

    for (const [key, syncer] of this.#syncers) {
      if (desired.has(key)) continue
      syncer.close()
      this.#syncers.delete(key)
    }

    const results = [...desired].map(([key, { host, isReady }]) => {
      const syncer = this.#syncers.getOrInsertComputed(key, () =>
        createSyncer(new DnsOrHaproxyControlClient(host, servers.keyDirectory)),
      )
      return { isReady, reason: syncer.failure === '' ? '' : `Pod ${key}: ${syncer.failure}` }
    })

    const isSyncedByAnotherReplica = pods === null
    this.#recordFailure(isSyncedByAnotherReplica ? '' : selectFailure(results))
  }

  /** Records the current failure, or '' if there is none. It becomes persistent after the grace period. */
  #recordFailure(reason: string): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#failingSinceMs = reason === '' ? null : (this.#failingSinceMs ?? nowMs)

    const isFailing = this.#failingSinceMs !== null && nowMs - this.#failingSinceMs >= FAILURE_GRACE_MS
    const wasFailing = this.persistentFailure !== ''
    this.persistentFailure = isFailing ? reason : ''
    if (isFailing !== wasFailing) this.#options.onChange()
  }
}

/**
 * Returns the sync failure to report, or '' if there is none. An unready Pod, such as one on a lost node, has no
 * clients, so its failure matters only if no other Pod works.
 */
function selectFailure(pods: readonly Readonly<{ isReady: boolean; reason: string }>[]): string {
  const failing = pods.filter(({ reason }) => reason !== '')
  if (failing.length < pods.length) return failing.find(({ isReady }) => isReady)?.reason ?? ''
  return failing[0]?.reason ?? 'none of its Pods is running'
}
