// SPDX-License-Identifier: Apache-2.0
/**
 * Detects that the speaker DaemonSet cannot create its Pods. On Talos and in hardened clusters, Pod Security admission
 * rejects them unless the namespace is labelled. Kubernetes reports this only in an event on the DaemonSet, which is
 * easy to miss.
 */
import { type Remedy, sentenceFor } from '../../advice/finding.ts'
import type { KubeApi } from '../../kube/api.ts'
import { EVENTS, PODS, pathOf } from '../../kube/resource.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import type { EventWrite } from '../../lib/object.ts'
import { listAt, textAt } from '../../lib/unchecked.ts'
import type { Unannounced } from '../../plan/unannounced.ts'
import { SPEAKER_SELECTORS } from '../daemon/speaker-pods.ts'

/** Time for which the result is cached, because thousands of Services can become unannounced at once. */
const FRESH_MS = 10_000
/** Interval between checks while no speaker Pod exists. A replica without the Lease sends no requests. */
const LOOK_MS = 30_000
const FOLLOWING_MS = 1000

export type BarredSpeakersOptions = Readonly<{
  api: Pick<KubeApi, 'request'>
  namespace: string
  clock: Clock
  log: Log
}>

type Obstacle = Unannounced & Readonly<{ remedy?: Remedy; daemonSet: string; uid: string }>

type Reporting = Readonly<{ mayWrite(): boolean; writeEvent(event: EventWrite): Promise<void> }>

/** Detects and reports that speaker Pods cannot be created, typically because Pod Security admission rejects them. */
export class BarredSpeakers {
  readonly #options: BarredSpeakersOptions
  #known: Readonly<{ obstacle: Promise<Obstacle | null>; untilMs: number }> | null = null

  constructor(options: BarredSpeakersOptions) {
    this.#options = options
  }

  /** Returns why speaker Pods cannot be created, or null if one exists or no creation has failed. Throws KubeError. */
  obstacle(): Promise<Obstacle | null> {
    const nowMs = this.#options.clock.monotonicMs()
    if (!this.#known || nowMs >= this.#known.untilMs) {
      const known = { obstacle: this.#find(), untilMs: nowMs + FRESH_MS }
      this.#known = known
      known.obstacle.catch(() => (known.untilMs = 0)) // Do not cache a failed request.
    }
    return this.#known.obstacle
  }

  /**
   * Logs the Pod creation failure and records an event on the DaemonSet while this replica is the leader. Resolves when
   * a speaker Pod exists or `signal` aborts.
   */
  async report({ mayWrite, writeEvent }: Reporting, signal: AbortSignal): Promise<void> {
    const { namespace, clock, log } = this.#options
    let [logged, told] = ['', '']
    for (; !signal.aborted; await sleep(clock, mayWrite() ? LOOK_MS : FOLLOWING_MS, signal)) {
      if (!mayWrite()) continue
      try {
        const obstacle = await this.obstacle()
        if (!obstacle && (await this.#hasSpeaker())) return
        if (!obstacle || obstacle.message === told) continue
        const { daemonSet: name, uid, message } = obstacle
        if (message !== logged)
          log.error(message, { event: 'speakersForbidden', object: `DaemonSet/${namespace}/${name}` })
        logged = message
        const event = { type: 'Warning', reason: 'speakersForbidden', message } as const
        await writeEvent({ object: { kind: 'DaemonSet', namespace, name }, uid, ...event })
        told = message
      } catch (thrown) {
        if (!(thrown instanceof Fault)) throw thrown
        log.debug?.('whether speakers may run is not known', { error: thrown.message })
      }
    }
  }

  async #find(): Promise<Obstacle | null> {
    if (await this.#hasSpeaker()) return null
    const query = { fieldSelector: 'reason=FailedCreate,involvedObject.kind=DaemonSet' }
    const events = listAt(await this.#list(EVENTS, query), 'items')
    return obstacleIn(events, this.#options.namespace)
  }

  async #hasSpeaker(): Promise<boolean> {
    for (const labelSelector of SPEAKER_SELECTORS) {
      if (listAt(await this.#list(PODS, { labelSelector, limit: '1' }), 'items').length > 0) return true
    }
    return false
  }

  #list(resource: typeof PODS, query: Readonly<Record<string, string>>): Promise<unknown> {
    const { api, namespace } = this.#options
    return api.request({ method: 'GET', path: pathOf(resource, { namespace }), query })
  }
}

/**
 * Returns the latest failure to create a speaker Pod from the `FailedCreate` events of the DaemonSets in `namespace`,
 * or null if no event concerns a speaker.
 */
export function obstacleIn(events: readonly unknown[], namespace: string): Obstacle | null {
  const event = events.findLast((one) => textAt(one, 'involvedObject', 'name').endsWith('speaker'))
  if (event === undefined) return null
  const [said, daemonSet] = [textAt(event, 'message'), textAt(event, 'involvedObject', 'name')]
  const isSecurity = said.includes('PodSecurity')
  const remedy = {
    message: 'Pod Security forbids the speakers, so nobody announces anything',
    fix: `kubectl label namespace ${namespace} pod-security.kubernetes.io/enforce=privileged`,
  }
  const message = isSecurity ? sentenceFor(remedy) : `no speaker can be created, so nobody announces anything: ${said}`
  return {
    reason: 'speakersForbidden',
    message,
    ...(isSecurity && { remedy }),
    daemonSet,
    uid: textAt(event, 'involvedObject', 'uid'),
  }
}
