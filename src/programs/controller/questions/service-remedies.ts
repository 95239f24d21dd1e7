// SPDX-License-Identifier: Apache-2.0
/**
 * Adds the suggested command to the status rows of unannounced Services. Their condition contains it only as part of
 * the message text.
 */
import type { InstallationFacts } from '../../../advice/checks.ts'
import { buildRemedy } from '../../../advice/cures.ts'
import { type Remedy, sentenceFor } from '../../../advice/finding.ts'
import { type NotAnnouncedEntry, parseNotAnnounced, readSilence } from '../../../advice/silence-report.ts'
import type { ServiceRow } from '../../../advice/status-document.ts'
import { Fault } from '../../../lib/fault.ts'
import { listAt } from '../../../lib/unchecked.ts'
import type { ControllerView } from '../controller.ts'

type RemedySources = Readonly<{
  services: ControllerView['services']
  /** The speakers' ConfigurationStates. */
  states: readonly unknown[]
  barred: InstallationFacts['barred']
}>

/**
 * Returns a function that sets the cause and suggested fix of a Service row from the structured source of its
 * condition. A source is used only if it reproduces the condition's message exactly, so a speaker report that the
 * leader ignores has no effect.
 */
export function createRemedyResolver({ services, states, barred }: RemedySources): (row: ServiceRow) => ServiceRow {
  const entries = new Map<string, NotAnnouncedEntry[]>()
  for (const state of states) {
    for (const [key, entry] of parseNotAnnounced(listAt(state, 'status', 'notAnnounced'))) {
      const known = entries.get(key)
      if (known) known.push(entry)
      else if (services.get(key)) entries.set(key, [entry])
    }
  }
  const installationRemedy = readInstallationRemedy(barred)
  return (row) => {
    const service = services.get(row.service)?.service
    if (row.state !== 'silent' || !service) return row
    if (installationRemedy && sentenceFor(installationRemedy) === row.message)
      return { ...row, remedy: installationRemedy }
    for (const entry of entries.get(row.service) ?? []) {
      const why = readSilence(entry, service)
      const remedy = why && buildRemedy(why)
      if (why && remedy && sentenceFor(remedy) === row.message)
        return { ...row, cause: why.message, ...(remedy.fix !== '' && { remedy }) }
    }
    return row
  }
}

function readInstallationRemedy(barred: InstallationFacts['barred']): Remedy | undefined {
  try {
    return barred()?.remedy
  } catch (thrown) {
    // The installation check reports this error.
    if (thrown instanceof Fault) return undefined
    throw thrown
  }
}
