// SPDX-License-Identifier: Apache-2.0
/** Lists the checks that `metallb doctor` runs against a live cluster, in output order. */

import type { FixedSeverityCode } from '../findings/catalogue.ts'
import { AGGREGATE_CHECK } from './checks/aggregates.ts'
import { BGP_CHECKS } from './checks/bgp.ts'
import type { DoctorCheck } from './checks/check.ts'
import { CONFIGURATION_CHECKS } from './checks/configuration.ts'
import { listControllerChecks } from './checks/controller-findings.ts'
import { NODE_LOSSES_CHECK } from './checks/history.ts'
import { INSTALLATION_CHECKS } from './checks/installation.ts'
import { createNftablesAgentCheck, NODE_CHECKS } from './checks/nodes.ts'
import { CONTROLLER_PODS_CHECK, SPEAKER_PODS_CHECK } from './checks/pods.ts'
import { SERVICE_CHECKS } from './checks/services.ts'
import { SPEAKER_CHECKS } from './checks/speakers.ts'

/** What an optional feature adds to the list of checks. */
export type FeatureChecks = Readonly<{
  /** The feature's checks, by their position in `listDoctorChecks`. */
  checks?: Readonly<Partial<Record<CheckPosition, readonly DoctorCheck[]>>>
  /** The codes of the feature that the check of the nftables agents reports. */
  nftablesCodes?: readonly FixedSeverityCode[]
}>

type CheckPosition = 'first' | 'controllers' | 'nodes' | 'routing' | 'services'

/** Returns all checks of `metallb doctor`, in output order. */
export function listDoctorChecks(features: readonly FeatureChecks[]): readonly DoctorCheck[] {
  const listAt = (position: CheckPosition) => features.flatMap(({ checks }) => checks?.[position] ?? [])
  return [
    ...listAt('first'),
    ...INSTALLATION_CHECKS,
    CONTROLLER_PODS_CHECK,
    ...listAt('controllers'),
    SPEAKER_PODS_CHECK,
    ...SPEAKER_CHECKS,
    ...NODE_CHECKS,
    NODE_LOSSES_CHECK,
    ...listControllerChecks('nodes'),
    ...listAt('nodes'),
    createNftablesAgentCheck(features.flatMap(({ nftablesCodes = [] }) => nftablesCodes)),
    ...listAt('routing'),
    ...BGP_CHECKS,
    ...CONFIGURATION_CHECKS,
    ...SERVICE_CHECKS,
    ...listAt('services'),
    AGGREGATE_CHECK,
  ]
}
