// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb ui -o FILE`, which exports the web UI with its data embedded, for example to attach to a ticket.
 * The controller serves the live UI.
 */
import { writeFile } from 'node:fs/promises'
import type { ExplainDocument } from '../../../advice/explain-document.ts'
import type { MovesDocument, StatusDocument } from '../../../advice/status-document.ts'
import { reasonOf } from '../../../lib/fault.ts'
import { writeText } from '../../../lib/output.ts'
import type { Values } from '../../flags/read-flags.ts'
import { NO_PAGE, pageWith, readPage } from '../../listeners/page-file.ts'
import { askController } from '../ask-daemon.ts'
import type { RUN_DIR } from '../asking-flags.ts'
import { usage } from '../exit.ts'

/**
 * Maximum number of Services whose explanation is embedded in the snapshot. Each costs the controller up to 300 ms, and
 * unhealthy Services come first.
 */
const MOST_EXPLAINED = 20

/** Writes an HTML snapshot of the web UI to the file `output`, or to stdout if it is `-`. */
export async function main({ output, 'run-dir': runDir }: { output: string } & Values<typeof RUN_DIR>): Promise<void> {
  if (output === '') throw usage('name the file to write with -o')
  const html = readPage()
  if (html === null) throw usage(NO_PAGE)
  const status = await askController<StatusDocument>(runDir, 'status')
  const moves = await askController<MovesDocument>(runDir, 'moves')
  const explanations: Record<string, ExplainDocument> = {}
  for (const { service: name } of status.services.slice(0, MOST_EXPLAINED)) {
    explanations[name] = await askController<ExplainDocument>(runDir, 'explain', { kind: 'service', name })
  }
  const page = pageWith(html, { status, moves, explanations })
  if (output === '-') writeText(page)
  else await writeFile(output, page).catch(unwritable)
}

function unwritable(error: unknown): never {
  throw usage(`the file cannot be written: ${reasonOf(error)}`)
}
