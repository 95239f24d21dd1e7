// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a round of scenarios in phases: prepare, inject, diagnose, apply the printed fixes, repair. The phases let the
 * scenarios share the runs of `status` and `doctor`. Failures are collected instead of thrown, so that one run shows all
 * of them and always repairs the cluster.
 */
import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import { describeCode } from '../../../src/findings/catalogue.ts'
import { type Finding, formatRemediation, needsAttention } from '../../../src/findings/finding.ts'
import { getErrorMessage } from '../../../src/lib/errors.ts'
import { mention } from '../../framework/mention.ts'
import { DOCTOR_COMMAND, STATUS_COMMAND } from './builders.ts'
import { type AdminShellFixture, formatShellResult, type ShellResult } from './fixture.ts'
import { applyPrintedFixes } from './printed-fixes.ts'
import type { ExpectedCommand, ExpectedFinding, ExpectedText, MistakeScenario, ScenarioRound } from './scenario.ts'

/** Time limit from making a mistake to the start of the command that diagnoses it. */
const MAX_DIAGNOSIS_MS = 30_000
/** Additional time to wait for a diagnosis, so that a failure distinguishes a late one from a missing one. */
const LATE_DIAGNOSIS_MS = 10_000
const RECOVERY_TIMEOUT_MS = 60_000
/** Ends a section of `status` that has too many findings to show them all. */
const SHORTENED_SECTION = mention('more use -o')

/** The result of one test. It has passed if `failures` is empty. */
export type ScenarioOutcome = Readonly<{ name: string; failures: string[] }>

type ScenarioRun = ScenarioOutcome &
  Readonly<{ scenario: MistakeScenario; admin: AdminShellFixture; exitStatus: number }> & {
    /** Time of the mistake on the monotonic clock. It is absent if the preparation or the injection has failed. */
    injectedMs?: number
  }

/** The runs of `status` and `doctor` that all scenarios of a round share. */
type Reports = Readonly<Record<'status' | 'doctor' | 'doctorJson', ShellResult>>

/** Returns how a result differs from the expectation, as predicates such as "does not match /x/". */
type Comparison = (result: ShellResult) => readonly string[]

/** Runs the round. Returns an outcome for each scenario and, unless the round is destructive, one for the recovery. */
export async function runRound(rootShell: AdminShellFixture, round: ScenarioRound): Promise<ScenarioOutcome[]> {
  const admin = rootShell.openShell(round.name)
  const runs = round.scenarios.map((scenario): ScenarioRun => {
    const { name } = scenario
    return { name, failures: [], scenario, admin: rootShell.openShell(name), exitStatus: round.exitStatus ?? 1 }
  })
  const forAll = (step: (run: ScenarioRun) => Promise<unknown> | undefined) =>
    Promise.all(runs.map((run) => collectFailure(run, () => step(run))))

  await forAll((run) => run.scenario.prepare?.(run.admin))
  await forAll((run) => (run.failures.length === 0 ? injectAndTimeDiagnosis(run) : undefined))

  const reports = {
    status: await admin.run(STATUS_COMMAND),
    doctor: await admin.run(DOCTOR_COMMAND),
    doctorJson: await admin.run(`${DOCTOR_COMMAND} -o json`),
  }
  // One scenario at a time, because many concurrent commands would starve the cluster on a small machine.
  for (const run of runs) await checkDiagnosis(run, reports)
  for (const run of runs) await collectFailure(run, () => checkPrintedFixes(run))
  if (round.isDestructive) return runs

  await forAll((run) => (run.scenario.repair ? run.scenario.repair(run.admin) : run.admin.cleanUp()))
  const recovery = { name: 'status and doctor exit with 0 at the end of the round', failures: [], admin }
  await collectFailure(recovery, () => waitUntilHealthy(admin))
  await forAll((run) => run.admin.cleanUp())

  return [...runs, recovery]
}

