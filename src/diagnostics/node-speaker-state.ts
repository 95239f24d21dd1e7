// SPDX-License-Identifier: Apache-2.0
/**
 * Names the conditions that the fields `speaker` and `pod` of a node's status row express:
 *
 * | Situation                                  | `speaker` | `pod`                    |
 * | ------------------------------------------ | --------- | ------------------------ |
 * | The speaker runs.                          | true      | absent                   |
 * | The speaker's Pod exists but does not run. | false     | e.g. `ImagePullBackOff`  |
 * | The node has no speaker Pod.               | false     | absent                   |
 * | The Pods could not be listed.              | null      | absent                   |
 */

import type { NodeStatusRow } from './status-response.ts'

type SpeakerFields = Pick<NodeStatusRow, 'speaker' | 'pod'>

/** Reports whether it is unknown if a speaker runs on the node, because the Pods could not be listed. */
export function isSpeakerStateUnknown({ speaker }: SpeakerFields): boolean {
  return speaker === null
}

/** Reports whether a speaker is known to run on the node. */
export function isSpeakerKnownToRun({ speaker }: SpeakerFields): boolean {
  return speaker === true
}

/** Reports whether a speaker runs on the node, or might run there because the Pods could not be listed. */
export function mightSpeakerRun({ speaker }: SpeakerFields): boolean {
  return speaker !== false
}

/** Reports whether the node is known to lack a running speaker, because the speaker's Pod is broken or missing. */
export function isSpeakerAbsent({ speaker }: SpeakerFields): boolean {
  return speaker === false
}

/** Reports whether the node has a speaker Pod whose speaker container does not run. `pod` then holds its state. */
export function isSpeakerPodBroken<Row extends SpeakerFields>(row: Row): row is Row & Readonly<{ pod: string }> {
  return row.pod !== undefined
}

/** Reports whether the node is known to have no speaker Pod at all, not even a broken one. */
export function isSpeakerPodMissing(row: SpeakerFields): boolean {
  return isSpeakerAbsent(row) && !isSpeakerPodBroken(row)
}
