// SPDX-License-Identifier: Apache-2.0
/** The Pod of `helm test`, which is an ordinary object for `helm template | kubectl apply` and for kustomize. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { parse } from 'yaml'
import { listAt } from '../../src/lib/unchecked.ts'
import { render } from '../../tools/chart.ts'

/** Runs the Pod's program against a port on which nothing listens, with a clock that `speed` accelerates. */
function runWithoutController(speed: number) {
  const [container] = listAt(parse(render('', '--show-only', 'templates/test.yaml')), 'spec', 'containers')
  const program = `performance.now = () => process.uptime() * ${1000 * speed};\n${String(listAt(container, 'command').at(-1))}`
  const env = { METALLB_WEBHOOK_SERVICE_SERVICE_HOST: '127.0.0.1', METALLB_WEBHOOK_SERVICE_SERVICE_PORT: '1' }
  return spawn(process.execPath, ['--eval', program], { env, stdio: ['ignore', 'pipe', 'pipe'] })
}

test('the test Pod tries again while no controller listens', async (context) => {
  const child = runWithoutController(1)
  context.after(() => child.kill())
  let output = ''
  for await (const chunk of child.stdout) {
    output += chunk
    if (output.split('waiting for a controller').length > 2) return
  }
  assert.fail(`the program ended without a second attempt: ${output}`)
})

test('the test Pod fails with the reason when its time is over', async () => {
  const child = runWithoutController(1_000_000)
  const [errors, [status]] = await Promise.all([child.stderr.toArray(), once(child, 'exit')])
  assert.equal(status, 1)
  assert.match(errors.join(''), /no controller answered at 127\.0\.0\.1:1 .*ECONNREFUSED/)
})

test('tests.enabled=false leaves the test Pod out', () => {
  assert.doesNotMatch(render('tests: {enabled: false}'), /^kind: Pod$/m)
})
