// SPDX-License-Identifier: Apache-2.0
import type { Finding } from './finding.ts'

/**
 * What only a speaker can find wrong, on its own node. It says so in its ConfigurationState, in a condition with the type
 * `metallb.io/<code>`.
 */
export const NODE_CODES = {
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

export type NodeCode = keyof typeof NODE_CODES

/** The port of the member list is closed between live speakers. Speakers say so at once, and `status` shows it. */
export const TORN_CODES = ['ringTorn', 'speakerRelayed'] as const satisfies readonly NodeCode[]

/** Before the code, in the type of a condition. */
export const CONDITION_PREFIX = 'metallb.io/'
