// SPDX-License-Identifier: Apache-2.0
/** Tests that the CLI follows kubectl's conventions. cli-roles.test.ts runs these tests while a controller leads. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { LAUNCHER } from '../../../framework/apiserver/metallb-process.ts'
import { listPluginCommands } from '../../../framework/fake/cli-command-line.ts'
import { type CliFixture, FORBIDDEN } from './cli-fixture.ts'

const MAX_HELP_COLUMNS = 120
const TENANT = 'system:serviceaccount:default:tenant'

const CASES: readonly Readonly<{ line: string; status: number; output: RegExp }>[] = [
  { line: `status --as ${TENANT}`, status: 2, output: new RegExp(`^error: ${FORBIDDEN} list services`) },
  { line: 'get pools --request-timeout 30s', status: 0, output: /^NAME .*\nlan / },
  { line: 'status --context nope', status: 2, output: /^error: the kubeconfig has no context "nope"/ },
  { line: 'drain node/node-1 --dry-run', status: 0, output: /^node node-1 would be drained/ },
  { line: 'drain node-1 --timeout 30s --dry-run', status: 0, output: /^node node-1 would be drained/ },
  { line: 'drain -h', status: 0, output: /^Usage: kubectl metallb drain/ },
  { line: 'help drain', status: 0, output: /^Usage: kubectl metallb drain/ },
  { line: 'status -o yaml', status: 1, output: /^isLeader: true$/m },
  { line: 'status -o wide', status: 1, output: /^default +web +192\.0\.2\.1 /m },
  { line: 'get svc/web -o jsonpath={.service}', status: 0, output: /^default\/web\s*$/ },
  { line: 'get services -A', status: 0, output: /^NAMESPACE +NAME +ADDRESS +POOL +NODES +PROTOCOL +STATE\n/ },
  { line: 'status -n default', status: 1, output: /3 of 9 IPv4 addresses in use/ },
  { line: 'explain svc web', status: 1, output: /^Service default\/web has 192\.0\.2\.1 / },
  { line: 'explain svc web -n other-team', status: 1, output: /^Service other-team\/web has 192\.0\.2\.9 / },
  { line: 'logs svc/web -n other-team', status: 0, output: /other-team\/web: Assigned IP/ },
  { line: 'failover-test svc web --dry-run', status: 2, output: /default\/web/ },
  { line: 'move web next --dry-run=server', status: 0, output: /kind: AddressReservation/ },
]

/** Registers the tests. */
export function registerConventionTests(getFixture: () => CliFixture): void {
  for (const { line, ...expected } of CASES) {
    test(`kubectl metallb ${line} behaves as a kubectl user expects`, async () => {
      const { status, output } = await getFixture().run('admin', line)
      assert.match(output, expected.output)
      assert.equal(status, expected.status, output)
    })
  }

  for (const command of listPluginCommands()) {
    test(`kubectl metallb ${command} --help prints its own help without a cluster`, async () => {
      const { status, output } = await getFixture().run('admin', `${command} --help --kubeconfig /nonexistent`)
      assert(output.startsWith(`Usage: kubectl metallb ${command}`), output)
      assert.deepEqual([status, output.split('\n').filter((one) => one.length > MAX_HELP_COLUMNS)], [0, []])
    })
  }

  test('kubectl runs the plugin with --kubeconfig, and a problem results in exit status 1 and no extra line', async () => {
    const fixture = getFixture()
    const args = ['metallb', 'explain', 'svc/pending', '--kubeconfig', fixture.getKubeconfig('tenant')]
    const env = {
      ...process.env,
      PATH: `${dirname(LAUNCHER)}:${process.env['PATH']}`,
      KUBECONFIG: join('/', 'nonexistent'),
    }
    const child = spawn(fixture.server.kubectl, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
    const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
    assert.match(stdout, /^Service default\/pending has no address/)
    assert.deepEqual([child.exitCode, stderr, stdout.includes('\u001b')], [1, '', false])
  })
}
