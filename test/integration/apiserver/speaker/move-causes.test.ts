// SPDX-License-Identifier: Apache-2.0
/**
 * Compares what two speakers record about the moves of an address with what a client on their link has seen, and runs
 * the commands with which docs/troubleshooting.md finds the cause. The tests run in order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import * as v from 'valibot'
import { AddressMove } from '../../../../src/findings/address-move.ts'
import { buildShellEnv, runKubectl } from '../../../framework/apiserver/kubectl.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { MemberlistFixture, type NodeName } from '../../../framework/apiserver/speaker-memberlist-fixture.ts'
import { waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { matchesShownOutput, parseSteps } from '../../../framework/cluster/doc-transcript.ts'
import { monotonicMs } from '../../../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../../../framework/netns/arp-prober.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'

const ROOT = join(import.meta.dirname, '../../../..')
const MAX_GAP_ERROR_MS = 300
let fixture: MemberlistFixture
let prober: ArpProber
let address = ''

before(async () => {
  fixture = await MemberlistFixture.create()
  address = await fixture.createServiceOwnedBy('web', 'node-1')
  prober = new ArpProber(fixture.client, [address])
  await prober.waitUntilReady()
  await fixture.startSpeaker('node-1')
  await fixture.startSpeaker('node-2')
  await fixture.waitForBfdMesh()
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
})
after(async () => {
  await prober.stop()
  await fixture.close()
})

/** Runs a command line with kubectl and its plugin on the PATH, and returns the output. */
function runShell(command: string): string {
  const env = buildShellEnv(fixture.server)
  return spawnSync('bash', ['-c', `exec 2>&1; ${command}`], { env, encoding: 'utf8' }).stdout
}

/** This must not block, because the time in which this process records no reply would count as a gap. */
const annotateNode = (annotation: string) => runKubectl(fixture, 'annotate', 'node', 'node-1', annotation)

const readLastMove = async (node: NodeName) =>
  getNestedField(await fixture.waitForL2Status('web', node), 'status', 'lastMove')

/** Causes a move, and checks that the status, the Event and the log agree with each other and with the client. */
async function assertMove(t: TestContext, to: NodeName, cause: string, action: () => unknown): Promise<void> {
  const fromMs = monotonicMs()
  await action()
  await prober.waitForSoleOwner(fixture.getMac(to), 300, 20_000)
  const unansweredMs = prober.record.measureMaxReplyGapMs(address, { fromMs, toMs: monotonicMs() })

  const move = v.parse(AddressMove, await readLastMove(to))
  const { from, time, gapMilliseconds = Number.NaN } = move
  t.diagnostic(`${cause}: recorded ${gapMilliseconds} ms, unanswered for ${Math.round(unansweredMs)} ms`)
  assert.deepEqual([move.cause, from], [cause, to === 'node-1' ? 'node-2' : 'node-1'])

  // No speaker can measure the gap of a failback, but the client must see none.
  assert.equal(Number.isNaN(gapMilliseconds), cause === 'failback')
  const errorMs = Math.abs((gapMilliseconds || 0) - unansweredMs)
  assert.ok(errorMs <= MAX_GAP_ERROR_MS, `${gapMilliseconds} ms, ${unansweredMs} ms`)

  const reportsMove = (event: unknown) =>
    String(getNestedField(event, 'metadata', 'annotations', 'metallb.io/move')).includes(time) &&
    String(getNestedField(event, 'message')).startsWith(`announcing from node "${to}" with protocol "layer2"`)
  await waitForObjects(fixture.server.client, '/api/v1/namespaces/default/events', {
    holds: (events) => events.values().some(reportsMove),
    what: 'an Event reports the move',
  })
  await fixture.getSpeaker(to).waitForLog((line) => line['cause'] === cause && String(line['ips']) === address)
}

test('a first announcement is no move', async () => {
  assert.deepEqual(await readLastMove('node-1'), {})
  assert.doesNotMatch(runShell('kubectl metallb explain service web'), /LAST MOVE/)
})

test('a drain and an undrain are recorded, and cause no gap', async (t) => {
  await assertMove(t, 'node-2', 'drained', () => annotateNode('metallb.io/drain='))
  await assertMove(t, 'node-1', 'failback', () => annotateNode('metallb.io/drain-'))
})

test('a deleted speaker Pod and its replacement are recorded, and cause no gap', async (t) => {
  await assertMove(t, 'node-2', 'speakerStopped', () => fixture.getSpeaker('node-1').stop())
  await assertMove(t, 'node-1', 'failback', () => fixture.startSpeaker('node-1'))
})

test('a power loss is recorded with the time for which the ARP requests went unanswered', async (t) => {
  await fixture.waitForBfdMesh()
  await assertMove(t, 'node-2', 'speakerDied', () => {
    runIp('-n', 'node-1', 'link', 'set', 'eth0', 'down')
    return fixture.getSpeaker('node-1').kill()
  })
})

test('the commands of "Why did it move?" print what the troubleshooting guide shows', () => {
  const steps = parseSteps(readFileSync(join(ROOT, 'docs/troubleshooting.md'), 'utf8'))
  const commands = steps
    .filter((step) => step.type === 'command')
    .filter(({ heading }) => heading === 'Why did it move?')
  assert.notEqual(commands.length, 0)

  for (const { command, output } of commands) {
    const printed = runShell(command)
    assert.ok(matchesShownOutput(output ?? [], printed.split('\n')), `${command} printed:\n${printed}`)
  }
})

/** Deletes the status object, as the garbage collector does with the objects of a deleted Pod. */
function deleteStatus(): void {
  assert.match(runShell('kubectl -n metallb-system delete servicel2statuses --all --wait=false'), /deleted/)
}

test('the last move outlives the speaker that recorded it, and its status object', async () => {
  const recorded = await readLastMove('node-2')
  await fixture.getSpeaker('node-2').kill()
  await fixture.startSpeaker('node-2')
  // The marker's status is written after the existing objects have been listed.
  await fixture.createServiceOwnedBy('marker', 'node-2')
  await fixture.waitForL2Status('marker', 'node-2')

  deleteStatus()

  assert.deepEqual(await readLastMove('node-2'), recorded)
})

test('with a CRD that prunes the last move, a speaker writes the status once, and explain says what is missing', async () => {
  const path = '/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/lastMove'
  runShell(`kubectl patch crd servicel2statuses.metallb.io --type=json -p '[{"op":"remove","path":"${path}"}]'`)
  deleteStatus()

  const status = await fixture.waitForL2Status('web', 'node-2')
  assert.match(runShell('kubectl metallb explain service web'), /LAST MOVE\s+node-2: not recorded: /)

  const writes = fixture.server
    .readAuditEvents()
    .filter(({ verb, requestURI }) => verb === 'patch' && requestURI.includes(`/${status?.metadata.name}/status`))
  assert.equal(writes.length, 1)
})
