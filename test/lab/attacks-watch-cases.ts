// SPDX-License-Identifier: Apache-2.0
/**
 * Tests replay attacks on the BFD mesh by a host without the key: every address keeps its owner, and a dead node is
 * still replaced. attacks.long.test.ts runs this file. test/scenarios/failover-replay.test.ts has more such cases in
 * simulated time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import type { FailoverScene } from '../../lab/failover-scene.ts'
import { claim, type Heard, heardOn, listen, replay } from './attacks-replayer.ts'
import type { Prober } from './failover-prober.ts'
import { buildScene, probe, secretDirectory } from './failover-start.ts'
import { sleep } from './wire-namespace.ts'

const PORT = 7947
const ATTACKED_MS = 6000
/** As in failover-crash-cases.ts. */
const TAKEN_OVER_MS = 2000

/** Starts three speakers with a shared key, and a client that probes two addresses of each of the given owners. */
async function startKeyed(owners: readonly string[]): Promise<{ scene: FailoverScene; prober: Prober }> {
  const scene = await buildScene()
  await scene.startAll({ secret: secretDirectory('a-secret-of-22-letters') })
  const prober = await probe(
    scene,
    owners.flatMap((node) => scene.addressesOf([node], 2)),
  )
  return { scene, prober }
}

/** Returns one line per address with the hosts that have replied for it since `fromMs`. */
async function claimants(prober: Prober, fromMs: number): Promise<string[]> {
  await prober.caughtUp()
  const span = { fromMs, toMs: monotonicMs() }
  return prober.ips.map((ip) => `${ip} ${[...prober.record.claimants(ip, span)].toSorted().join()}`)
}

/** Returns the first five and the last packet of each direction: the session handshake and the steady state. */
function firstAndLast(heard: readonly Heard[]): Heard[] {
  const ways = Map.groupBy(heard, ({ from, to }) => `${from} ${to}`)
  return [...ways.values()].flatMap((packets) => [...new Set([...packets.slice(0, 5), ...packets.slice(-1)])])
}

function inAllNames(heard: readonly Heard[], scene: FailoverScene): Heard[] {
  const addresses = scene.nodes.map((node) => scene.host(node).plan.address)
  return heard.flatMap(({ payload }) =>
    addresses.flatMap((from) => addresses.flatMap((to) => (from === to ? [] : [{ from, to, payload }]))),
  )
}

test("BFD packets that a dead node's address receives move no address when replayed between all speakers", async () => {
  const { scene, prober } = await startKeyed(['node-1', 'node-2'])
  const { address } = scene.host('node-3').plan
  scene.speaker('node-3').signal('SIGKILL')
  await scene.setCable('node-3', 'down')
  const attacker = scene.host('visitor')
  await attacker.run(['ip', 'address', 'add', `${address}/24`, 'dev', 'eth0'])
  const tap = await listen('eth0', 'visitor')
  claim(tap, address, attacker.plan)
  await sleep(2500)
  const heard = heardOn(PORT, tap.take())
  assert.equal(new Set(heard.map(({ from }) => from)).size, 2, 'both surviving speakers send to the dead node')
  const fromMs = monotonicMs()
  const before = await claimants(prober, fromMs - 500)
  replay(tap, scene, inAllNames(heard, scene), PORT)
  await sleep(ATTACKED_MS)
  assert.deepEqual(await claimants(prober, fromMs), before)
})

test('replaying the BFD handshake and steady-state packets moves no address', async () => {
  const scene = await buildScene()
  const ports = await Promise.all(scene.nodes.map((node) => listen(node)))
  await scene.startAll({ secret: secretDirectory('a-secret-of-22-letters') })
  const prober = await probe(
    scene,
    scene.nodes.flatMap((node) => scene.addressesOf([node], 2)),
  )
  await sleep(1000)
  const heard = ports.flatMap((port) => heardOn(PORT, port.take()))
  assert.ok(heard.length >= 6)
  const fromMs = monotonicMs()
  const before = await claimants(prober, fromMs - 500)
  const tap = await listen('eth0', 'visitor')
  replay(tap, scene, firstAndLast(heard), PORT)
  await sleep(ATTACKED_MS)
  assert.deepEqual(await claimants(prober, fromMs), before)
})

test("replaying a dead node's last BFD packets does not delay failover", async () => {
  const { scene, prober } = await startKeyed(['node-1'])
  const owner = scene.macOf('node-1')
  await prober.settled(owner)
  const port = await listen('node-1')
  const tap = await listen('eth0', 'visitor')
  await sleep(500)
  const heard = firstAndLast(heardOn(PORT, port.take()))
  assert.ok(heard.length >= 2, 'at least one packet to each other speaker was captured')
  replay(tap, scene, heard, PORT)
  const crashedMs = monotonicMs()
  scene.speaker('node-1').signal('SIGKILL')
  const tookMs = (await prober.takenOver(owner, crashedMs)) - crashedMs
  assert.ok(tookMs <= TAKEN_OVER_MS, `${tookMs} ms`)
  await sleep(3000)
  assert.deepEqual(
    (await claimants(prober, monotonicMs() - 2000)).filter((line) => line.includes(owner)),
    [],
  )
})
