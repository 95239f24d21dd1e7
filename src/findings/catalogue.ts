// SPDX-License-Identifier: Apache-2.0
/**
 * Describes each code of a finding once. docs/reference/errors.md explains the codes to users.
 *
 * The codes of configuration problems, allocation errors and plans belong to lower layers. They have an entry here only
 * if a rule applies to them. Every speaker loads this file, so the file imports only the types of those layers.
 */

import type { AllocationErrorCode } from '../ipam/allocation-error.ts'
import type { ADDRESS_CONFLICT_CODES } from '../ipam/unallocated-pool-address-use.ts'
import type { ConfigProblemCode } from '../model/config/problem-codes.ts'
import type { NotAnnouncedStatus } from '../plan/not-announced-reason.ts'
import type { CodeDescription, CodeDescriptions, Severity } from './code-description.ts'
import { FEATURE_CODES, UNREADY_SPEAKER_CAUSES } from './feature-codes.ts'

/** A speaker reports a finding in its ConfigurationState as a condition of type `metallb.io/<code>`. */
export const CONDITION_TYPE_PREFIX = 'metallb.io/'

/** The reasons why a daemon cannot use the API, in the order in which they are reported. */
export const ACCESS_PROBLEM_CODES = [
  'crdMissing',
  'configurationDeleted',
  'permissionMissing',
  'serviceAccountMissing',
  'informerNotSynced',
] as const

/** The codes with which the controller says why the default pool differs from `--addresses`. */
const DEFAULT_POOL_CODES = ['defaultPoolNotApplied', 'defaultPoolRangeInUse'] as const

export type DefaultPoolWarning = Readonly<{ code: (typeof DEFAULT_POOL_CODES)[number]; message: string }>

/** The codes that indicate a blocked memberlist port between live speakers. Speakers report them immediately. */
export const GOSSIP_BLOCKED_CODES = ['gossipPortBlocked', 'speakerIndirectOnly'] as const

/** Condition reason for a Service whose address another load balancer controller keeps overwriting. */
export const OTHER_LOAD_BALANCER_REASON = 'otherLoadBalancer'

const POLL_INTERVAL_MS = 7500

