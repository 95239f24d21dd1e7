// SPDX-License-Identifier: Apache-2.0
/** Checks that the speakers are created and reach each other. */

import { GOSSIP_BLOCKED_CODES } from '../../findings/catalogue.ts'
import type { CheckOutcome, ClusterSnapshot, DoctorCheck } from './check.ts'
import { createSpeakerCheck, listLiveSpeakerStates } from './speaker-reports.ts'

export const SPEAKER_CHECKS: readonly DoctorCheck[] = [
  { group: 'speakers', subject: 'Creation of speaker Pods', run: checkSpeakerCreation },
  createSpeakerCheck({
    group: 'speakers',
    subject: 'Memberlist between speakers',
    codes: ['clusterSplit', 'speakerUnreachable', 'unidentifiedResponder', ...GOSSIP_BLOCKED_CODES],
  }),
  createSpeakerCheck({
    group: 'speakers',
    subject: 'BFD between speakers',
    codes: ['speakerBfdDown'],
    explainUnused: (snapshot) => (listLiveSpeakerStates(snapshot).length === 1 ? 'only one speaker runs' : null),
  }),
]

function checkSpeakerCreation({ speakerCreationError }: ClusterSnapshot): CheckOutcome {
  if ('error' in speakerCreationError) return { unknown: speakerCreationError.error }
  const creationError = speakerCreationError.value
  if (!creationError) return { findings: [], summary: 'no error reported' }

  const { reason, message, remediation } = creationError
  return {
    findings: [{ code: reason, severity: 'error', message, fix: '', ...remediation }],
    summary: 'Pods cannot be created',
  }
}
