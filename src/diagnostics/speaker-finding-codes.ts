// SPDX-License-Identifier: Apache-2.0

/**
 * Severity of each problem that only a speaker can detect on its node. The speaker reports it in its
 * ConfigurationState, as a condition of type `metallb.io/<code>`.
 */
export const SPEAKER_FINDING_SEVERITIES = {
  speakerUnreachable: 'error',
  gossipPortBlocked: 'error',
  speakerIndirectOnly: 'warning',
  speakerBfdDown: 'warning',
  reversePathFilter: 'warning',
  asymmetricReturnPath: 'warning',
  poolOnSecondaryInterface: 'note',
  mtuMismatch: 'warning',
  bgpSessionConflict: 'warning',
  bgpSessionsNotChecked: 'warning',
  hostPortInUse: 'warning',
  checkpointFailed: 'warning',
  interfaceMissing: 'warning',
  noCarrier: 'warning',
  layer2Disabled: 'warning',
  healthCheckNeverPassed: 'warning',
  failbackPending: 'note',
  lastResort: 'note',
  notReadyIgnored: 'note',
  poolOutsideNetworks: 'warning',
  poolInsideNetwork: 'warning',
  duplicateResponder: 'error',
  addressUnresponsive: 'error',
  addressConflict: 'error',
  proxyArp: 'warning',
  pingDisabled: 'warning',
  forwardingDisabled: 'warning',
  forwardingResetRisk: 'warning',
  trafficMetricsDisabled: 'warning',
  trafficMetricsIncomplete: 'note',
  returnPathDisabled: 'warning',
  gatewayUnreachable: 'warning',
  gatewayAmbiguous: 'warning',
  gatewayNotChecked: 'note',
  nftablesAgentMissing: 'warning',
} as const

export type SpeakerFindingCode = keyof typeof SPEAKER_FINDING_SEVERITIES

// oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the keys of a literal
export const SPEAKER_FINDING_CODES = Object.keys(SPEAKER_FINDING_SEVERITIES) as readonly SpeakerFindingCode[]

/**
 * Finding codes that indicate a blocked memberlist port between live speakers. Speakers report them immediately, and
 * `metallb status` shows them.
 */
export const GOSSIP_BLOCKED_CODES = [
  'gossipPortBlocked',
  'speakerIndirectOnly',
] as const satisfies readonly SpeakerFindingCode[]

/** The codes of the findings about a pool whose replies leave by another interface than its requests arrive on. */
export const ASYMMETRY_CODES = [
  'asymmetricReturnPath',
  'poolOnSecondaryInterface',
] as const satisfies readonly SpeakerFindingCode[]

/** Prefix of the condition type `metallb.io/<code>`. */
export const CONDITION_TYPE_PREFIX = 'metallb.io/'
