// SPDX-License-Identifier: Apache-2.0
import type { Finding } from '../../findings/finding.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import { Listeners } from '../../lib/listeners.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'
import { HealthCheckRunner, type HealthCheckRunnerOptions } from './runner.ts'

export type HealthCheckSetup = Readonly<{
  checks: HealthCheckRunner
  /** Adds a listener for Events about Services. Until there is one, Events are logged as warnings. */
  onEvent(listener: (event: EventWrite) => void): void
  /** Adds a listener for findings about misconfigured health checks. */
  onFindings(listener: (findings: readonly Finding[]) => void): void
}>

/** Creates the per-Service health checks of this node, and publishes their results in its memberlist metadata. */
export function createHealthChecks(
  speakerList: Pick<SpeakerList, 'updateMetadata' | 'session'>,
  options: Omit<HealthCheckRunnerOptions, 'publishResults' | 'recordEvent' | 'reportFindings'>,
): HealthCheckSetup {
  const eventListeners = new Listeners<[event: EventWrite]>()
  const findingsListeners = new Listeners<[findings: readonly Finding[]]>()
  const logEvent = ({ object, reason, message }: EventWrite) =>
    options.log.warn(message, { event: reason, service: `${object.namespace}/${object.name}` })

  const checks = new HealthCheckRunner({
    ...options,
    publishResults: (states) => speakerList.updateMetadata({ healthChecks: states }),
    getInherited: () => speakerList.session.predecessor?.healthChecks,
    recordEvent: (event) => (eventListeners.isEmpty ? logEvent(event) : eventListeners.emit(event)),
    reportFindings: (findings) => findingsListeners.emit(findings),
  })

  return {
    checks,
    onEvent: (listener) => eventListeners.add(listener),
    onFindings: (listener) => findingsListeners.add(listener),
  }
}
