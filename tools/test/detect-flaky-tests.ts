// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `make soak TESTS='FILE...'`: runs each test file 20 times, every second time while two busy loops load two
 * CPUs, to detect flaky tests before they are committed. Prints the details of each failure.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { evaluateStageOutput, extractTestFailures } from './stage-results.ts'
import { buildTestCommand } from './test-stages.ts'

const RUNS = 20
const BUSY_PROCESSES = 2

function startBusyLoop(): ChildProcess {
  return spawn('setpriv', ['--pdeathsig', 'KILL', process.execPath, '-e', 'while (true);'], { stdio: 'ignore' })
}

/** Runs a test file once. Resolves to the failure details, or undefined if all tests passed. */
async function runTestFile(file: string): Promise<string | undefined> {
  const [executable = '', ...args] = buildTestCommand([file])
  const child = spawn(executable, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  let output = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
  })

  const [code] = await once(child, 'close')
  const { counts, problems } = evaluateStageOutput('tests', output, code ?? 1)
  return counts.failed === 0 ? undefined : [...problems, ...extractTestFailures(output)].join('\n')
}

async function repeat(file: string): Promise<boolean> {
  let failures = 0
  for (let run = 1; run <= RUNS; run += 1) {
    const busy = run % 2 === 0 ? Array.from({ length: BUSY_PROCESSES }, startBusyLoop) : []
    const startMs = performance.now()
    const failure = await runTestFile(file)
    for (const child of busy) child.kill('SIGKILL')

    const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
    const loadLabel = busy.length > 0 ? 'under CPU load' : 'without load'
    process.stdout.write(
      `${file} ${run}/${RUNS} ${loadLabel}: ${failure === undefined ? 'passed' : 'FAILED'} in ${seconds} s\n`,
    )

    if (failure === undefined) continue
    failures += 1
    process.stdout.write(`${failure}\n`)
  }

  process.stdout.write(`${file}: failed in ${failures} of ${RUNS} runs\n`)
  return failures === 0
}

const files = process.argv.slice(2)
if (files.length === 0) process.stderr.write('repeat: specify at least one test file\n')

let allPassed = files.length > 0
for (const file of files) {
  const hasPassed = await repeat(file)
  if (!hasPassed) allPassed = false
}
process.exitCode = allPassed ? 0 : 1