/** Waits until both `status` and `doctor` exit with 0. */
async function waitUntilHealthy(admin: AdminShellFixture): Promise<void> {
  const deadlineMs = performance.now() + RECOVERY_TIMEOUT_MS
  for (const line of [STATUS_COMMAND, DOCTOR_COMMAND]) {
    await waitForCommand(admin, { line, status: 0, contains: [] }, deadlineMs)
  }
}

/** Polls a command until it has the expected result, and throws with its last output if the deadline passes first. */
export async function waitForCommand(
  admin: AdminShellFixture,
  expected: ExpectedCommand,
  deadlineMs = performance.now() + MAX_DIAGNOSIS_MS,
): Promise<void> {
  await waitForResult(admin, expected.line, (result) => compareResult(result, expected), deadlineMs)
}

async function waitForResult(
  admin: AdminShellFixture,
  line: string,
  compare: Comparison,
  deadlineMs: number,
): Promise<ShellResult> {
  const result = await admin.poll(line, (last) => compare(last).length === 0, deadlineMs)
  assertResult(result, compare)
  return result
}

function assertResult(result: ShellResult, compare: Comparison): void {
  const mismatches = compare(result)
  assert.ok(mismatches.length === 0, `the command ${mismatches.join(', and ')}:\n${formatShellResult(result)}`)
}

async function collectFailure(
  { admin, failures }: Pick<ScenarioRun, 'admin' | 'failures'>,
  step: () => unknown,
): Promise<void> {
  try {
    await step()
  } catch (error) {
    failures.push(getErrorMessage(error))
    admin.record(`FAILED: ${getErrorMessage(error).split('\n')[0]}`)
  }
}

/** Makes the mistake, and checks that `status` and the timed commands diagnose it within the time limit. */
async function injectAndTimeDiagnosis(run: ScenarioRun): Promise<void> {
  const { name, admin, scenario, exitStatus } = run
  const { injectOutput, finding, commands = [] } = scenario

  const output = String(await scenario.inject(admin))
  const injectedMs = performance.now()
  run.injectedMs = injectedMs

  const mismatches = injectOutput ? compareText(output, injectOutput) : []
  if (mismatches.length > 0) run.failures.push(`the output of the mistake ${mismatches.join(', and ')}:\n${output}`)

  const timeDiagnosis = (line: string, compare: Comparison) =>
    collectFailure(run, async () => {
      const { startedMs } = await waitForResult(admin, line, compare, injectedMs + MAX_DIAGNOSIS_MS + LATE_DIAGNOSIS_MS)
      const tookMs = Math.max(0, startedMs - injectedMs)
      process.stdout.write(`named after ${(tookMs / 1000).toFixed(1)} s by ${line}: ${name}\n`)
      assert.ok(tookMs <= MAX_DIAGNOSIS_MS, `${line} diagnosed the mistake only after ${Math.round(tookMs)} ms`)
    })
  const timedCommands = commands.filter(({ isTimed }) => isTimed)
  await Promise.all([
    finding && timeDiagnosis(`${STATUS_COMMAND} -o json`, (result) => compareFindings(result, finding, exitStatus)),
    ...timedCommands.map((command) => timeDiagnosis(command.line, (result) => compareResult(result, command))),
  ])
}

async function checkDiagnosis(run: ScenarioRun, reports: Reports): Promise<void> {
  const { admin, scenario, injectedMs } = run
  if (injectedMs === undefined) return

  await checkReports(run, reports)

  const untimedCommands = scenario.commands?.filter(({ isTimed }) => !isTimed) ?? []
  for (const command of untimedCommands) {
    await collectFailure(run, () => waitForCommand(admin, command, injectedMs + MAX_DIAGNOSIS_MS))
  }

  await collectFailure(run, () => scenario.verify?.(admin))
}

