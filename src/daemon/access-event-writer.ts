// SPDX-License-Identifier: Apache-2.0
/**
 * Reports a daemon's access problems in an Event while the daemon cannot write its ConfigurationState. Events and
 * ConfigurationStates need different roles, so the loss of one role or binding can always be reported.
 */

import {
  ACCESS_EVENT_ANNOTATION,
  ACCESS_EVENT_REASON,
  ACCESS_EVENT_RENEWAL_MS,
  ACCESS_RESTORED_REASON,
  type AccessProblem,
  type AccessReport,
  buildAccessFindings,
} from '../findings/access-problems.ts'
import { hasKubeErrorCode, type KubeApi, KubeError } from '../kube/api.ts'
import { CONFIGURATION_STATES, EVENTS } from '../kube/api-resources.ts'
import { getApiVersion } from '../kube/api-versions.ts'
import { createObject, patchObject } from '../kube/objects.ts'
import type { Clock } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'
import { formatApiTime } from '../lib/time-format.ts'

export type AccessEventWriterOptions = Omit<AccessReport, 'problems'> &
  Readonly<{
    api: Pick<KubeApi, 'request'>
    namespace: string
    /** The name of the daemon's Pod, or '' if it is unknown. */
    podName: string
    clock: Clock
    log: Log
  }>

const MAX_MESSAGE_LENGTH = 1000

/** Keeps one Event up to date. Its name is fixed, so that a restarted container continues with the same Event. */
export class AccessEventWriter {
  readonly #options: AccessEventWriterOptions
  #written: readonly AccessProblem[] = []
  #writtenAtMs = 0

  constructor(options: AccessEventWriterOptions) {
    this.#options = options
  }

  /**
   * Writes the Event if the problems cannot be reported in the daemon's ConfigurationState. Once written, the Event is
   * kept current until no problem remains. `isStateOwner` is false for a controller that does not hold the Lease, and
   * for a fleet controller. A failed write is repeated by the next call.
   */
  async update(problems: readonly AccessProblem[], { isStateOwner = true } = {}): Promise<void> {
    const { clock, log } = this.#options
    const lacksAccessToState = problems.some(({ subject }) => subject.includes(CONFIGURATION_STATES.plural))
    const isMissingFromState = problems.length > 0 && (lacksAccessToState || !isStateOwner)
    const doesEventListProblems = this.#written.length > 0
    const isNeeded = doesEventListProblems || isMissingFromState

    const isCurrent = problems === this.#written && clock.monotonicMs() - this.#writtenAtMs < ACCESS_EVENT_RENEWAL_MS
    if (!isNeeded || isCurrent) return

    try {
      await this.#write(problems)
      this.#written = problems
      this.#writtenAtMs = clock.monotonicMs()
    } catch (thrown) {
      if (!(thrown instanceof KubeError)) throw thrown
      log.debug?.('cannot write the Event about access problems', { error: thrown.message })
    }
  }

  /**
   * Creates or updates the Event. It is attached to the daemon's Pod, or to its ConfigurationState if the Pod is
   * unknown. Without problems, it reports that access is restored.
   */
  async #write(problems: readonly AccessProblem[]): Promise<void> {
    const { api, namespace, component, node, podName, clock } = this.#options
    const stateName = node ? `speaker-${node}` : component
    const involved = podName === '' ? { kind: 'ConfigurationState', name: stateName } : { kind: 'Pod', name: podName }
    const name = `${involved.name}.api-access`
    const messages = buildAccessFindings([{ component, node, problems }]).map(({ message }) => message)

    const body = {
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name, namespace, annotations: { [ACCESS_EVENT_ANNOTATION]: JSON.stringify(problems) } },
      involvedObject: { apiVersion: getApiVersion(involved.kind), ...involved, namespace },
      type: problems.length > 0 ? 'Warning' : 'Normal',
      reason: problems.length > 0 ? ACCESS_EVENT_REASON : ACCESS_RESTORED_REASON,
      message: messages.join('\n').slice(0, MAX_MESSAGE_LENGTH) || 'no CRD, permission or informer problem remains',
      source: { component: `metallb-${component}`, host: node },
      lastTimestamp: formatApiTime(clock.wallMs()),
    }

    try {
      await patchObject(api, EVENTS, { namespace, name, patch: body })
    } catch (thrown) {
      // The Event does not exist yet, or the daemon lacks the permission to patch Events but may still create them.
      if (!hasKubeErrorCode(thrown, 'notFound', 'forbidden')) throw thrown
      const created = { ...body, count: 1, firstTimestamp: body.lastTimestamp }
      await createObject(api, EVENTS, { namespace, object: created })
    }
  }
}
