// SPDX-License-Identifier: Apache-2.0
/**
 * Blocks the memberlist port between node-1 and node-2, and then kills node-3. Checks events, `status` and `doctor`
 * while a client sends ARP requests for the addresses. torn-ring.long.test.ts runs this file in a sandbox.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { apply } from '../../lab/cluster/apply.ts'
import { endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { observedAll } from '../../lab/cluster/observe.ts'
import { LAUNCHER } from '../../lab/cluster/program.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import { until } from '../../lab/wait.ts'
import { textAt } from '../../src/lib/unchecked.ts'
import { rankingOf } from '../../src/plan/election.ts'
import { Prober } from '../lab/failover-prober.ts'
import { startMember } from './routers-members.ts'
import { NODES, RoutersScene } from './routers-scene.ts'

const ENDS = ['node-1', 'node-2'] as const
const IPS = Array.from({ length: 6 }, (_, at) => `10.0.0.${100 + at}`)
const PATIENCE_MS = 40_000

const scene = await RoutersScene.open()
const { world } = scene
const OTHER = scene.host('node-2').plan.address
const WALL = `table ip wall {
  chain in { type filter hook input priority 0; ip saddr ${OTHER} meta l4proto { tcp, udp } th dport 7946 drop; }
  chain out { type filter hook output priority 0; ip daddr ${OTHER} meta l4proto { tcp, udp } th dport 7946 drop; }
}`
let prober: Prober

before(async () => {
  await scene.move({
    'node-1': '10.0.0.11/24',
    'node-2': '10.0.0.12/24',
    'node-3': '10.0.0.13/24',
    client: '10.0.0.200/24',
  })
  await world.kubectl(
    '-n',
    'metallb-system',
    'create',
    'secret',
    'generic',
    'memberlist',
    `--from-literal=secretkey=${'a'.repeat(32)}`,
  )
  await apply(world.client, [pool('lan', `${IPS[0]}-${IPS.at(-1)}`), metallb('L2Advertisement', 'lan', {})])
  await apply(
    world.client,
    IPS.flatMap((_, at) => [service(`web-${at}`), endpointSlice(`web-${at}`, NODES)]),
  )
  await Promise.all(NODES.map(async (node) => await startMember(scene, node)))
  prober = new Prober(scene.host('client'), IPS, 50_000)
  await prober.ready()
  await answeredBy(NODES)
})
after(async () => {
  await prober.stop()
  await scene.close()
})

/** Returns the addresses for which, since `fromMs`, no node or a node other than the elected one has replied. */
function strays(nodes: readonly (typeof NODES)[number][], fromMs: number): readonly string[] {
  return IPS.filter((ip) => {
    const owner = nodes.find((node) => node === rankingOf({ candidates: nodes, ads: [], ip })[0])
    const macs = [...prober.record.claimants(ip, { fromMs, toMs: monotonicMs() })]
    return macs.join() !== (owner && scene.host(owner).plan.mac)
  })
}

async function answeredBy(nodes: readonly (typeof NODES)[number][]): Promise<void> {
  const left = () => strays(nodes, monotonicMs() - 500)
  await until(
    () => left().length === 0 || undefined,
    () => `${left().join()} do not have exactly the elected owner`,
    PATIENCE_MS,
  )
}

/** Waits until both Nodes have a Warning event with this reason whose message starts with this text. */
async function warned(reason: string, sentence: string): Promise<void> {
  await observedAll(world.client, `/api/v1/events?fieldSelector=reason%3D${reason},type%3DWarning`, {
    holds: (events) => {
      const told = [...events.values()].filter((event) => textAt(event, 'message').startsWith(sentence))
      return ENDS.every((node) => told.some((event) => textAt(event, 'involvedObject', 'name') === node))
    },
    what: `both Nodes have the event ${reason}`,
    deadlineMs: PATIENCE_MS,
  })
}

/** Repeats `metallb COMMAND` until its output matches. Runs of white space are collapsed to one space. */
async function prints(command: string, expected: RegExp): Promise<void> {
  const endMs = monotonicMs() + PATIENCE_MS
  for (;;) {
    const { stdout, stderr } = await scene.inPod(
      'controller',
      LAUNCHER,
      command,
      '--run-dir',
      scene.controllerDirectory,
    )
    if (expected.test(stdout.replaceAll(/\s+/g, ' '))) return
    assert.ok(monotonicMs() < endMs, `${command} does not print ${expected}:\n${stdout}${stderr}`)
    await sleep(1000)
  }
}

test('events, doctor and status name the nodes and the port when two speakers reach each other only through a third', async (context) => {
  const sentence = 'node-1 and node-2 reach each other only through node-3: open port 7946'
  await scene.host('node-1').run(['nft', '-f', '-'], WALL)
  const closedMs = monotonicMs()
  await warned('speakerRelayed', sentence)
  context.diagnostic(`both events after ${Math.round(monotonicMs() - closedMs)} ms`)
  await prints('doctor', new RegExp(`! all speakers reach each other .*${sentence}`))
  await prints('status', new RegExp(`SPEAKERS .* node-1, node-2 ${sentence}`))
})

test('when only BFD connects two speakers, the blocked gossip port is reported as an error and each address keeps one owner', async (context) => {
  const sentence = 'node-1 and node-2 reach each other only by the watch'
  await scene.speaker('node-3').kill()
  const diedMs = monotonicMs()
  await warned('ringTorn', sentence)
  context.diagnostic(`both events after ${Math.round(monotonicMs() - diedMs)} ms`)
  await answeredBy(ENDS)
  const fromMs = monotonicMs()
  await prints('doctor', new RegExp(`✗ all speakers reach each other .*${sentence}`))
  await prints('status', new RegExp(`SPEAKERS .* node-1, node-2 ${sentence}`))
  // A speaker logs this when its memberlist would have declared the other speaker dead.
  for (const node of ENDS) await scene.speaker(node).said(({ event }) => event === 'ringTorn')
  await sleep(4000) // Wait longer than one BFD mesh response remains valid.
  assert.deepEqual(strays(ENDS, fromMs), [])
})

test('the last speaker takes over all addresses when its peer dies while the gossip port is blocked', async () => {
  await scene.speaker('node-2').kill()
  await scene.speaker('node-1').said(({ event, node }) => event === 'speakerLost' && node === 'node-2')
  await answeredBy(['node-1'])
})
