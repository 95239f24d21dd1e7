// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb ui -o FILE`, which exports the web UI with its data embedded, for example to attach to a ticket.
 * The controller serves the live UI.
 */
import { writeFile } from 'node:fs/promises'
import type { ExplainResponse } from '../diagnostics/explain-response.ts'
import type { AnnouncerChangesResponse, StatusResponse } from '../diagnostics/status-response.ts'
import type { FlagValues } from '../flags/parse.ts'
import { getErrorMessage } from '../lib/errors.ts'
import { writeTerminalSafeOutput } from '../lib/terminal-escape.ts'
import { embedUiData, readUiHtml, UI_MISSING_MESSAGE } from '../server/ui-asset.ts'
import type { RUN_DIR_FLAG } from './client-flags.ts'
import { queryController } from './daemon-client.ts'
import { createUsageError } from './exit-codes-and-output.ts'

/**
 * Maximum number of Services whose `explain` report is embedded in a UI snapshot. Each costs the controller up to 300
 * ms, and unhealthy Services come first.
 */
const MAX_EXPLAINED_SERVICES = 20

/** Writes an HTML snapshot of the web UI to the file `output`, or to stdout if it is `-`. */
export async function main({
  output,
  'run-dir': runDir,
}: { output: string } & FlagValues<typeof RUN_DIR_FLAG>): Promise<void> {
  if (output === '') throw createUsageError('you must specify an output file with -o')
  const html = readUiHtml()
  if (html === null) throw createUsageError(UI_MISSING_MESSAGE)
  const status = await queryController<StatusResponse>(runDir, 'status')
  const moves = await queryController<AnnouncerChangesResponse>(runDir, 'moves')
  const explanations: Record<string, ExplainResponse> = {}
  for (const { service: name } of status.services.slice(0, MAX_EXPLAINED_SERVICES)) {
    explanations[name] = await queryController<ExplainResponse>(runDir, 'explain', { kind: 'service', name })
  }
  const snapshot = embedUiData(html, { status, moves, explanations })
  if (output === '-') writeTerminalSafeOutput(snapshot)
  else await writeFile(output, snapshot).catch(throwWriteError)
}

function throwWriteError(error: unknown): never {
  throw createUsageError(`cannot write the output file: ${getErrorMessage(error)}`)
}
