// SPDX-License-Identifier: Apache-2.0
/** Stable codes of configuration errors and warnings. docs/reference/errors.md explains each one. */
export const CONFIG_PROBLEM_CODES = [
  // Any object
  'wrongNamespace',
  'duplicateEntry',
  'invalidSelector',
  'bgpExtrasUnsupported',
  'invalidReplaces',
  // IPAddressPool
  'noAddresses',
  'invalidAddress',
  'reversedRange',
  'mixedRange',
  'poolOverlap',
  'invalidGateway',
  'duplicateGateway',
  'gatewayFamilyMismatch',
  'gatewayInPool',
  'tooManyGateways',
  // BGPPeer
  'missingMyAsn',
  'missingPeerAsn',
  'conflictingPeerAsn',
  'multihopToInternalPeer',
  'missingPeerAddress',
  'conflictingPeerAddress',
  'invalidIp',
  'invalidDuration',
  'invalidHoldTime',
  'invalidKeepaliveTime',
  'invalidConnectTime',
  'invalidRestartTime',
  'conflictingGracefulRestart',
  'conflictingPassword',
  'unknownSecret',
  'secretPending',
  'invalidSecret',
  'unknownBfdProfile',
  'peersShareAddress',
  'conflictingBfdProfiles',
  // Community
  'invalidCommunity',
  'duplicateCommunity',
  'unknownCommunity',
  // BGPAdvertisement
  'invalidAggregationLength',
  'selectorsWithAggregation',
  'aggregationExceedsPool',
  'localPrefConflict',
  'conflictingPrepend',
  'prependsPeerAsn',
  'echoWithIpv6',
  // Warnings
  'passwordTooLong',
  'notListening',
  'invalidDeviceName',
  'hostBits',
  'allNodesExcluded',
  'unknownPool',
  'unknownPeer',
  'localPrefOnEbgp',
] as const

export type ConfigProblemCode = (typeof CONFIG_PROBLEM_CODES)[number]

/**
 * Error codes of the configuration rules that the CRDs also enforce in CEL, so that the API server rejects a violating
 * object during schema validation.
 */
export const CEL_VALIDATED_CODES: ReadonlySet<string> = new Set<ConfigProblemCode>([
  'selectorsWithAggregation',
  'invalidConnectTime',
  'invalidRestartTime',
])
