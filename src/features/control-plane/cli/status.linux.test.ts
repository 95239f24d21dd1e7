// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { runCommandLine } from '../../../../test/framework/fake/cli-command-line.ts'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import { getNestedField } from '../../../lib/unstructured.ts'

const MEMBERS = [1, 2].map((number) => ({ node: `cp-${number}`, address: `127.0.0.${number}` }))
const buildBackends = (state: string) => MEMBERS.map((one, index) => ({ ...one, state, isSelected: index === 0 }))
const HEALTHY = {
  address: '192.0.2.10',
  phase: 'Active',
  owner: 'cp-1',
  members: MEMBERS,
  backends: buildBackends('Ready'),
}

/** Serves a status on the address of each member, with the given changes, and runs a command line. Null is a node that is down. */
async function runStatus(t: TestContext, changes: readonly (object | null)[], line = 'control-plane status') {
  let port = 0
  for (const [index, { node, address }] of MEMBERS.entries()) {
    const server = createServer((request, response) => {
      if (changes[index] === null) request.socket.destroy()
      else response.end(JSON.stringify({ ...HEALTHY, node, ...changes[index] }))
    })
    t.after(() => void server.close())
    await once(server.listen(port, address), 'listening')
    port = Number(getNestedField(server.address(), 'port'))
  }
  const context = new FakeCommandContext()
  const status = await runCommandLine(context, [...line.split(' '), '--metrics-port', `${port}`])
  assert.deepEqual(context.cluster.api.requests, [])
  return { status, output: context.stdout + context.stderr }
}

test('control-plane status shows the owner and the backends of a healthy VIP, and exits with 0', async (t) => {
  const expected = `VIP 192.0.2.10 is owned by cp-1, 2 of 2 nodes active, 2 of 2 API servers ready

NODE  PHASE   OWNER
cp-1  Active  yes
cp-2  Active  -

API SERVER  NODE  STATE  USED BY
127.0.0.1   cp-1  Ready  cp-1, cp-2
127.0.0.2   cp-2  Ready  -
`
  assert.deepEqual(await runStatus(t, []), { status: 0, output: expected })
})

const UNPROBED = { backends: buildBackends('Unknown') }
const UNHEALTHY_CASES = [
  { name: 'no local speaker', changes: [null], status: 2, expected: /cannot read the .* with --host/ },
  { name: 'another program on the port', changes: [{ phase: 1 }], status: 2, expected: /is not the status of/ },
  { name: 'a member that does not answer', changes: [{}, null], status: 1, expected: /cp-2 +unknown/ },
  { name: 'a starting node', changes: [{}, { phase: 'Starting' }], status: 2, expected: /cp-2 is still starting/ },
  { name: 'backends without a probe', changes: [UNPROBED, UNPROBED], status: 2, expected: /has not been probed/ },
]
for (const { name, changes, status, expected } of UNHEALTHY_CASES) {
  test(`control-plane status exits with ${status} for ${name}`, async (t) => {
    const result = await runStatus(t, changes)
    assert.match(result.output, expected)
    assert.equal(result.status, status)
  })
}

const ALIVE = { backends: buildBackends('Alive') }
const RUNBOOK_CASES = [
  { runbook: 'NoOwner', changes: [{}, { owner: 'cp-2' }], cause: 'controlPlaneSeveralOwners' },
  { runbook: 'NoReadyBackend', changes: [ALIVE, ALIVE], cause: 'Alive' },
  {
    runbook: 'NodeProblem',
    changes: [
      { members: MEMBERS.slice(0, 1) },
      { phase: 'Blocked', problems: [{ code: 'portInUse', message: 'busy' }] },
    ],
    cause: 'portInUse',
  },
]
for (const { runbook, changes, cause } of RUNBOOK_CASES) {
  test(`the command of the runbook MetalLBControlPlane${runbook} shows ${cause}, which the runbook explains`, async (t) => {
    const page = readFileSync(
      join(import.meta.dirname, `../../../../docs/runbooks/MetalLBControlPlane${runbook}.md`),
      'utf8',
    )
    const { status, output } = await runStatus(t, changes, /^metallb (.+)$/m.exec(page)?.[1] ?? '')
    assert.ok(status === 1 && output.includes(cause) && page.includes(`\`${cause}\``), output)
  })
}

test('control-plane status -o json asks the node of --host first', async (t) => {
  const { output } = await runStatus(t, [], 'control-plane status --host 127.0.0.2 -o json')
  const expected = { owners: ['cp-1'], findings: [], observations: [{ node: 'cp-2' }, { node: 'cp-1' }] }
  assert.partialDeepStrictEqual(JSON.parse(output), expected)
})

test('control-plane status prints a forged status as harmless text', async (t) => {
  const text = 'OWNED\u001b[2J\u009b2J\r\u202e\nFORGED'
  const forged = { owner: text, problems: [{ code: 'portInUse', message: text }] }
  const { output } = await runStatus(t, [forged, { node: text }])
  assert.match(output, /OWNED/)
  assert.doesNotMatch(output, /[^\n\P{Cc}]|\p{Cf}|^\s*FORGED/mu)
})
