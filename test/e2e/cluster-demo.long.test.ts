// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { mention } from '../framework/mention.ts'
import { ClusterDemoProcess, waitFor } from './cluster-demo-process.ts'

const ROOT = join(import.meta.dirname, '../..')

test('the cluster demo cleans up after a killed run, and with --keep its printed commands work until Ctrl-C', async () => {
  const killed = new ClusterDemoProcess()
  await killed.waitForOutput(mention('nodes are Ready'))
  killed.child.kill('SIGKILL')
  await killed.waitForExit()
  await waitFor('all processes of the killed demo have exited', () => killed.listProcesses().length === 0)

  const next = new ClusterDemoProcess('--keep')
  await next.waitForOutput(mention('images are loaded'))
  killed.assertCleanedUp()

  await next.waitForOutput(mention('keeps running', 'Ctrl-C'))
  const hints = next.output.split('\n').filter((line) => line.startsWith('  test/framework/netns/enter '))
  const [pods = '', response = '', services = ''] = hints.map((hint) =>
    execFileSync('sh', ['-c', hint], { cwd: ROOT, encoding: 'utf8' }),
  )
  assert.equal(pods.match(/ metallb-speaker-\w+ +2\/2 +Running /g)?.length, 3, pods)
  assert.match(response, /"pod":"web-/)
  assert.match(services, /^web +192\.168\.1\.240 +lan /m)

  next.child.kill('SIGINT')
  assert.equal(await next.waitForExit(), 0, next.output)
  next.assertCleanedUp()
})
