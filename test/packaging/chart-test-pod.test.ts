// SPDX-License-Identifier: Apache-2.0
/** Tests the `helm test` Pod, which `helm template | kubectl apply` and kustomize treat as an ordinary object. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:https'
import { test } from 'node:test'
import { parse } from 'yaml'
import { getNestedField, getNestedList } from '../../src/lib/unstructured.ts'
import { createSelfSignedCertificate } from '../../src/lib/x509.ts'
import { renderChart } from '../../tools/generate/render-chart.ts'

/** Runs the test Pod's script against a loopback port, with the clock accelerated by the factor `speed`. */
function runTestPod(speed: number, port = '1') {
  const [container] = getNestedList(parse(renderChart('', '--show-only', 'templates/test.yaml')), 'spec', 'containers')
  const script = `performance.now = () => process.uptime() * ${1000 * speed};\n${String(getNestedList(container, 'command').at(-1))}`
  const env = { METALLB_WEBHOOK_SERVICE_SERVICE_HOST: '127.0.0.1', METALLB_WEBHOOK_SERVICE_SERVICE_PORT: port }
  return spawn(process.execPath, ['--eval', script], { env, stdio: ['ignore', 'pipe', 'pipe'] })
}

test('the Helm test Pod retries until a controller responds, and then succeeds', async (context) => {
  const names = { commonName: 'controller', dnsNames: ['controller'] }
  const identity = await createSelfSignedCertificate(names, { notBeforeMs: 0, notAfterMs: 1000 })
  const controller = createServer(identity, (_, response) => response.end())
  controller.once('connection', (socket) => socket.destroy())
  await once(controller.listen(0, '127.0.0.1'), 'listening')
  context.after(() => controller.close())
  const child = runTestPod(1, String(getNestedField(controller.address(), 'port')))
  context.after(() => child.kill())
  const [output, [status]] = await Promise.all([child.stdout.toArray(), once(child, 'exit')])
  assert.match(output.join(''), /^waiting for a controller/)
  assert.equal(status, 0)
})

test('the Helm test Pod fails with the connection error after its timeout', async () => {
  const child = runTestPod(1_000_000)
  const [errors, [status]] = await Promise.all([child.stderr.toArray(), once(child, 'exit')])
  assert.equal(status, 1)
  assert.match(errors.join(''), /no controller answered at 127\.0\.0\.1:1 .*ECONNREFUSED/)
})

test('tests.enabled=false omits the Helm test Pod', () => {
  assert.doesNotMatch(renderChart('tests: {enabled: false}'), /^kind: Pod$/m)
})
