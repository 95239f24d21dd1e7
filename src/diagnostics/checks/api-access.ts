// SPDX-License-Identifier: Apache-2.0
/** Checks that the CRDs exist, that the daemons have their RBAC permissions, and that their informers are in sync. */

import * as v from 'valibot'
import {
  type AccessProblemCode,
  type AccessReport,
  buildAccessFindings,
  parseAccessProblems,
} from '../../findings/access-problems.ts'
import { CONDITION_TYPE_PREFIX } from '../../findings/catalogue.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { sanitizeStatusMessage } from '../../lib/group-names-by-value.ts'
import { type ConfigurationState, getCondition } from '../../model/configuration-state.ts'
import { RawList } from '../../model/schema.ts'
import type { DiagnosticInput } from '../status-response.ts'
import { type CheckOutcome, type ClusterSnapshot, type DoctorCheck, reportUnreadable } from './check.ts'
import { listLiveSpeakerStates, reportNoSpeakerStates } from './speaker-reports.ts'

/** The daemons report these problems themselves, so nothing is known about a daemon that does not report. */
const DAEMON_REPORTS: readonly DiagnosticInput[] = [
  'ConfigurationState',
  'Event',
  'ServiceAccount',
  'Leader',
  'SpeakerState',
]

export const API_ACCESS_CHECKS: readonly DoctorCheck[] = [
  createAccessCheck('CRDs', ['crdMissing', 'configurationDeleted'], {
    passed: 'none is reported missing',
    failed: 'some are missing, or were restored without their objects',
  }),
  createAccessCheck('RBAC permissions', ['permissionMissing', 'serviceAccountMissing'], {
    passed: 'no daemon reports a missing permission',
    failed: 'some are missing',
  }),
  createAccessCheck('API watches', ['informerNotSynced'], {
    passed: 'no daemon reports a failing watch',
    failed: 'some are not in sync with the API server',
  }),
]

/**
 * Creates a check that fails if a daemon reports one of `codes`. If none does, the check passes only if the daemons
 * were able to report such a problem.
 */
function createAccessCheck(
  subject: string,
  codes: readonly AccessProblemCode[],
  summaries: Readonly<{ passed: string; failed: string }>,
): DoctorCheck {
  const run = (snapshot: ClusterSnapshot): CheckOutcome => {
    const { speakerAccess } = snapshot
    const allAccessFindings = buildAccessFindings(collectReports(snapshot), snapshot.missingCrds)
    const findings = codes.flatMap((code) => {
      const matching = allAccessFindings.filter((finding) => finding.code === code)
      return matching.length > 0 ? matching : readConditions(snapshot, code)
    })
    if (findings.length > 0) return { findings, summary: summaries.failed }

    if (!snapshot.states) return reportUnreadable(snapshot.overview, 'ConfigurationState')
    if ('error' in speakerAccess && codes.includes('permissionMissing')) return { unknown: speakerAccess.error }

    if (listLiveSpeakerStates(snapshot).length === 0) {
      const outcome = reportNoSpeakerStates(snapshot)
      const mayMissSpeakerReports = 'unknown' in outcome || outcome.notChecked !== undefined
      if (mayMissSpeakerReports) return outcome
    }

    // Any remaining finding belongs to another check, and is about a missing CRD or permission. An informer cannot be
    // in sync while its CRD or permission is missing, so the check of the informers must not pass.
    if (allAccessFindings.length > 0 && codes.includes('informerNotSynced')) {
      return { unknown: 'a CRD or a permission is missing, so the daemons cannot watch all resources' }
    }
    return { findings, summary: summaries.passed }
  }

  return { group: 'cluster', subject, inputs: DAEMON_REPORTS, run }
}

/** Returns the ConfigurationStates that a running daemon keeps current. */
function listCurrentStates(snapshot: ClusterSnapshot): readonly ConfigurationState[] {
  const hasLeader = snapshot.overview.unreadable?.Leader === undefined
  const controllerStates = hasLeader ? (snapshot.states ?? []).filter(isControllerState) : []
  return [...controllerStates, ...listLiveSpeakerStates(snapshot)]
}

function isControllerState(state: ConfigurationState): boolean {
  return state.metadata.name === 'controller'
}

/** Gathers the access problems from the daemons' ConfigurationStates and from all other sources. */
function collectReports(snapshot: ClusterSnapshot): readonly AccessReport[] {
  const fromStates = listCurrentStates(snapshot).map((state): AccessReport => {
    const problems = parseAccessProblems(state.status.accessProblems)
    return isControllerState(state)
      ? { component: 'controller', node: '', problems }
      : { component: 'speaker', node: state.node, problems }
  })

  const { accessReports = [], speakerAccess } = snapshot
  // The controller checks a permission on behalf of all speakers, so that report names no node.
  const speakerProblems = 'value' in speakerAccess ? speakerAccess.value : []
  const reportForAllSpeakers: AccessReport = { component: 'speaker', node: '', problems: speakerProblems }

  return [...fromStates, ...accessReports, reportForAllSpeakers]
}

/**
 * Reads a problem from the conditions of those ConfigurationStates whose outdated CRD lacks `status.accessProblems`.
 */
function readConditions(snapshot: ClusterSnapshot, code: AccessProblemCode): readonly Finding[] {
  return listCurrentStates(snapshot).flatMap((state) => {
    const { status, message } = getCondition(state, `${CONDITION_TYPE_PREFIX}${code}`)
    if (status !== 'True' || v.parse(RawList, state.status.accessProblems).length > 0) return []

    return createFinding(code, sanitizeStatusMessage(message))
  })
}
