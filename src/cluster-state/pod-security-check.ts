// SPDX-License-Identifier: Apache-2.0
/**
 * Detects that the speaker DaemonSet cannot create its Pods. On Talos and in hardened clusters, Pod Security admission
 * rejects them unless the namespace is labelled. Kubernetes reports this only in an event on the DaemonSet, which is
 * easy to miss.
 */

import type { CoreV1Event } from '@kubernetes/client-node'
import { SPEAKER_POD_LABEL_SELECTORS } from '../daemon/speaker-pods.ts'
import { formatRemediation, type Remediation } from '../findings/finding.ts'
import type { KubeApi } from '../kube/api.ts'
import { type ApiResource, EVENTS, PODS } from '../kube/api-resources.ts'
import { listPage } from '../kube/objects.ts'
import { type Clock, sleep } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Json } from '../lib/kube-json.ts'
import type { EventWrite } from '../lib/kube-object.ts'
import type { Log } from '../lib/log.ts'
import { quoteShellArgument } from '../lib/shell-argument.ts'
import type { NotAnnouncedStatus } from '../plan/not-announced-reason.ts'

/** Time for which the result is cached, because thousands of Services can become unannounced at once. */
const CACHE_TTL_MS = 10_000
/** Interval between checks while no speaker Pod exists. A replica without the Lease sends no requests. */
const POLL_INTERVAL_MS = 30_000
const FOLLOWER_POLL_INTERVAL_MS = 1000

export type PodSecurityCheckOptions = Readonly<{
  api: Pick<KubeApi, 'request'>
  namespace: string
  clock: Clock
  log: Log
}>

type PodCreationFailure = NotAnnouncedStatus & Readonly<{ remediation?: Remediation; daemonSet: string; uid: string }>

type EventReporter = Readonly<{ mayWrite(): boolean; writeEvent(event: EventWrite): Promise<void> }>

/** Detects and reports that speaker Pods cannot be created, typically because Pod Security admission rejects them. */
export class PodSecurityCheck {
  readonly #options: PodSecurityCheckOptions
  #cached: Readonly<{ failure: Promise<PodCreationFailure | null>; untilMs: number }> | null = null

  constructor(options: PodSecurityCheckOptions) {
    this.#options = options
  }

  /**
   * Returns why speaker Pods cannot be created, or null if a speaker Pod exists or no creation has failed. Throws
   * KubeError.
   */
  getCreationFailure(): Promise<PodCreationFailure | null> {
    const nowMs = this.#options.clock.monotonicMs()
    if (!this.#cached || nowMs >= this.#cached.untilMs) {
      const cached = { failure: this.#find(), untilMs: nowMs + CACHE_TTL_MS }
      this.#cached = cached
      // Do not cache a failed request.
      cached.failure.catch(() => {
        cached.untilMs = 0
      })
    }
    return this.#cached.failure
  }

  /**
   * Logs the Pod creation failure and records an event on the DaemonSet while this replica is the leader. Resolves when
   * a speaker Pod exists or `signal` aborts.
   */
  async report({ mayWrite, writeEvent }: EventReporter, signal: AbortSignal): Promise<void> {
    const { namespace, clock, log } = this.#options
    const waitForNextCheck = () => sleep(clock, mayWrite() ? POLL_INTERVAL_MS : FOLLOWER_POLL_INTERVAL_MS, signal)
    // The log and the Event are tracked separately, so that a failed Event write is retried without logging again.
    let loggedMessage = ''
    let recordedMessage = ''

    for (; !signal.aborted; await waitForNextCheck()) {
      if (!mayWrite()) continue

      try {
        const failure = await this.getCreationFailure()
        if (!failure && (await this.#hasSpeaker())) return
        if (!failure || failure.message === recordedMessage) continue

        const { daemonSet: name, uid, message } = failure
        if (message !== loggedMessage) {
          log.error(message, { event: 'speakersForbidden', object: `DaemonSet/${namespace}/${name}` })
        }
        loggedMessage = message

        const event = { type: 'Warning', reason: 'speakersForbidden', message } as const
        await writeEvent({ object: { kind: 'DaemonSet', namespace, name }, uid, ...event })
        recordedMessage = message
      } catch (error) {
        if (!(error instanceof OperationalError)) throw error
        log.debug?.('failed to check whether speaker Pods can be created', { error: error.message })
      }
    }
  }

  async #find(): Promise<PodCreationFailure | null> {
    if (await this.#hasSpeaker()) return null
    const query = { fieldSelector: 'reason=FailedCreate,involvedObject.kind=DaemonSet' }
    const events = await this.#list(EVENTS, query)
    return findSpeakerCreationFailure(events, this.#options.namespace)
  }

  async #hasSpeaker(): Promise<boolean> {
    for (const labelSelector of SPEAKER_POD_LABEL_SELECTORS) {
      const pods = await this.#list(PODS, { labelSelector, limit: '1' })
      if (pods.length > 0) return true
    }
    return false
  }

  async #list<T>(resource: ApiResource<T>, query: Readonly<Record<string, string>>): Promise<readonly T[]> {
    const { api, namespace } = this.#options
    return (await listPage(api, resource, { namespace, query })).items
  }
}

/**
 * Returns the latest failure to create a speaker Pod from the `FailedCreate` events of the DaemonSets in `namespace`,
 * or null if no event concerns a speaker. `hasSpeakers` means that speakers from before the failure are still running.
 * `isSurging` means that each of them waits for a successor beside it.
 */
export function findSpeakerCreationFailure(
  events: readonly Json<CoreV1Event>[],
  namespace: string,
  hasSpeakers = false,
  isSurging = false,
): PodCreationFailure | null {
  const event = events.findLast((candidate) => candidate?.involvedObject?.name?.endsWith('speaker'))
  if (event === undefined) return null

  const eventMessage = event.message ?? ''
  const daemonSet = event.involvedObject?.name ?? ''
  const forbidden = hasSpeakers ? 'new speaker Pods' : 'the speakers'
  const partialEffect = isSurging ? 'the rollout has stalled' : 'some nodes have none'
  const effect = hasSpeakers ? partialEffect : 'no address is announced'
  const remediation = {
    message: `Pod Security forbids ${forbidden}, so ${effect}.`,
    // Without a change of the DaemonSet, Kubernetes retries only after a backoff of up to 15 minutes.
    fix: `kubectl label namespace ${namespace} pod-security.kubernetes.io/enforce=privileged --overwrite && kubectl -n ${namespace} rollout restart daemonset/${quoteShellArgument(daemonSet)}`,
  }

  // The Event has no field that names the admission plugin. Any other message is shown as it is.
  const isPodSecurity = eventMessage.includes('PodSecurity')
  const message = isPodSecurity
    ? formatRemediation(remediation)
    : `No speaker Pod can be created, so ${effect}. Kubernetes says: ${eventMessage}`
  return {
    reason: 'speakersForbidden',
    message,
    ...(isPodSecurity && { remediation }),
    daemonSet,
    uid: event.involvedObject?.uid ?? '',
  }
}
