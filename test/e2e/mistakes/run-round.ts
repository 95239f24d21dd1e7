// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a round of scenarios in phases: prepare, inject, diagnose, apply the printed fixes, repair. The phases let the scenarios share the runs of
 * `status` and `doctor`. Failures are collected instead of thrown, so that one run shows all of them and always repairs
 * the cluster.
 */
import assert from 'node:assert/strict'
import type { Finding } from '../../../src/diagnostics/finding.ts'
import { getErrorMessage } from '../../../src/lib/errors.ts'
import { getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import { STATUS_COMMAND } from './builders.ts'
import { type AdminShellFixture, formatShellResult, type ShellResult } from './fixture.ts'
import { applyPrintedFixes } from './printed-fixes.ts'
import type { ExpectedCommand, ExpectedFinding, ExpectedText, MistakeScenario, ScenarioRound } from './scenario.ts'

/** Time limit from making a mistake to the start of the command that diagnoses it. */
export const MAX_DIAGNOSIS_MS = 30_000
/** Additional time to wait for a finding, so that a failure distinguishes a late diagnosis from a missing one. */
const LATE_DIAGNOSIS_MS = 10_000
const RECOVERY_TIMEOUT_MS = 60_000
const DOCTOR_COMMAND = 'kubectl metallb doctor'

/** The result of one test. It has passed if `failures` is empty. */
export type ScenarioOutcome = Readonly<{ name: string; failures: string[] }>

type ScenarioRun = ScenarioOutcome &
  Readonly<{ scenario: MistakeScenario; admin: AdminShellFixture; exitStatus: number }> & {
    /** Time of the mistake on the monotonic clock. It is absent if the preparation or the injection has failed. */
    injectedMs?: number
  }

/** Runs the round, and returns an outcome for each scenario and one for the recovery. */
export async function runRound(rootShell: AdminShellFixture, round: ScenarioRound): Promise<ScenarioOutcome[]> {
  const admin = rootShell.openShell(round.name)
  const runs = round.scenarios.map((scenario): ScenarioRun => {
    const { name } = scenario
    return { name, failures: [], scenario, admin: rootShell.openShell(name), exitStatus: round.exitStatus ?? 1 }
  })
  const forAll = (step: (run: ScenarioRun) => Promise<unknown> | undefined) =>
    Promise.all(runs.map((run) => collectFailure(run, () => step(run))))

  await forAll((run) => run.scenario.prepare?.(run.admin))
  await forAll((run) => (run.failures.length === 0 ? injectAndWaitForFinding(run) : undefined))
  const reports = {
    status: await admin.run(STATUS_COMMAND),
    doctor: await admin.run(DOCTOR_COMMAND),
    doctorJson: await admin.run(`${DOCTOR_COMMAND} -o json`),
  }
  // One scenario at a time, because many concurrent commands would starve the cluster on a small machine.
  for (const run of runs) await checkDiagnosis(run, reports)
  for (const run of runs) await collectFailure(run, () => checkPrintedFixes(run))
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
  const result = await admin.poll(expected.line, (last) => compareResult(last, expected).length === 0, deadlineMs)
  assertResult(result, expected)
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

async function injectAndWaitForFinding(run: ScenarioRun): Promise<void> {
  const { name, admin, scenario } = run
  const { injectOutput, finding } = scenario
  const output = String(await scenario.inject(admin))
  const injectedMs = performance.now()
  run.injectedMs = injectedMs
  const mismatches = injectOutput ? compareText(output, injectOutput) : []
  if (mismatches.length > 0) run.failures.push(`the output of the mistake ${mismatches.join(', and ')}:\n${output}`)
  if (!finding) return
  const result = await admin.poll(
    `${STATUS_COMMAND} -o json`,
    (last) => compareFindings(last, finding, run.exitStatus) === null,
    injectedMs + MAX_DIAGNOSIS_MS + LATE_DIAGNOSIS_MS,
  )
  assertFinding(result, finding, run.exitStatus)
  const tookMs = Math.max(0, result.startedMs - injectedMs)
  process.stdout.write(`named after ${(tookMs / 1000).toFixed(1)} s: ${name}\n`)
  assert.ok(tookMs <= MAX_DIAGNOSIS_MS, `diagnosed only after ${Math.round(tookMs)} ms`)
}

async function checkDiagnosis(
  run: ScenarioRun,
  { status, doctor, doctorJson }: Readonly<Record<'status' | 'doctor' | 'doctorJson', ShellResult>>,
): Promise<void> {
  const { admin, scenario, exitStatus, injectedMs } = run
  if (injectedMs === undefined) return
  const { finding, commands = [] } = scenario
  for (const result of [status, doctor]) {
    admin.record(formatShellResult(result))
    if (!finding && exitStatus !== 0) continue
    // `status` shortens a section with many findings. Its JSON output, which is complete, has been checked already.
    const shortened = result === status ? '|and \\d+ more; use -o json' : ''
    const contains = finding ? [new RegExp(`\\b${finding.code}\\b${shortened}`)] : []
    await collectFailure(run, () => assertResult(result, { line: result.line, status: exitStatus, contains }))
  }
  if (finding) await collectFailure(run, () => assertFinding(doctorJson, finding, exitStatus))
  for (const command of commands) {
    await collectFailure(run, () => waitForCommand(admin, command, injectedMs + MAX_DIAGNOSIS_MS))
  }
  await collectFailure(run, () => scenario.verify?.(admin))
}

async function checkPrintedFixes({ admin, scenario, injectedMs }: ScenarioRun): Promise<void> {
  const { finding: expected, commands = [] } = scenario
  if (injectedMs === undefined || !expected) return
  const [explained] = commands.flatMap(({ line }) => /explain service (\S+)/.exec(line)?.[1] ?? [])
  const isOwnFinding = (finding: Finding) =>
    finding.code === expected.code && compareText(JSON.stringify(finding), expected).length === 0
  await applyPrintedFixes(admin, { service: explained, ...scenario, isOwnFinding })
}

/** Returns how a text differs from the expectation, as predicates such as "does not match /x/". */
function compareText(text: string, { contains, lacks }: ExpectedText): string[] {
  const missing = contains.filter((pattern) => !pattern.test(text)).map((pattern) => `does not match ${pattern}`)
  return lacks?.test(text) ? [...missing, `must not match ${lacks}`] : missing
}

function compareResult({ text, status }: ShellResult, expected: ExpectedCommand): string[] {
  const isStatusWrong = expected.status !== undefined && status !== expected.status
  return [...compareText(text, expected), ...(isStatusWrong ? [`must have the exit status ${expected.status}`] : [])]
}

function assertResult(result: ShellResult, expected: ExpectedCommand): void {
  const mismatches = compareResult(result, expected)
  assert.ok(mismatches.length === 0, `the command ${mismatches.join(', and ')}:\n${formatShellResult(result)}`)
}

function assertFinding(result: ShellResult, expected: ExpectedFinding, exitStatus: number): void {
  const mismatch = compareFindings(result, expected, exitStatus)
  assert.ok(mismatch === null, `${result.line}: ${mismatch}`)
}

/**
 * Returns null if the JSON output of `status` or `doctor` has the expected finding exactly once, and otherwise a
 * description with all actual findings.
 */
function compareFindings(result: ShellResult, expected: ExpectedFinding, exitStatus: number): string | null {
  if (!result.stdout.startsWith('{')) return `printed no JSON:\n${formatShellResult(result)}`
  const findings = getNestedList(JSON.parse(result.stdout), 'findings')
  const { length } = findings.filter((finding) => {
    const isProblem =
      getNestedString(finding, 'severity') !== 'note' && getNestedString(finding, 'acknowledgedBy') === ''
    return (
      getNestedString(finding, 'code') === expected.code &&
      isProblem === (exitStatus !== 0) &&
      compareText(JSON.stringify(finding), expected).length === 0
    )
  })
  if (length === 1) return null
  const kind = exitStatus === 0 ? 'note or acknowledged warning' : 'error or warning'
  const patterns = `${expected.contains.join(' and ')}${expected.lacks ? `, but not ${expected.lacks}` : ''}`
  const actual = findings.map((finding) => JSON.stringify(finding)).join('\n')
  return `expected one ${kind} ${expected.code} that matches ${patterns}, found ${length} in:\n${actual}`
}
