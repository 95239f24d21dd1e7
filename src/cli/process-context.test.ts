// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseCommandLine } from '../../test/framework/cli-command-line.ts'
import { PLUGIN_NAME } from './commands/program.ts'
import { runWithProcessContext } from './process-context.ts'

test('formatCommand repeats the flags that select the cluster and the user, unless the command has its own', async () => {
  const { command } = parseCommandLine(PLUGIN_NAME, 'fleet status --context a --as ann --as-group x'.split(' '))
  assert(command)
  const lines: string[] = []
  await runWithProcessContext(command, ({ formatCommand }) => {
    lines.push(formatCommand('undrain', 'n1'), formatCommand('status', '--context', 'b'))
    return Promise.resolve(0)
  })
  assert.deepEqual(lines, [
    'kubectl metallb undrain n1 --context a --as ann --as-group x',
    'kubectl metallb status --context b --as ann --as-group x',
  ])
})
