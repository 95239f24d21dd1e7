// SPDX-License-Identifier: Apache-2.0
/** Implements `ui -o FILE`, which exports the web UI with its data embedded, for example to attach to a ticket. */
import { writeFile } from 'node:fs/promises'
import { getErrorMessage } from '../lib/errors.ts'
import { getNestedList, getNestedString } from '../lib/unstructured.ts'
import { embedUiData, readUiHtml, UI_MISSING_MESSAGE } from '../server/ui-asset.ts'
import type { CommandContext } from './command-context.ts'
import { queryController } from './daemon-client.ts'
import { createUsageError, EXIT_CODE } from './exit-codes-and-output.ts'
import { requestLiveApi } from './live/client.ts'

/** `output` is a path, or `-` for stdout. */
export type ExportUiOptions = Readonly<{ output: string; runDir?: string }>

type QueryFn = (endpoint: 'status' | 'moves' | 'explain', params?: Readonly<Record<string, string>>) => Promise<unknown>

/**
 * Maximum number of Services whose `explain` report is embedded in a UI snapshot. Each costs up to 300 ms, and
 * unhealthy Services come first.
 */
const MAX_EXPLAINED_SERVICES = 20

/** Writes an HTML snapshot of the web UI. */
export async function runUiExport(context: CommandContext, { output, runDir }: ExportUiOptions): Promise<number> {
  if (output === '') throw createUsageError('-o must name a file, or be - for stdout')
  const html = readUiHtml()
  if (html === null) throw createUsageError(UI_MISSING_MESSAGE)
  const query = await createQuery(context, runDir)
  const [status, moves] = [await query('status'), await query('moves')]
  const explanations: Record<string, unknown> = {}
  for (const row of getNestedList(status, 'services').slice(0, MAX_EXPLAINED_SERVICES)) {
    const name = getNestedString(row, 'service')
    explanations[name] = await query('explain', { kind: 'service', name })
  }
  const snapshot = embedUiData(html, { status, moves, explanations })
  if (output === '-') context.io.write(snapshot)
  else await writeFile(output, snapshot).catch(throwWriteError)
  return EXIT_CODE.ok
}

async function createQuery(context: CommandContext, runDir: string | undefined): Promise<QueryFn> {
  if (runDir !== undefined) return (...request) => queryController(runDir, ...request)
  const cluster = await context.connect()
  return (...request) => requestLiveApi(cluster, ...request)
}

function throwWriteError(error: unknown): never {
  throw createUsageError(`cannot write the output file: ${getErrorMessage(error)}`)
}
