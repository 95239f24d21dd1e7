// SPDX-License-Identifier: Apache-2.0
/** Tests the CLI's line of progress on a pseudo-terminal, which `script` provides. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'

const PROGRESS_LINE = /\rWorking\.\.\. \d+ s/
const MAIN = join(import.meta.dirname, '../../../src/main.ts')
const POOL = `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: lan}
spec: {addresses: [192.0.2.0/28]}
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {name: all}
`

/** `block` stops the main thread until the test has seen the progress, and `idle` leaves time for two redraws. */
const PROGRAM_PRELUDE = `
import { readFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { pauseProgress, runWithoutProgress, startProgress } from '${import.meta.resolve('../../../src/cli/progress.ts')}'
const block = () => readFileSync('fifo')
const idle = () => setTimeout(2500)
startProgress()
`

type TerminalRun = Readonly<{
  /** A shell command. It can read the named pipe `fifo`, which gets `POOL` once the progress is visible. */
  command?: string
  /** The statements of `program.mjs`. */
  program?: string
}>

/** Runs a command on a pseudo-terminal. Returns whether the progress appeared, and the lines left on the screen. */
async function runOnTerminal({ command = '"$NODE" program.mjs', program = '' }: TerminalRun) {
  const cwd = createScratchDirectory('progress')
  writeFileSync(join(cwd, 'program.mjs'), `${PROGRAM_PRELUDE}${program}\npauseProgress()`)
  execFileSync('mkfifo', ['fifo'], { cwd })

  const env = { PATH: process.env['PATH'], NODE: process.execPath, MAIN }
  const child = spawn('script', ['-qec', command, '/dev/null'], { cwd, env, timeout: 60_000 })
  let output = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    const wasVisible = PROGRESS_LINE.test(output)
    output += text
    if (!wasVisible && PROGRESS_LINE.test(output)) void writeFile(join(cwd, 'fifo'), POOL)
  })
  await once(child, 'close')

  assert.equal(child.exitCode, 0, output)
  return { cwd, hasProgress: PROGRESS_LINE.test(output), screen: output.split('\r\n').map(renderLine) }
}

/** Returns what a terminal shows for a line in which each carriage return starts to overwrite the text before it. */
function renderLine(line: string): string {
  const shown = line.split('\r').reduce((before, text) => text + before.slice(text.length))
  return shown.trimEnd()
}

const CASES: readonly (TerminalRun & Readonly<{ name: string; hasProgress: boolean; screen: string[] }>)[] = [
  {
    name: 'appears while the main thread is blocked, and is erased before the output',
    program: "block(); console.log('ok')",
    hasProgress: true,
    screen: ['ok', ''],
  },
  {
    name: 'returns after a warning',
    program: "console.error('warning'); block()",
    hasProgress: true,
    screen: ['warning', ''],
  },
  {
    name: 'returns after a wait for another program',
    program: 'await runWithoutProgress(async () => {}); block()',
    hasProgress: true,
    screen: [''],
  },
  {
    name: 'does not appear between two lines of output',
    program: "console.log('a'); await idle(); console.log('b')",
    hasProgress: false,
    screen: ['a', 'b', ''],
  },
  {
    name: 'does not overwrite a prompt',
    program: "process.stderr.write('Continue?'); await idle()",
    hasProgress: false,
    screen: ['Continue?'],
  },
  {
    name: 'does not appear during a wait for another program',
    program: 'await runWithoutProgress(idle)',
    hasProgress: false,
    screen: [''],
  },
  {
    name: 'does not appear in a pipe',
    command: '"$NODE" program.mjs 2>&1 | cat',
    program: 'await idle()',
    hasProgress: false,
    screen: [''],
  },
]

suite('the line of progress', { concurrency: true }, () => {
  for (const { name, hasProgress, screen, ...run } of CASES) {
    test(name, async () => {
      const result = await runOnTerminal(run)

      assert.deepEqual([result.hasProgress, result.screen], [hasProgress, screen])
    })
  }

  test('appears during a command whose output goes to a file, and leaves nothing behind', async () => {
    const command = '"$NODE" "$MAIN" simulate fifo >result.json'

    const { cwd, hasProgress, screen } = await runOnTerminal({ command })

    assert.deepEqual({ hasProgress, screen }, { hasProgress: true, screen: [''] })
    assert.partialDeepStrictEqual(JSON.parse(readFileSync(join(cwd, 'result.json'), 'utf8')), { configured: true })
  })
})
