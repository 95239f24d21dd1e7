// SPDX-License-Identifier: Apache-2.0
/** Implements `doctor`, which checks the installation for known problems. */

import { computeExitStatus } from '../diagnostics/exit-status.ts'
import { type Finding, getAffectedObjectNames } from '../diagnostics/finding.ts'
import { type DoctorCheckResult, type DoctorResponse, listUnknownReasons } from '../diagnostics/run-doctor-checks.ts'
import { formatPluralizedCount } from '../lib/plural.ts'
import { sanitizeForTerminal } from '../lib/text-table.ts'
import type { DoctorResult } from './bundle/main.ts'
import type { CommandContext } from './command-context.ts'
import { queryController } from './daemon-client.ts'
import { type CommandOutput, createUsageError } from './exit-codes-and-output.ts'
import { probeClusterDataPaths } from './live/probe-data-path.ts'
import { type DiagnosticOptions, printDiagnostics } from './print-diagnostics.ts'
import { renderTerminalFindings, toTerminalFinding } from './render-findings.ts'
import { buildClusterDoctorResponse, describeReportAge, readCluster } from './status/read-cluster.ts'
import { type TerminalLayout, wrapText } from './terminal.ts'

/** `probe` is the Service to probe now, or true for all. `bundle` is the path of a support archive to write. */
export type DoctorOptions = DiagnosticOptions & Readonly<{ probe?: string | true; bundle?: string }>
type ResultListener = (result: DoctorResult) => void

const INDENT_COLUMNS = 6

/** Runs `doctor`. Returns 0 if there are no problems, 1 if there are any, and 2 if none were found but a check could not run. */
export async function runDoctor(context: CommandContext, options: DoctorOptions): Promise<number> {
  const { bundle, runDir } = options
  if (bundle === undefined) return await checkAndPrint(context, options, () => {})
  if (runDir !== undefined)
    throw createUsageError('--bundle reads from the API server; run it outside the controller, without --run-dir')
  const { runWithBundle } = await import('./bundle/main.ts')
  return await runWithBundle(context, bundle, (onResult) => checkAndPrint(context, options, onResult))
}

async function checkAndPrint(
  context: CommandContext,
  { output, runDir, probe }: DoctorOptions,
  onResult: ResultListener,
): Promise<number> {
  const { io } = context
  if (probe && runDir !== undefined) throw createUsageError('--probe needs the API server: run it with kubectl metallb')
  const { response, warnings } =
    runDir === undefined
      ? await checkCluster(context, probe, onResult)
      : { response: await queryController<DoctorResponse>(runDir, 'doctor'), warnings: [] }
  const explainCommand = context.formatCommand('explain', 'service', 'NAMESPACE/NAME')
  const { text, status } = renderDoctorReport(response, io.getLayout(), explainCommand)
  await printDiagnostics(io, { response, text, warnings }, output)
  return status
}

async function checkCluster(
  { connect, clock }: CommandContext,
  probe: DoctorOptions['probe'],
  onResult: ResultListener,
) {
  const cluster = await connect()
  const reading = await readCluster(cluster, clock, { fresh: { refresh: true } })
  const onDemandProbes = probe && (await probeClusterDataPaths(cluster, reading.sources.view, probe))
  const sources = { ...reading.sources, ...(onDemandProbes && { onDemandProbes }) }
  const { remarks = [], ...response } = await buildClusterDoctorResponse({ ...reading, sources })
  const age = describeReportAge(reading)
  const result = { ...response, remarks: age === null ? remarks : [...remarks, age] }
  onResult({ reading, response: result })
  return { response: result, warnings: reading.warnings }
}

/**
 * Renders the `doctor` report as human-readable text, with a status mark for each check followed by its findings and
 * their fixes. Also returns the exit code for scripts.
 */
export function renderDoctorReport(
  { findings, checks, remarks = [] }: DoctorResponse,
  layout: TerminalLayout,
  explainCommand = 'metallb explain service NAMESPACE/NAME',
): CommandOutput {
  const shown = new Set<Finding>()
  const texts = [...Map.groupBy(checks, ({ group }) => group)].map(([group, groupChecks]) => {
    const lines = groupChecks.flatMap((check) => renderCheck(check, { findings, shown }, layout))
    return [layout.paint('title', group.toUpperCase()), ...lines, ''].join('\n')
  })
  const unknown = checks.filter((check) => check.result === 'unknown').length
  const status = computeExitStatus(findings, listUnknownReasons(checks))
  const hint = findings.some((one) => getAffectedObjectNames(one, 'Service').length > 0)
    ? `Run "${explainCommand}" for a suggested fix.\n`
    : ''
  const notes = remarks.flatMap((remark) =>
    wrapText(sanitizeForTerminal(`Note: ${remark}`), { width: layout.width, indent: 0 }),
  )
  return {
    text: `${texts.join('\n')}\n${[formatSummary(findings.length, unknown), ...notes].join('\n')}\n${hint}`,
    status,
  }
}

function formatSummary(found: number, unknown: number): string {
  const problems = found === 0 ? 'No problems found' : `${formatPluralizedCount(found, 'problem', 'problems')} found`
  const skipped = unknown === 0 ? '' : `; ${formatPluralizedCount(unknown, 'check', 'checks')} could not run`
  return `${problems}${skipped}.`
}

/**
 * Renders one check of `metallb doctor`. `shown` holds the findings that earlier checks have printed, and this check's
 * findings are added to it.
 */
function renderCheck(
  { subject, result, summary, findings: findingIndexes }: DoctorCheckResult,
  { findings, shown }: Readonly<{ findings: readonly Finding[]; shown: Set<Finding> }>,
  layout: TerminalLayout,
): readonly string[] {
  const { width, paint } = layout
  const indentText = (text: string) => wrapText(sanitizeForTerminal(text), { width, indent: INDENT_COLUMNS })
  const title = sanitizeForTerminal(`${subject}: ${summary}`)
  if (result === 'unknown') return [`  ${paint('bad', '?')} ${subject}`, ...indentText(`unknown: ${summary}`)]
  if (result === 'notApplicable') return [`  - ${title}`]
  const checkFindings = findingIndexes.flatMap((at) => findings[at] ?? [])
  if (checkFindings.length === 0) return [`  ${paint('good', '✓')} ${title}`]
  const newFindings = checkFindings.filter((one) => !shown.has(one))
  const repeatedCodes = new Set(checkFindings.filter((one) => shown.has(one)).map(({ code }) => code))
  for (const one of newFindings) shown.add(one)
  return [
    `  ${paint('bad', checkFindings.some(({ severity }) => severity === 'error') ? '✗' : '!')} ${title}`,
    ...renderTerminalFindings(newFindings.map(toTerminalFinding), layout, INDENT_COLUMNS - 2),
    ...(repeatedCodes.size > 0 ? indentText(`see ${[...repeatedCodes].join(', ')} above`) : []),
  ]
}