/** Checks that `status` and `doctor` print the scenario's finding, and have the round's exit status. */
async function checkReports(run: ScenarioRun, { status, doctor, doctorJson }: Reports): Promise<void> {
  const { admin, scenario, exitStatus } = run
  const { finding } = scenario
  for (const report of [status, doctor]) admin.record(formatShellResult(report))
  if (!finding && exitStatus !== 0) return

  // If the controller is slow to answer, a command uses its published report, which may not have the finding yet.
  const mayRepeat = finding !== undefined && describeCode(finding.code).mayBeStale
  const check = (report: ShellResult, compare: Comparison) =>
    collectFailure(run, async () => {
      const isRepeated = mayRepeat && compare(report).length > 0
      if (isRepeated) await waitForResult(admin, report.line, compare, performance.now() + MAX_DIAGNOSIS_MS)
      else assertResult(report, compare)
    })

  const contains = finding ? [new RegExp(`\\b${finding.code}\\b`), ...(finding.contains ?? [])] : []
  await check(status, (result) => {
    // The JSON output of `status`, which is never shortened, has been checked already.
    const isShortened = SHORTENED_SECTION.test(result.text)
    return compareResult(result, { status: exitStatus, contains: isShortened ? [] : contains })
  })
  await check(doctor, (result) => compareResult(result, { status: exitStatus, contains }))
  if (finding) await check(doctorJson, (result) => compareFindings(result, finding, exitStatus))
}

async function checkPrintedFixes({ admin, scenario, injectedMs }: ScenarioRun): Promise<void> {
  const { finding: expected, commands = [] } = scenario
  const isDiagnosed = expected !== undefined || scenario.service !== undefined
  if (injectedMs === undefined || !isDiagnosed) return

  const [explained] = commands.flatMap(({ line }) => /explain service (\S+)/.exec(line)?.[1] ?? [])
  const isOwnFinding = (finding: Finding) => expected !== undefined && matchesFinding(finding, expected)
  await applyPrintedFixes(admin, { service: explained, ...scenario, isOwnFinding })
}

/** Returns how a text differs from the expectation, in the form of a `Comparison`. */
function compareText(text: string, { contains, lacks }: ExpectedText): string[] {
  const missing = contains.filter((pattern) => !pattern.test(text)).map((pattern) => `does not match ${pattern}`)
  return lacks?.test(text) ? [...missing, `must not match ${lacks}`] : missing
}

function compareResult({ text, status }: ShellResult, expected: Omit<ExpectedCommand, 'line'>): string[] {
  const isStatusWrong = expected.status !== undefined && status !== expected.status
  return [...compareText(text, expected), ...(isStatusWrong ? [`must have the exit status ${expected.status}`] : [])]
}

/** Requires that the JSON output of `status` or `doctor` has the expected finding exactly once. */
function compareFindings({ stdout }: ShellResult, expected: ExpectedFinding, exitStatus: number): string[] {
  if (!stdout.startsWith('{')) return ['prints no JSON']

  const { findings }: Readonly<{ findings: readonly Finding[] }> = JSON.parse(stdout)
  const isProblem = exitStatus !== 0
  const { length } = findings.filter(
    (finding) => needsAttention(finding) === isProblem && matchesFinding(finding, expected),
  )
  if (length === 1) return []

  const kind = isProblem ? 'errors or warnings' : 'notes or acknowledged warnings'
  return [`has ${length} ${kind} instead of one like ${inspect(expected, { breakLength: Infinity })}`]
}

function matchesFinding(finding: Finding, { contains = [], lacks, ...fields }: ExpectedFinding): boolean {
  const actualFields = new Map<string, unknown>(Object.entries(finding))
  const hasFields = Object.entries(fields).every(([key, expected]) => {
    const actualItems = new Set([actualFields.get(key)].flat())
    return [expected].flat().every((item) => actualItems.has(item))
  })

  const text = formatRemediation(finding)
  return hasFields && contains.every((pattern) => pattern.test(text)) && !lacks?.test(text)
}
