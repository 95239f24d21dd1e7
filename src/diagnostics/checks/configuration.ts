// SPDX-License-Identifier: Apache-2.0
/** Checks the objects of metallb.io. */

import * as v from 'valibot'
import { ACCESS_PROBLEM_CODES } from '../../findings/catalogue.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { hasFinding } from '../../findings/speaker-findings.ts'
import { sanitizeStatusMessage } from '../../lib/group-names-by-value.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { endSentence } from '../../lib/sentences.ts'
import { lintAcknowledgedCodes } from '../../lint/acknowledged-codes.ts'
import { lintAdvertisements } from '../../lint/advertisements.ts'
import type { LintRule } from '../../lint/lint-context.ts'
import { lintNodeSelectors } from '../../lint/node-selectors.ts'
import { lintPools } from '../../lint/pools.ts'
import { lintSharedAddresses } from '../../lint/shared-addresses.ts'
import { type ConfigurationState, getCondition } from '../../model/configuration-state.ts'
import { RawText } from '../../model/schema.ts'
import { configProblemsToFindings } from '../config-findings.ts'
import { buildTransitionNote, isWithinRolloutGrace } from '../rollout.ts'
import type { DiagnosticInput } from '../status-response.ts'
import {
  type CheckOutcome,
  type ClusterSnapshot,
  type DoctorCheck,
  explainBgpUnused,
  summarizeFindings,
} from './check.ts'
import { listControllerChecks } from './controller-findings.ts'
import { LAYER2_NETWORKS_CHECK } from './layer2-networks.ts'
import { createSpeakerCheck, listLiveSpeakerStates } from './speaker-reports.ts'

export const CONFIGURATION_CHECKS: readonly DoctorCheck[] = [
  {
    group: 'configuration',
    subject: 'Configuration',
    inputs: ['BGPPeer', 'Secret', 'Node'],
    run: checkConfiguration,
  },
  ...listControllerChecks('configuration'),
  createLintCheck('Pools', lintPools, ['Node', 'ServiceCIDR', 'ConfigurationState']),
  LAYER2_NETWORKS_CHECK,
  createSpeakerCheck({
    group: 'configuration',
    subject: 'Networks of BGP pools',
    codes: ['poolInsideNetwork'],
    explainUnused: explainBgpUnused,
  }),
  { group: 'configuration', subject: 'AddressReservations', inputs: ['AddressReservation'], run: checkReservations },
  createLintCheck('Acknowledged warnings', lintAcknowledgedCodes, ['Node', 'BGPPeer']),
  { group: 'configuration', subject: 'Advertisements', inputs: ['BGPPeer', 'Node'], run: checkAdvertisements },
  createLintCheck('Node selectors', lintNodeSelectors, ['Node', 'BGPPeer']),
]

function checkConfiguration(snapshot: ClusterSnapshot): CheckOutcome {
  const { staleConfig, warnings } = snapshot.overview
  const problems = [...staleConfig.flatMap(({ errors }) => errors), ...warnings]
  const findings = configProblemsToFindings(problems, snapshot.lintContext)

  // The speakers would only repeat an error that has been found here.
  if (findings.some(({ severity }) => severity === 'error')) return summarizeObjects(findings)

  const rejections = listLiveSpeakerStates(snapshot).flatMap((state) => findRejection(state, snapshot.nowMs) ?? [])
  return summarizeObjects([...findings, ...rejections])
}

/**
 * Returns a finding if a speaker rejects the configuration, as it may if it has another version or cannot use a file.
 * A recent rejection is only a note. Returns null if the speaker accepts the configuration or has an access problem.
 */
function findRejection(state: ConfigurationState, nowMs: number): Finding | null {
  const hasAccessProblem = ACCESS_PROBLEM_CODES.some((code) => hasFinding(state, code))
  if (!state.isInvalid || hasAccessProblem) return null

  const concerns = [`Node ${state.node}`] as const
  const sinceMs = Date.parse(getCondition(state, 'configReconcilerValid').lastTransitionTime)
  const summary = sanitizeStatusMessage(v.parse(RawText, state.status.errorSummary))
  const describe = (speakers: string) =>
    `${speakers} cannot use the configuration. ${endSentence(`The error is: ${summary}`)}`
  const message = describe(`The speaker on ${state.node}`)
  const sharedMessage = describe('Several speakers')

  // A speaker may see a new object before the Secret that it needs.
  if (isWithinRolloutGrace(sinceMs, nowMs)) return { ...buildTransitionNote(message, concerns), sharedMessage }
  return createFinding('speakerConfigInvalid', message, { concerns, sharedMessage })
}

function checkAdvertisements({ lintContext }: ClusterSnapshot): CheckOutcome {
  const messages = lintSharedAddresses(lintContext.services, lintContext.draft.model)
  const mismatches = Array.from(messages, ([{ key }, message]) =>
    createFinding('sharedIPNodeMismatch', message, { concerns: [`Service ${key}`] }),
  )
  return summarizeObjects([...configProblemsToFindings(lintAdvertisements(lintContext), lintContext), ...mismatches])
}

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
    if (error === '') return []

    const describe = (subject: string) => `${subject} cannot be used. ${endSentence(`The reason is: ${error}`)}`
    const message = describe(`AddressReservation ${name}`)
    const sharedMessage = describe('Several AddressReservations')
    const base = { code: 'invalidReservation', severity: 'error', concerns: [`AddressReservation ${name}`] } as const
    return { ...base, message, sharedMessage, fix: '' }
  })

  return { findings, summary: `${reservations.length - findings.length} of ${reservations.length} usable` }
}
