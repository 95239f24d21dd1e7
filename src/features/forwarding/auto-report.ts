// SPDX-License-Identifier: Apache-2.0
/** Reads what speakers report about `--connection-forwarding=auto`. */
import * as v from 'valibot'
import type { ConfigurationState, StatusField } from '../../model/configuration-state.ts'
import { boundedText, type EntriesOf, parseOrNull } from '../../model/schema.ts'

const AutoReport = v.object({
  offReason: boundedText(),
  limitation: boundedText(),
} satisfies EntriesOf<StatusField<'autoForwarding'>>)

/** Returns `status.autoForwarding` with '' for each missing message, or null if the speaker is in another mode. */
export function parseAutoReport(state: ConfigurationState | undefined) {
  return parseOrNull(AutoReport, state?.status.autoForwarding)
}
