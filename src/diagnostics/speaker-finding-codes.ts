// SPDX-License-Identifier: Apache-2.0
import type { Finding } from './finding.ts'

/**
 * Severity of each problem that only a speaker can detect on its node. The speaker reports it in its
 * ConfigurationState, as a condition of type `metallb.io/<code>`.
 */
export const SPEAKER_FINDING_SEVERITIES = {
  speakerUnreached: 'error',
  ringTorn: 'error',
  speakerRelayed: 'warning',
  speakerUnwatched: 'warning',
  reversePathFilter: 'warning',
  mtuDiffers: 'warning',
  bgpSessionConflict: 'warning',
  bgpSessionsNotChecked: 'warning',
  hostPortInUse: 'warning',
  checkpointFailed: 'warning',
  interfaceMissing: 'warning',
  noCarrier: 'warning',
  healthCheckNeverPassed: 'warning',
  nodeWaits: 'warning',
  poolOutsideNetworks: 'warning',
  poolInsideNetwork: 'warning',
  otherNodeAnswers: 'error',
  addressDark: 'error',
  addressConflict: 'error',
  proxyArp: 'warning',
  connectionsOff: 'warning',
  connectionsResetRisk: 'warning',
  connectionsProgramMissing: 'warning',
} as const satisfies Record<string, Finding['severity']>

export type SpeakerFindingCode = keyof typeof SPEAKER_FINDING_SEVERITIES

/**
 * Finding codes that indicate a blocked memberlist port between live speakers. Speakers report them immediately, and
 * `metallb status` shows them.
 */
export const GOSSIP_BLOCKED_CODES = ['ringTorn', 'speakerRelayed'] as const satisfies readonly SpeakerFindingCode[]

/** Prefix of the condition type `metallb.io/<code>`. */
export const CONDITION_TYPE_PREFIX = 'metallb.io/'
