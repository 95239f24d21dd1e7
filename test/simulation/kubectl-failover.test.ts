// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `kubectl metallb fleet failover-test`: how it evaluates its requests, when it refuses to start, and that it
 * restores the Pods. kubectl and curl are stubs; the multi-cluster interoperability tests use the real ones.
 */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'

const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
const SCRIPT = readFileSync(PLUGIN, 'utf8')
const MEASURE_FUNCTIONS = ['measure', 'measured'].map(
  (name) => new RegExp(`^${name}\\(\\).*?^}$`, 'ms').exec(SCRIPT)?.[0] ?? '',
)

/**
 * Case name, requests as `<start in ms> <HTTP status>`, and the expected summary for the window from second 1 to second
 * 9.
 */
const CASES: readonly Readonly<{ name: string; requests: readonly string[]; expected: string }>[] = [
  {
    name: 'fleet failover-test reports no loss if every request gets a response',
    requests: ['1000 200', '1200 200', '1400 404'],
    expected: '3 requests, none lost',
  },
  {
    name: 'fleet failover-test reports zero requests for an empty log',
    requests: [],
    expected: '0 requests, none lost',
  },
  {
    name: 'fleet failover-test ignores requests outside the measurement window',
    requests: ['999 0', '1000 200', '8999 200', '9000 0'],
    expected: '2 requests, none lost',
  },
  {
    name: 'fleet failover-test measures the gap from the first lost request to the next response',
    requests: ['1000 200', '1200 0', '1400 0', '1600 200'],
    expected: '4 requests, 2 lost, no answer for 0.4 s',
  },
  {
    name: 'fleet failover-test counts 5xx responses as lost requests',
    requests: ['1000 503', '1200 500', '2100 200'],
    expected: '3 requests, 2 lost, no answer for 1.1 s',
  },
  {
    name: 'fleet failover-test reports the longest of several gaps even if responses are logged out of order',
    requests: ['1000 200', '1400 200', '2600 200', '3000 200', '1200 0', '2000 0', '2200 0', '2800 0'],
    expected: '8 requests, 4 lost, no answer for 0.6 s',
  },
  {
    name: 'fleet failover-test measures a gap that lasts until the last request',
    requests: ['1000 200', '1200 0', '4000 0', '8200 0'],
    expected: '4 requests, 3 lost, no answer for 7.0 s',
  },
]

for (const { name, requests, expected } of CASES) {
  test(name, () => {
    const script = [...MEASURE_FUNCTIONS, 'measure 1000 9000 | measured now'].join('\n')
    const input = requests.map((line) => `${line}\n`).join('')
    const { stdout, stderr } = spawnSync('sh', ['-euc', script], { input, encoding: 'utf8' })
    assert.deepEqual([stdout, stderr], [`${'now'.padEnd(11)} ${expected}\n`, ''])
  })
}

/**
 * Stub of kubectl in which cluster a serves, and b takes over when a has no Pods. Tests vary its replies through files.
 */
const KUBECTL = `#!/bin/sh
cd "$(dirname "$0")"
case "$*" in
  *.status.cluster*) echo 'default|a||203.0.113.10|' ;;
  *.status.traffic*) if [ "$(tail -n 1 scaled)" = 0 ]; then echo 'b|0||b serves'; else cat now; fi ;;
  *deployments*) printf 'Deployment/shop=2 app=shop tier=web\\nDeployment/other=1 app=other\\n' ;;
  *service*go-template*) printf ' app=shop' ;;
  *service*) echo 80 ;;
  *scale*deployment/shop*) echo "$*" | sed 's/.*=//' >>scaled ;;
esac
`

function startFailoverTest(files: Readonly<Record<string, string>> = {}) {
  const directory = createScratchDirectory('kubectl-failover')
  const scripts = { kubectl: KUBECTL, curl: '#!/bin/sh\nprintf 200\n' }
  for (const [name, script] of Object.entries(scripts)) writeFileSync(join(directory, name), script, { mode: 0o755 })
  const contents = { now: 'a|2|b|reworded message\n', scaled: '', ...files }
  for (const [name, content] of Object.entries(contents)) writeFileSync(join(directory, name), content)
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  const child = spawn(PLUGIN, ['fleet', 'failover-test', 'shop'], { env, stdio: ['ignore', 'pipe', 'pipe'] })
  return { child, scaled: () => readFileSync(join(directory, 'scaled'), 'utf8').trim().split('\n').join() }
}

const PRECONDITION_FAILURES: readonly Readonly<{
  name: string
  files: Readonly<Record<string, string>>
  expected: RegExp
}>[] = [
  {
    name: 'no other cluster can serve',
    files: { now: 'a|2||a serves; b has no endpoints\n' },
    expected: /: a serves; b has no endpoints\. .* --force/,
  },
  {
    name: 'only the text of a failed health check mentions a standby cluster',
    files: { now: 'a|2||a serves; b fails the health check (it can serve again)\n' },
    expected: /no other cluster can take over/,
  },
  {
    name: 'another cluster is serving',
    files: { now: 'b|2|a|b serves; a is on standby\n' },
    expected: /do not reach cluster a, .*: b serves; a is on standby/,
  },
]
for (const { name, files, expected } of PRECONDITION_FAILURES) {
  test(`fleet failover-test refuses to start if ${name}`, async () => {
    const { child, scaled } = startFailoverTest(files)
    assert.match(await text(child.stderr), expected)
    assert.deepEqual([child.exitCode ?? (await once(child, 'exit'))[0], scaled()], [2, ''])
  })
}

test('fleet failover-test restores the Pods when interrupted with Ctrl-C', async () => {
  const { child, scaled } = startFailoverTest()
  const ended = once(child, 'close')
  while (scaled() !== '0') await sleep(50)
  child.kill('SIGINT')
  child.stdout.resume()
  assert.deepEqual([(await ended)[0], scaled()], [130, '0,2'])
})
