// SPDX-License-Identifier: Apache-2.0
/** Tests what the CLI says about the BGPSessionStates that a speaker writes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { createDiagnosedCluster, readClusterStatus } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { ROUTER_POLICY_LIMIT } from '../../diagnostics/explain-response.ts'
import { BGP_SESSION_STATES } from '../../kube/api-resources.ts'
import { runDoctor } from '../doctor.ts'
import { runExplain } from '../explain/main.ts'
import { runPeers } from '../peers/main.ts'

const TABLE = { output: 'table' }
const LOCAL = { peer: '127.0.0.1', peerLocation: 'Local' }

function putSession({ cluster }: FakeCommandContext, status: object, node = 'node-1'): void {
  cluster.api.put(BGP_SESSION_STATES, {
    metadata: { namespace: NAMESPACE, name: `${node}-tor` },
    status: { node, bgpPeer: 'tor', bgpStatus: 'Established', bfdStatus: 'N/A', ...status },
  })
}

/** Runs a command in a cluster with one session, and returns the exit status and the unwrapped output. */
async function runWithSession(session: object, command: (context: FakeCommandContext) => Promise<number>) {
  const context = createDiagnosedCluster()
  putSession(context, session)
  const exitStatus = await context.run(() => command(context))
  return { exitStatus, text: context.stdout.replaceAll(/\s+/g, ' ') }
}

for (const { name, command } of [
  { name: 'doctor', command: (context: FakeCommandContext) => runDoctor(context, TABLE) },
  {
    name: 'explain service',
    command: (context: FakeCommandContext) => runExplain(context, ['service', 'default/web'], TABLE),
  },
]) {
  test(`${name} mentions the uplink of a local peer, but not of a router, and exits with 0`, async () => {
    const local = await runWithSession(LOCAL, command)
    assert.equal(local.exitStatus, 0, local.text)
    assert.match(local.text, /daemon on the node itself/)
    assert.doesNotMatch((await runWithSession({ peer: '10.0.0.254' }, command)).text, /daemon on the node itself/)
  })
}

for (const { name, command } of [
  { name: 'doctor', command: (context: FakeCommandContext) => runDoctor(context, TABLE) },
  { name: 'explain peer', command: (context: FakeCommandContext) => runExplain(context, ['peer', 'tor'], TABLE) },
]) {
  test(`${name} says without -v that it cannot see the import policy of a router that has a session`, async () => {
    const { exitStatus, text } = await runWithSession({}, command)
    assert.equal(exitStatus, 0, text)
    assert.match(text, /not checked.* import policy/i)
    assert.ok(text.includes(ROUTER_POLICY_LIMIT))
    assert.ok(!(await runWithSession({ bgpStatus: 'Active' }, command)).text.includes(ROUTER_POLICY_LIMIT))
  })
}

test('status lists the uplink of a local peer as not checked, and nothing as unknown', async () => {
  const context = createDiagnosedCluster()
  putSession(context, LOCAL)
  const { notChecked = [], unchecked } = await readClusterStatus(context)
  assert.match(notChecked.join('\n'), /BGPPeer tor .* the routers are not checked/)
  assert.deepEqual(unchecked, [])
})

for (const { name, session, isHinted } of [
  { name: 'a router', session: { peer: '10.0.0.254' }, isHinted: true },
  { name: 'a local peer', session: LOCAL, isHinted: false },
]) {
  test(`doctor ${isHinted ? 'suspects' : 'does not suspect'} the router's neighbors if one node has no session with ${name}`, async () => {
    const { text } = await runWithSession({ ...session, bgpStatus: 'Active' }, (context) => {
      putSession(context, session, 'node-2')
      return runDoctor(context, TABLE)
    })
    assert.match(text, /noSession/)
    assert.equal(text.includes("the router has this node's address"), isHinted, text)
  })
}

for (const { label, expected } of [
  { label: 'fc00-f853-0ccd-e793-0000-0000-0000-001a', expected: 'fc00:f853:ccd:e793::1a' },
  { label: '10.0.0.254', expected: '10.0.0.254' },
  { label: 'fab--1', expected: 'fab--1' },
]) {
  test(`doctor and peers show the router ${label} of a BGPSessionState as ${expected}`, async () => {
    const session = { peer: label, bfdStatus: 'down' }
    const doctor = await runWithSession(session, (context) => runDoctor(context, TABLE))
    assert.ok(doctor.text.includes(`BFD with ${expected} is down`), doctor.text)
    const peers = await runWithSession(session, (context) => runPeers(context, [], TABLE))
    assert.ok(peers.text.includes(` tor ${expected} Established`), peers.text)
  })
}
