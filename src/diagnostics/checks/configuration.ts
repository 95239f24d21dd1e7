// SPDX-License-Identifier: Apache-2.0
/** Checks the objects of metallb.io. */

import { formatPluralizedCount } from '../../lib/plural.ts'
import { configProblemsToFindings } from '../config-findings.ts'
import type { Finding } from '../finding.ts'
import { lintAcknowledgedCodes } from '../lint/acknowledged-codes.ts'
import { lintAdvertisements } from '../lint/advertisements.ts'
import type { LintRule } from '../lint/lint-context.ts'
import { lintNodeSelectors } from '../lint/node-selectors.ts'
import { lintPools } from '../lint/pools.ts'
import type { DiagnosticInput } from '../status-response.ts'
import {
  type CheckOutcome,
  type ClusterSnapshot,
  type DoctorCheck,
  explainBgpUnused,
  explainLayer2Unused,
  summarizeFindings,
} from './check.ts'
import { createSpeakerCheck } from './speaker-reports.ts'

export const CONFIGURATION_CHECKS: readonly DoctorCheck[] = [
  {
    group: 'configuration',
    subject: 'Configuration',
    inputs: ['BGPPeer', 'Secret', 'Node'],
    run: ({ overview: { staleConfig, warnings }, lintContext }) =>
      summarizeObjects(
        configProblemsToFindings([...staleConfig.flatMap(({ errors }) => errors), ...warnings], lintContext),
      ),
  },
  createLintCheck('Pools', lintPools, ['Node', 'ServiceCIDR', 'ConfigurationState']),
  createSpeakerCheck({
    group: 'configuration',
    subject: 'Networks of Layer 2 pools',
    codes: ['poolOutsideNetworks'],
    explainUnused: explainLayer2Unused,
  }),
  createSpeakerCheck({
    group: 'configuration',
    subject: 'Networks of BGP pools',
    codes: ['poolInsideNetwork'],
    explainUnused: explainBgpUnused,
  }),
  { group: 'configuration', subject: 'AddressReservations', inputs: ['AddressReservation'], run: checkReservations },
  createLintCheck('Acknowledged warnings', lintAcknowledgedCodes, ['Node', 'BGPPeer']),
  createLintCheck('Advertisements', lintAdvertisements, ['BGPPeer', 'Node']),
  createLintCheck('Node selectors', lintNodeSelectors, ['Node', 'BGPPeer']),
]

function createLintCheck(subject: string, rule: LintRule, inputs: readonly DiagnosticInput[]): DoctorCheck {
  return {
    group: 'configuration',
    subject,
    inputs,
    run: ({ lintContext }) => summarizeObjects(configProblemsToFindings(rule(lintContext), lintContext)),
  }
}

function summarizeObjects(findings: readonly Finding[]): CheckOutcome {
  const { size } = new Set(findings.flatMap(({ concerns = [] }) => concerns))
  const failed =
    size === 0 ? 'see the findings' : formatPluralizedCount(size, 'object needs', 'objects need') + ' attention'
  return summarizeFindings(findings, { passed: 'no problem found', failed })
}

function checkReservations({ overview: { reservations = [] } }: ClusterSnapshot): CheckOutcome {
  if (reservations.length === 0) return { notApplicable: 'none exists' }
  const findings = reservations.flatMap(({ name, error }) => {
    const base = { code: 'invalidReservation', severity: 'error', concerns: [`AddressReservation ${name}`] } as const
    return error === '' ? [] : { ...base, message: error, fix: '' }
  })
  return { findings, summary: `${reservations.length - findings.length} of ${reservations.length} usable` }
}
