// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../test/framework/fake/cli-context.ts'
import { PODS } from '../kube/api-resources.ts'
import { type LogsOptions, runLogs } from './logs.ts'

const LOGS = {
  controller: [
    { ts: '2026-01-01T00:00:01Z', level: 'info', msg: 'Assigned "a"', service: 'default/web', ips: ['2001:db8::1'] },
    { ts: '2026-01-01T00:00:03Z', level: 'info', msg: 'Assigned', service: 'default/web2', ips: ['2001:db8::10'] },
  ],
  speaker: [{ level: 'warn', services: ['default/web'], ips: ['2001:db8::1'], msg: 'x', ts: '2026-01-01T00:00:00Z' }],
}
const EXPECTED =
  '2026-01-01T00:00:00Z speaker warn: x\n2026-01-01T00:00:01Z controller info default/web: Assigned "a"\n'

function createContext(): FakeCommandContext {
  const context = new FakeCommandContext()
  for (const [name, records] of Object.entries(LOGS)) {
    const metadata = { namespace: 'metallb-system', name, labels: { app: 'metallb' } }
    context.cluster.api.put(PODS, { metadata, spec: { containers: [{ name }] } })
    const lines = ['not JSON: default/web', ...records.map((record) => JSON.stringify(record))]
    context.cluster.api.intercept({ name, subresource: 'log' }, (request) => {
      if (request.query?.['tailLines'] === '0') return ''
      return lines.join('\n')
    })
  }
  return context
}

const run = (context: FakeCommandContext, args: readonly string[], options: LogsOptions = {}) =>
  context.run(() => runLogs(context, args, options))

for (const text of ['web', 'svc/web', 'svc web', 'default/web', '2001:DB8:0::1']) {
  test(`logs ${text} prints the matching lines of all Pods in chronological order`, async () => {
    const context = createContext()
    assert.deepEqual([await run(context, text.split(' ')), context.stdout, context.stderr], [0, EXPECTED, ''])
  })
}

test('logs passes --since and --tail to the API server, and exits with 1 if no line matches', async () => {
  const context = createContext()
  assert.equal(await run(context, ['web'], { since: 90_000, tail: 0 }), 1)
  assert.deepEqual(context.cluster.api.requests.findLast(({ path }) => path.endsWith('/log'))?.query, {
    container: 'speaker',
    sinceSeconds: '90',
    tailLines: '0',
  })
})

test('logs names a log that it cannot read, and does not conclude from it that nothing was logged', async () => {
  const context = createContext()
  const metadata = { namespace: 'metallb-system', name: 'lost', labels: { app: 'metallb' } }
  context.cluster.api.put(PODS, { metadata, spec: { containers: [{ name: 'speaker' }] } })
  context.cluster.api.fail({ name: 'lost' }, 'timeout')
  assert.deepEqual([await run(context, ['web']), context.stdout], [0, EXPECTED])
  assert.match(context.stderr, /^Warning: cannot read the log of container speaker of Pod lost: /)
  assert.equal(await run(context, ['other']), 2)
})

test('logs counts a single container in the singular', async () => {
  const context = createContext()
  context.cluster.api.delete(PODS, { namespace: 'metallb-system', name: 'speaker' })
  await run(context, ['other'])
  assert.match(context.stderr, /found in 1 container in namespace/)
})

test('logs names the missing permission', async () => {
  const context = new FakeCommandContext()
  context.cluster.api.fail({}, 'forbidden')
  assert.equal(await run(context, ['web']), 2)
  assert.match(context.stderr, /^error: forbidden: missing permission to list pods in namespace metallb-system/)
})
