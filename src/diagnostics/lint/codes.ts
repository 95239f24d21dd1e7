// SPDX-License-Identifier: Apache-2.0
import { ADDRESS_CONFLICT_CODES } from '../../ipam/unallocated-pool-address-use.ts'

/** Warning codes that only `metallb check` produces. See docs/errors.md. */
export const LINT_CODES = [
  'poolOverlapsNode',
  'poolOverlapsNetwork',
  'poolOverlapsCluster',
  'largeL2Pool',
  'unadvertisedPool',
  'advertisesNoPool',
  'reachesNoPeer',
  'unusedPeer',
  'unknownLabel',
  'selectsNoNode',
  'ineffectiveExclusion',
  'ineffectiveRestriction',
  'poolNotShared',
  'sharedPoolAutoAssign',
  'needsBgp',
  'deprecatedAnnotation',
  'unknownAnnotation',
  'foreignAddressAnnotation',
  'annotationNotHonored',
  'unknownAcknowledgement',
  'deprecatedVersion',
  'legacyConfigMap',
  'duplicateAddressRequest',
  'healthCheckMismatch',
  'inUse',
  'otherClass',
  ...ADDRESS_CONFLICT_CODES,
  'nothingFound',
] as const

export type LintCode = (typeof LINT_CODES)[number]
