// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { ClusterDemo, eventually } from './cluster-demo-run.ts'

const ROOT = join(import.meta.dirname, '../..')

test('the cluster demo cleans up after a killed run, and with --keep its printed commands work until Ctrl-C', async () => {
  const killed = new ClusterDemo()
  await killed.said('all nodes are Ready')
  killed.child.kill('SIGKILL')
  await killed.ended()
  await eventually('all processes of the killed demo have exited', () => killed.processes().length === 0)
  const next = new ClusterDemo('--keep')
  await next.said('the images are on all nodes')
  killed.assertGone()
  await next.said('It keeps running until Ctrl-C')
  const hints = next.output.split('\n').filter((line) => line.startsWith('  lab/enter '))
  const [pods = '', page = ''] = hints.map((hint) => execFileSync('sh', ['-c', hint], { cwd: ROOT, encoding: 'utf8' }))
  assert.equal(pods.match(/ speaker-\w+ +1\/1 +Running /g)?.length, 3, pods)
  assert.match(page, /"pod":"web-/)
  next.child.kill('SIGINT')
  assert.equal(await next.ended(), 0, next.output)
  next.assertGone()
})