const ENTRIES = {
  // The installation.
  crdMissing: { severity: 'error' },
  configurationDeleted: { severity: 'error' },
  permissionMissing: { severity: 'error' },
  serviceAccountMissing: { severity: 'error' },
  informerNotSynced: { severity: 'error' },
  noLeader: { severity: 'error' },
  certificateExpires: { severity: 'error' },
  defaultPoolNotApplied: { severity: 'error' },
  defaultPoolRangeInUse: { severity: 'warning' },
  crdOutdated: { severity: 'warning' },
  leftoverFinalizer: { severity: 'warning' },
  leftoverCondition: { severity: 'warning' },
  leftoverAddress: { severity: 'warning', fixRunsOnNode: true },
  strictArpOff: { severity: 'error', mayBeStale: true },
  webhookUnreachable: { severity: 'error', mayBeStale: true },
  guardPolicyInactive: { severity: 'warning', mayBeStale: true },
  obsoleteKind: { severity: 'warning', mayBeStale: true },

  // Nodes, Pods and BGP sessions.
  nodeLost: { severity: 'error' },
  nodeFlapping: { severity: 'warning' },
  duplicateNodeAddress: { severity: 'warning' },
  nodeDrained: { severity: 'note', causedOnSameObjectBy: ['undrainForgotten'] },
  speakerMissing: { causedBy: ['speakersForbidden'] },
  speakerNotReady: {
    severity: 'warning',
    causedBy: ACCESS_PROBLEM_CODES,
    causedOnSameObjectBy: UNREADY_SPEAKER_CAUSES,
  },
  takeOverStalled: { severity: 'warning', mergeBy: 'cause' },
  speakerConfigInvalid: { severity: 'error' },
  controllerNotReady: { severity: 'warning' },
  containerFailing: { severity: 'warning' },
  undrainForgotten: { severity: 'warning' },
  bfdDown: { severity: 'warning', causedOnSameObjectBy: ['bfdNotOpened'] },
  transitionInProgress: { severity: 'note' },
  noSession: { severity: 'error', mergeBy: 'peer', maxMessages: 3 },

  // Services.
  announcementUnconfirmed: { severity: 'warning', causedBy: [...ACCESS_PROBLEM_CODES, 'speakerConfigInvalid'] },
  nodeLabeledExcludeBalancers: { causedBy: ['allNodesExcluded'] },
  noEndpoints: { hasPodDiagnosis: true, mayBeStale: true },
  noLocalEndpoints: { hasPodDiagnosis: true, mayBeStale: true },
  targetPortClosed: { mayBeStale: true },
  otherLoadBalancer: { mergeBy: 'cause' },
  announcedOutsideNetwork: { severity: 'warning' },
  unrestrictedAddress: { severity: 'warning' },
  aggregateCoversLocalService: { severity: 'warning' },
  invalidReservation: {},
  addressUsedByInfrastructure: {},

  // What only a speaker can detect on its node.
  speakerUnreachable: { severity: 'error', mergeBy: 'cause' },
  clusterSplit: { severity: 'error', mergeBy: 'cause' },
  gossipPortBlocked: { severity: 'error', mergeBy: 'cause' },
  speakerIndirectOnly: { severity: 'warning', mergeBy: 'cause' },
  speakerBfdDown: { severity: 'warning', mergeBy: 'cause', pollIntervalMs: POLL_INTERVAL_MS },
  poolOutsideNetworks: { severity: 'warning', mergeBy: 'cause' },
  poolInsideNetwork: { severity: 'warning', mergeBy: 'cause' },
  mtuMismatch: {
    severity: 'warning',
    mergeBy: 'cause',
    fixRunsOnNode: true,
    allowedCommand: /^ip link set dev [\w.@-]+ mtu \d+$/,
  },
  reversePathFilter: {
    severity: 'warning',
    fixRunsOnNode: true,
    allowedCommand: /^sysctl -w( net\.ipv4\.conf\.[\w/@-]+\.rp_filter=2)+$/,
    pollIntervalMs: POLL_INTERVAL_MS,
  },
  bridgeNetfilter: { severity: 'warning' },
  addressConflict: { severity: 'error', causedBy: ['duplicateNodeAddress'] },
  hostPortInUse: { severity: 'warning', expectedDuring: ['ownRestartOrDrain'], pollIntervalMs: POLL_INTERVAL_MS },
  bfdNotOpened: { severity: 'warning', pollIntervalMs: POLL_INTERVAL_MS },
  noCarrier: { severity: 'warning', expectedDuring: ['ownRestartOrDrain'] },
  packetLoss: { severity: 'warning' },
  defaultGatewayUnreachable: { severity: 'warning', causedOnSameObjectBy: ['noCarrier'] },
  nftablesAgentMissing: {
    severity: 'warning',
    expectedDuring: ['ownRestartOrDrain'],
    causedOnSameObjectBy: ['containerFailing'],
  },
  bgpSessionConflict: { severity: 'warning' },
  bgpSessionsNotChecked: { severity: 'warning' },
  checkpointFailed: { severity: 'warning' },
  interfaceMissing: { severity: 'warning' },
  layer2Disabled: { severity: 'warning' },
  healthCheckNeverPassed: { severity: 'warning' },
  failbackPending: { severity: 'note', allowedCommand: /^kubectl metallb failback \w[\w.-]*$/ },
  bootDelay: { severity: 'note' },
  lastResort: { severity: 'note' },
  fallbackInterface: { severity: 'note' },
  unidentifiedResponder: { severity: 'note' },
  notReadyIgnored: { severity: 'note' },

  // Configuration that is valid but probably unintended.
  poolOverlapsNode: { causedOnSameObjectBy: ['gatewayInPool'] },
  poolOverlapsNetwork: {},
  largeL2Pool: {},
  unadvertisedPool: {},
  advertisesNoPool: {},
  reachesNoPeer: {},
  unusedPeer: {},
  unknownLabel: {},
  selectsNoNode: {},
  ineffectiveExclusion: {},
  ineffectiveRestriction: {},
  sharedIPNodeMismatch: { severity: 'warning' },
  deprecatedAnnotation: {},
  unknownAnnotation: {},
  foreignAddressAnnotation: {},
  annotationNotHonored: {},
  unknownAcknowledgement: {},
  deprecatedVersion: {},
  duplicateAddressRequest: {},
  inUse: {},
  otherClass: {},
  nothingFound: {},
  unknownField: {},

  ...FEATURE_CODES,
} as const satisfies CodeDescriptions

type Entries = typeof ENTRIES

/** The codes of findings. See docs/reference/errors.md. */
export type FindingCode =
  | keyof Entries
  | ConfigProblemCode
  | AllocationErrorCode
  | NotAnnouncedStatus['reason']
  | (typeof ADDRESS_CONFLICT_CODES)[number]

/** The codes whose entry has a severity. */
export type FixedSeverityCode = {
  [Code in keyof Entries]: Entries[Code] extends { severity: Severity } ? Code : never
}[keyof Entries]

/** The entries by code. The type annotation makes the compiler check the codes that the entries name as causes. */
export const CATALOGUE: ReadonlyMap<string, CodeDescription<FindingCode>> = new Map(Object.entries(ENTRIES))

/** Returns the entry of a code, which is empty if there is none. */
export function describeCode(code: FindingCode): CodeDescription<FindingCode> {
  return CATALOGUE.get(code) ?? {}
}

/** Returns the severity of the findings with a code. */
export function getSeverity(code: FixedSeverityCode): Severity {
  return ENTRIES[code].severity
}
