// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { createTerminalIo } from './terminal-io.ts'

const INJECTION = '\u001b]0;OWNED\u0007\u009b2J\r\b\u202e\nforged'
const ESCAPED = String.raw`\u001b]0;OWNED\u0007\u009b2J\u000d\u0008\u202e forged`

function createTerminal({ isTTY = false, env = {} }: Readonly<{ isTTY?: boolean; env?: NodeJS.ProcessEnv }> = {}) {
  const [stdin, output] = [Object.assign(new PassThrough(), { isTTY }), Object.assign(new PassThrough(), { isTTY })]
  const io = createTerminalIo({ stdin, stdout: output, stderr: output, env })
  return { io, stdin, readOutput: () => String(output.read(output.readableLength) ?? '') }
}

for (const method of ['print', 'warn', 'showProgress'] as const) {
  test(`the terminal's ${method} lets untrusted text neither control the terminal nor forge a line`, () => {
    const { io, readOutput } = createTerminal()
    io[method](INJECTION)
    assert.equal(readOutput(), `${ESCAPED}\n`)
  })
}

const PLAIN_CASES = [
  { name: 'in a pipe', options: {} },
  { name: 'on a terminal with NO_COLOR', options: { isTTY: true, env: { NO_COLOR: '1' } } },
]
for (const { name, options } of PLAIN_CASES) {
  test(`showProgress prints each change as a plain line ${name}`, () => {
    const { io, readOutput } = createTerminal(options)
    for (const text of ['2 left', '2 left', '1 left']) io.showProgress(text)
    assert.equal(readOutput(), '2 left\n1 left\n')
  })
}

test('confirm resolves with null without a terminal, with the answer on one, and with false after Ctrl-C', async () => {
  assert.equal(await createTerminal().io.confirm('Go on?'), null)
  for (const [input, expected] of Object.entries({ 'y\n': true, '\n': false, '\u0003': false })) {
    const { io, stdin } = createTerminal({ isTTY: true })
    const answer = io.confirm('Go on?')
    stdin.write(input)
    assert.equal(await answer, expected)
  }
})
