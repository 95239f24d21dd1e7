// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that the results of L2 probes on a real link reach users through events, `status`, `explain` and `doctor`.
 * doctor.long.test.ts runs this file in network namespaces.
 */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { dirname } from 'node:path'
import { after, before, test } from 'node:test'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { apply } from '../../lab/cluster/apply.ts'
import { endpointSlice, metallb } from '../../lab/cluster/objects.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import { type ClusterProgram, LAUNCHER } from '../../lab/cluster/program.ts'
import { run } from '../../lab/command.ts'
import { until } from '../../lab/wait.ts'
import { conditionOf, SERVICES, startLeader } from './controller-stage.ts'
import { NODES, type NodeName, RingScene } from './speaker-ring-scene.ts'

/** Allows for a busy machine. */
const SAID_MS = 40_000
let scene: RingScene
let controller: ClusterProgram
let directory = ''

before(async () => {
  scene = await RingScene.open()
  await scene.correctNodes()
  for (const [at, node] of NODES.entries())
    await run(['ip', '-n', node, 'address', 'add', `192.0.2.25${at}/24`, 'dev', 'eth0'])
  controller = await startLeader(scene.server.kubeconfigFor('controller'))
  directory = dirname(String((await controller.said('listening'))['socket']))
  for (const node of NODES) await scene.start(node)
})
after(async () => {
  await controller.stop()
  await scene.close()
})

/** Repeats a CLI command until its output, joined into one line, matches. Returns its exit status. */
async function says(expected: RegExp, ...command: readonly string[]): Promise<number | null> {
  let printed = ''
  const attempt = () =>
    new Promise<{ status: number | null } | undefined>((resolve) => {
      const child = execFile(LAUNCHER, [...command, '--run-dir', directory], (_, out, err) => {
        printed = (out + err).replaceAll(/\s+/g, ' ')
        resolve(expected.test(printed) ? { status: child.exitCode } : undefined)
      })
    })
  return (await until(attempt, () => `${command.join(' ')} prints ${printed}`, SAID_MS)).status
}

test("status, explain and doctor report an external host that responds for a Service's address, until the conflict ends", async () => {
  const address = await scene.serve('web', 'node-1')
  await scene.client.run(['ip', 'address', 'add', `${address}/32`, 'dev', 'lo'])
  const about = encodeURIComponent('involvedObject.name=web,reason=addressConflict')
  await observedAll(scene.server.client, `/api/v1/namespaces/default/events?fieldSelector=${about}`, {
    holds: ({ size }) => size > 0,
    what: 'an addressConflict event exists',
    deadlineMs: SAID_MS,
  })
  const sentence = `${address}: station ${scene.client.plan.mac} answers for the address on interface eth0 of node-2`
  assert.equal(await says(new RegExp(`default/web ${address} disputed ${sentence}.* LAYER 2 1 wrong`), 'status'), 1)
  assert.equal(await says(new RegExp(sentence), 'explain', 'service', 'default/web'), 1)
  assert.equal(await says(new RegExp(`✗ no speaker hears wrong answers .*${sentence}`), 'doctor'), 1)
  const asked = (node: NodeName) =>
    execFileSync(LAUNCHER, ['who-has', address, '--run-dir', scene.runDirectory(node)], { encoding: 'utf8' })
  assert.equal(asked('node-1'), '{"instead":"node-2"}\n', 'the owner cannot receive its own reply')
  const now = `node-2:? has asked on interface eth0 ✓ node-1:? answers ✗ ${scene.client.plan.mac}:? answers, and is no Node`
  await says(new RegExp(now), 'explain', 'address', address, `--heard=${asked('node-2')}`)
  await scene.client.run(['ip', 'address', 'del', `${address}/32`, 'dev', 'lo'])
  await says(/SERVICES 1 announced LAYER 2 1 seen from outside/, 'status')
  await says(/announced by node-1, seen from outside/, 'explain', 'service', 'default/web')
})

const isTold = (web?: Manifest) => conditionOf(web, 'Announced') === 'False announceFailed'

test('a Service reports within 15 s that no node has the advertised interface, despite constant EndpointSlice churn', async () => {
  const { client } = scene.server
  const sinceMs = performance.now()
  await apply(client, [metallb('L2Advertisement', 'lan', { interfaces: ['enp0s3'] })])
  const churn = setInterval(() => void apply(client, [endpointSlice('web', [NODES[Date.now() % 2] ?? ''])]), 700)
  try {
    const web = await observed(client, { path: SERVICES, name: 'web' }, isTold, 'web reports announceFailed')
    assert.ok(performance.now() - sinceMs < 15_000)
    assert.match(JSON.stringify(web?.['status']), /has interface enp0s3, .*; node-\d has eth0; correct spec.interfaces/)
  } finally {
    clearInterval(churn)
  }
})
