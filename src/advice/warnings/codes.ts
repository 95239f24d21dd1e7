// SPDX-License-Identifier: Apache-2.0
import { CLASH_CODES } from '../../ipam/clashes.ts'

/** Warning codes that only `metallb check` produces. See docs/errors.md. */
export const CHECK_CODES = [
  'poolOverlapsNode',
  'poolOverlapsNetwork',
  'poolOverlapsCluster',
  'poolHasForbiddenAddresses',
  'largeL2Pool',
  'unadvertisedPool',
  'advertisesNoPool',
  'reachesNoPeer',
  'unusedPeer',
  'unknownLabel',
  'selectsNoNode',
  'exclusionUndone',
  'poolNotShared',
  'sharedPoolAssigns',
  'needsBgp',
  'deprecatedAnnotation',
  'unknownAnnotation',
  'deprecatedVersion',
  'oldConfiguration',
  'addressAskedTwice',
  'healthChecksDiffer',
  'inUse',
  'otherClass',
  ...CLASH_CODES,
  'nothingFound',
] as const

export type CheckCode = (typeof CHECK_CODES)[number]
