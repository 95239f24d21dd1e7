// SPDX-License-Identifier: Apache-2.0
/** Implements `ui -o FILE`, which exports the web UI with its data embedded, for example to attach to a ticket. */
import { writeFile } from 'node:fs/promises'
import { parseNodeAssignedEvents } from '../cluster-state/diagnostics/cluster-reader.ts'
import { explain } from '../cluster-state/diagnostics/explain.ts'
import { fetchServiceEndpoints } from '../cluster-state/service-endpoints.ts'
import type { ExplainResponse } from '../diagnostics/explain-response.ts'
import type { AnnouncerChangesResponse, StatusResponse } from '../diagnostics/status-response.ts'
import { EVENTS } from '../kube/api-resources.ts'
import { listObjects } from '../kube/objects.ts'
import { getErrorMessage } from '../lib/errors.ts'
import { embedUiData, readUiHtml, UI_MISSING_MESSAGE } from '../server/ui-asset.ts'
import type { CommandContext } from './command-context.ts'
import { queryController } from './daemon-client.ts'
import { createUsageError, EXIT_CODE } from './exit-codes-and-output.ts'
import { ReadFailures } from './status/list-cluster-objects.ts'
import { buildClusterStatus, readCluster } from './status/read-cluster.ts'

/** `output` is a path, or `-` for stdout. With `runDir`, the data comes from the local controller. */
export type ExportUiOptions = Readonly<{ output: string; runDir: string | undefined }>

type SnapshotSource = Readonly<{
  status: StatusResponse
  moves: AnnouncerChangesResponse
  explainService: (name: string) => Promise<ExplainResponse>
}>

/**
 * Maximum number of Services whose `explain` report is embedded in a UI snapshot. Each costs up to 300 ms, and
 * unhealthy Services come first.
 */
const MAX_EXPLAINED_SERVICES = 20

/** Writes an HTML snapshot of the web UI. In a cluster, this needs neither the operator role nor a controller. */
export async function runUiExport(context: CommandContext, { output, runDir }: ExportUiOptions): Promise<number> {
  if (output === '') throw createUsageError('-o must name a file, or be - for stdout')
  const html = readUiHtml()
  if (html === null) throw createUsageError(UI_MISSING_MESSAGE)
  const { status, moves, explainService } =
    runDir === undefined ? await readFromCluster(context) : await readFromLocalController(runDir)
  const explanations: Record<string, ExplainResponse> = {}
  for (const { service } of status.services.slice(0, MAX_EXPLAINED_SERVICES))
    explanations[service] = await explainService(service)
  const snapshot = embedUiData(html, { status, moves, explanations })
  if (output === '-') context.io.write(snapshot)
  else {
    await writeFile(output, snapshot).catch(throwWriteError)
    context.io.print(`Wrote the snapshot to ${output}. Open it in a browser; it contains names and addresses.`)
  }
  return EXIT_CODE.ok
}

async function readFromLocalController(runDir: string): Promise<SnapshotSource> {
  return {
    status: await queryController(runDir, 'status'),
    moves: await queryController(runDir, 'moves'),
    explainService: (name) => queryController(runDir, 'explain', { kind: 'service', name }),
  }
}

/** Lists the cluster once for the status and all explanations. What the user may not read is shown as unknown. */
async function readFromCluster({ io, clock, connect }: CommandContext): Promise<SnapshotSource> {
  const cluster = await connect()
  const failures = new ReadFailures()
  const reading = await readCluster(cluster, clock, { fresh: {} })
  for (const warning of reading.warnings) io.warn(`Warning: ${warning}`)
  const status = await buildClusterStatus(reading)
  const events = await failures.tolerate(
    'Event',
    listObjects(cluster.api, EVENTS, { fieldSelector: 'reason=nodeAssigned' }),
  )
  const { sources } = reading
  const endpoints: typeof sources.cluster.endpoints = (service) =>
    failures.tolerate('EndpointSlice', fetchServiceEndpoints(cluster.api, service))
  const explainSources = {
    ...sources,
    cluster: { ...sources.cluster, endpoints },
    history: { findEntries: () => [] },
    probeReplies: null,
  }
  return {
    status,
    moves: { at: status.at, version: status.version, moves: events && parseNodeAssignedEvents(events) },
    explainService: (name) => explain(explainSources, { kind: 'service', name, nowMs: sources.nowMs }),
  }
}

function throwWriteError(error: unknown): never {
  throw createUsageError(`cannot write the output file: ${getErrorMessage(error)}`)
}
