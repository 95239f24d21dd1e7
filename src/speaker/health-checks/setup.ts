// SPDX-License-Identifier: Apache-2.0
import type { Finding } from '../../findings/finding.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'
import { HealthCheckRunner, type HealthCheckRunnerOptions } from './runner.ts'

export type HealthCheckSetup = Readonly<{
  checks: HealthCheckRunner
  /** Sets the receiver of Events about Services. Until it is set, Events are logged as warnings. */
  onEvent(listener: (event: EventWrite) => void): void
  /** Sets the receiver of findings about misconfigured health checks. */
  onFindings(listener: (findings: readonly Finding[]) => void): void
}>

/** Creates the per-Service health checks of this node, and publishes their results in its memberlist metadata. */
export function createHealthChecks(
  speakerList: Pick<SpeakerList, 'updateMetadata' | 'session'>,
  options: Omit<HealthCheckRunnerOptions, 'publishResults' | 'recordEvent' | 'reportFindings'>,
): HealthCheckSetup {
  let recordEvent = ({ object, reason, message }: EventWrite) =>
    options.log.warn(message, { event: reason, service: `${object.namespace}/${object.name}` })
  let reportFindings: ((findings: readonly Finding[]) => void) | undefined

  const checks = new HealthCheckRunner({
    ...options,
    publishResults: (states) => speakerList.updateMetadata({ healthChecks: states }),
    getInherited: () => speakerList.session.predecessor?.healthChecks,
    recordEvent: (event) => recordEvent(event),
    reportFindings: (findings) => reportFindings?.(findings),
  })

  return {
    checks,
    onEvent(listener) {
      recordEvent = listener
    },
    onFindings(listener) {
      reportFindings = listener
    },
  }
}
