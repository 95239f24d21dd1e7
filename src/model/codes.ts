// SPDX-License-Identifier: Apache-2.0
/** The codes of problems in a configuration; docs/errors.md explains each of them. */
export const MODEL_CODES = [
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
  // BGPPeer
  'missingMyAsn',
  'missingPeerAsn',
  'contradictingPeerAsn',
  'multihopToInternalPeer',
  'missingPeerAddress',
  'contradictingPeerAddress',
  'invalidIp',
  'invalidDuration',
  'invalidHoldTime',
  'invalidKeepaliveTime',
  'invalidConnectTime',
  'invalidRestartTime',
  'contradictingGracefulRestart',
  'contradictingPassword',
  'unknownSecret',
  'awaitedSecret',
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
  'prependsPeerAsn',
  'echoWithIpv6',
  // Warnings
  'passwordTooLong',
  'notListening',
  'hostBits',
  'allNodesExcluded',
  'excludeLabelIgnored',
  'unknownPool',
  'unknownPeer',
  'localPrefOnEbgp',
] as const

export type ModelCode = (typeof MODEL_CODES)[number]

/** Problems about the exclude label. They do not concern a user who has set --ignore-exclude-lb. */
export const EXCLUDE_LABEL_CODES: ReadonlySet<string> = new Set<ModelCode>(['allNodesExcluded', 'excludeLabelIgnored'])

/** Rules that the CRDs state in CEL: an API server rejects such an object because of its schema. */
export const CEL_CODES: ReadonlySet<string> = new Set<ModelCode>([
  'selectorsWithAggregation',
  'invalidConnectTime',
  'invalidRestartTime',
])
