// SPDX-License-Identifier: Apache-2.0
/** Keeps a filler for each Pod of PowerDNS or HAProxy, so that a Pod which hangs delays no other Pod. */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { ControlPort } from './control-port.ts'
import type { ServerPod } from './server-pods.ts'

/** Brings what was decided into one Pod. */
export type Filler = Readonly<{
  /** Why its last attempt has failed; '': it has not. */
  failure: string
  /** The Pod keeps what it has. */
  close(): void
}>

/** The Pods of one Deployment. */
export type Servers = Readonly<{
  /** Null: another replica of the fleet controller fills them. */
  pods(): readonly ServerPod[] | null
  /** Has the keys of their control ports. */
  keyDirectory: string
}>

type FillersOptions<F> = Readonly<{
  servers: Servers
  open(port: ControlPort): F
  clock: Clock
  /** `complaint` begins or ends. */
  onChange(): void
}>

const LOOK_MS = 100
/** A server that starts again needs some time. Before that, a failure is no news. */
const PATIENCE_MS = 3000

export class Fillers<F extends Filler> {
  /** Why clients may not get what was decided; '': they do, or the failure is new. */
  complaint = ''
  readonly #options: FillersOptions<F>
  /** By name and address of the Pod. */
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

/** A Pod that is not ready, such as that of a lost node, has no clients. It only matters if no other Pod works. */
function worstOf(pods: readonly Readonly<{ isReady: boolean; why: string }>[]): string {
  const failing = pods.filter(({ why }) => why !== '')
  if (failing.length < pods.length) return failing.find(({ isReady }) => isReady)?.why ?? ''
  return failing[0]?.why ?? 'none of its Pods runs'
}
