// SPDX-License-Identifier: Apache-2.0
/** Runs one syncer for each PowerDNS or HAProxy Pod, so that a hanging Pod does not delay the others. */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { ControlPort } from './control-port.ts'
import type { ServerPod } from './server-pods.ts'

/** Pushes the desired configuration to one PowerDNS or HAProxy Pod. */
export type Filler = Readonly<{
  /** Why the last sync failed, or '' if it succeeded. */
  failure: string
  /** Stops syncing. The Pod keeps its current configuration. */
  close(): void
}>

/** Provides the Pods of the PowerDNS or HAProxy Deployment and the keys to connect to them. */
export type Servers = Readonly<{
  /** Returns the Pods, or null if another fleet controller replica syncs them. */
  pods(): readonly ServerPod[] | null
  /** Directory with the keys for the Pods' control ports. */
  keyDirectory: string
}>

type FillersOptions<F> = Readonly<{
  servers: Servers
  open(port: ControlPort): F
  clock: Clock
  /** Called when `persistentFailure` is set or cleared. */
  onChange(): void
}>

const LOOK_MS = 100
/** Time for which a sync may fail before it is reported, because a restarting server needs some time. */
const PATIENCE_MS = 3000

/** Creates and closes a syncer for each Pod of a Deployment, and reports sync failures that persist. */
export class Fillers<F extends Filler> {
  /** Why clients may be served an outdated configuration, or '' if syncing works or has failed only briefly. */
  complaint = ''
  readonly #options: FillersOptions<F>
  /** Syncers, keyed by Pod name and address. */
  readonly #open = new Map<string, F>()
  #failingSinceMs: number | null = null
  #timer: Timer

  constructor(options: FillersOptions<F>) {
    this.#options = options
    this.#timer = options.clock.after(0, () => this.#look())
  }

  get all(): readonly F[] {
    return [...this.#open.values()]
  }

  close(): void {
    this.#timer.cancel()
    for (const filler of this.#open.values()) filler.close()
    this.#open.clear()
  }

  #look(): void {
    const { servers, open, clock } = this.#options
    this.#timer = clock.after(LOOK_MS, () => this.#look())
    const pods = servers.pods()
    const wanted = new Map(pods?.map((pod) => [`${pod.name} (${pod.host})`, pod]))
    for (const [key, filler] of this.#open) {
      if (wanted.has(key)) continue
      filler.close()
      this.#open.delete(key)
    }
    const found = [...wanted].map(([key, { host, isReady }]) => {
      const filler = this.#open.get(key) ?? open(new ControlPort(host, servers.keyDirectory))
      this.#open.set(key, filler)
      return { isReady, why: filler.failure && `Pod ${key}: ${filler.failure}` }
    })
    this.#note(pods ? worstOf(found) : '')
  }

  #note(why: string): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#failingSinceMs = why === '' ? null : (this.#failingSinceMs ?? nowMs)
    const isFailing = this.#failingSinceMs !== null && nowMs - this.#failingSinceMs >= PATIENCE_MS
    const wasFailing = this.complaint !== ''
    this.complaint = isFailing ? why : ''
    if (isFailing !== wasFailing) this.#options.onChange()
  }
}

/**
 * Returns the sync failure to report, or '' if there is none. An unready Pod, such as one on a lost node, has no
 * clients, so its failure matters only if no other Pod works.
 */
function worstOf(pods: readonly Readonly<{ isReady: boolean; why: string }>[]): string {
  const failing = pods.filter(({ why }) => why !== '')
  if (failing.length < pods.length) return failing.find(({ isReady }) => isReady)?.why ?? ''
  return failing[0]?.why ?? 'none of its Pods runs'
}
