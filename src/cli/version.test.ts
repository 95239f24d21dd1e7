// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../test/framework/fake/cli-context.ts'
import { CONTROLLER_REPORT_CONFIG_MAP, CONTROLLER_REPORT_KEY } from '../cluster-state/controller-report.ts'
import { CONFIG_MAPS } from '../kube/api-resources.ts'
import { COMMIT, formatBuild, VERSION } from '../lib/version.ts'
import { runVersion } from './version.ts'

const CLIENT = `Client Version: ${formatBuild(VERSION, COMMIT)}\n`

const CASES = [
  { name: 'prints both versions', status: 0, stderr: /^$/ },
  { name: 'prints the commit of the controller', commit: '123456789', status: 0, stderr: /^$/ },
  { name: 'warns about another version', version: '99.0.0', status: 0, stderr: /^Warning: version skew: / },
  { name: "ignores an earlier leader's report", pod: 'new', status: 2, stderr: /is unknown: .* from a former leader/ },
]
for (const { name, version = VERSION, commit, pod = 'old', status, stderr } of CASES) {
  test(`version ${name}`, async () => {
    const context = new FakeCommandContext()
    context.cluster.setLeader({ pod })
    context.cluster.api.put(CONFIG_MAPS, {
      metadata: { namespace: 'metallb-system', name: CONTROLLER_REPORT_CONFIG_MAP },
      data: {
        [CONTROLLER_REPORT_KEY]: JSON.stringify({ version, commit, leader: 'old_0', at: '2026-01-01T00:00:00Z' }),
      },
    })
    assert.equal(await context.run(() => runVersion(context, { output: 'text' })), status)
    const build = commit ? `${version}+${commit}` : version
    assert.equal(context.stdout, status === 0 ? `${CLIENT}Controller Version: ${build}\n` : CLIENT)
    assert.match(context.stderr, stderr)
  })
}

test('version --client sends no request', async () => {
  const context = new FakeCommandContext()
  assert.equal(await context.run(() => runVersion(context, { client: true, output: 'json' })), 0)
  assert.deepEqual(JSON.parse(context.stdout), { clientVersion: VERSION, clientCommit: COMMIT })
  assert.deepEqual(context.cluster.api.requests, [])
})
