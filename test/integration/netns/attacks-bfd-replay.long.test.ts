// SPDX-License-Identifier: Apache-2.0
/**
 * Tests replay attacks on the BFD mesh by a host without the key: every address keeps its owner, and a dead node is
 * still replaced. test/simulation/failover-replay.test.ts has more such cases in simulated time.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import type { ArpProber } from '../../framework/netns/arp-prober.ts'
import { FAST_DETECTOR_FLAG, type FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { createFailoverFixture, createSecretDirectory, startArpProber } from './failover-setup.ts'
import {
  type CapturedDatagram,
  extractUdpDatagrams,
  openTap,
  sendGratuitousArp,
  startReplay,
} from './packet-spoofer.ts'

const PORT = 7947
const ATTACK_MS = 6000
/** As in failover-crash.long.test.ts. */
const MAX_FAILOVER_MS = 2000

/** Starts three speakers with a shared key, and a client that probes two addresses of each of the given owners. */
async function startAuthenticatedSpeakers(
  owners: readonly string[],
): Promise<{ fixture: FailoverFixture; prober: ArpProber }> {
  const fixture = await createFailoverFixture()
  await fixture.startAll({ secret: createSecretDirectory('a-secret-of-22-letters'), flags: [FAST_DETECTOR_FLAG] })
  const prober = await startArpProber(
    fixture,
    owners.flatMap((node) => fixture.findAddressesByRanking([node], 2)),
  )
  return { fixture, prober }
}

/** Returns one line per address with the hosts that have replied for it since `fromMs`. */
async function listResponders(prober: ArpProber, fromMs: number): Promise<string[]> {
  await prober.flush()
  const span = { fromMs, toMs: monotonicMs() }
  return prober.ips.map((ip) => `${ip} ${[...prober.record.listClaimants(ip, span)].toSorted().join()}`)
}

/** Returns the first five and the last packet of each direction: the session handshake and the steady state. */
function pickFirstAndLast(captured: readonly CapturedDatagram[]): CapturedDatagram[] {
  const byDirection = Map.groupBy(captured, ({ from, to }) => `${from} ${to}`)
  return [...byDirection.values()].flatMap((packets) => [...new Set([...packets.slice(0, 5), ...packets.slice(-1)])])
}

function forgeAllDirections(captured: readonly CapturedDatagram[], fixture: FailoverFixture): CapturedDatagram[] {
  const addresses = fixture.nodes.map((node) => fixture.host(node).config.address)
  return captured.flatMap(({ payload }) =>
    addresses.flatMap((from) => addresses.flatMap((to) => (from === to ? [] : [{ from, to, payload }]))),
  )
}

test("BFD packets that a dead node's address receives move no address when replayed between all speakers", async () => {
  const { fixture, prober } = await startAuthenticatedSpeakers(['node-1', 'node-2'])
  const { address } = fixture.host('node-3').config
  fixture.speaker('node-3').signal('SIGKILL')
  await fixture.setLinkState('node-3', 'down')
  const attacker = fixture.host('visitor')
  await attacker.run(['ip', 'address', 'add', `${address}/24`, 'dev', 'eth0'])
  const tap = await openTap('eth0', 'visitor')
  sendGratuitousArp(tap, address, attacker.config)
  await sleep(2500)
  const captured = extractUdpDatagrams(PORT, tap.drainFrames())
  assert.equal(new Set(captured.map(({ from }) => from)).size, 2, 'both surviving speakers send to the dead node')
  const fromMs = monotonicMs()
  const before = await listResponders(prober, fromMs - 500)
  startReplay(tap, fixture, forgeAllDirections(captured, fixture), PORT)
  await sleep(ATTACK_MS)
  assert.deepEqual(await listResponders(prober, fromMs), before)
})

test('replaying the BFD handshake and steady-state packets moves no address', async () => {
  const fixture = await createFailoverFixture()
  const ports = await Promise.all(fixture.nodes.map((node) => openTap(node)))
  await fixture.startAll({ secret: createSecretDirectory('a-secret-of-22-letters'), flags: [FAST_DETECTOR_FLAG] })
  const prober = await startArpProber(
    fixture,
    fixture.nodes.flatMap((node) => fixture.findAddressesByRanking([node], 2)),
  )
  await sleep(1000)
  const captured = ports.flatMap((port) => extractUdpDatagrams(PORT, port.drainFrames()))
  assert.ok(captured.length >= 6)
  const fromMs = monotonicMs()
  const before = await listResponders(prober, fromMs - 500)
  const tap = await openTap('eth0', 'visitor')
  startReplay(tap, fixture, pickFirstAndLast(captured), PORT)
  await sleep(ATTACK_MS)
  assert.deepEqual(await listResponders(prober, fromMs), before)
})

test("replaying a dead node's last BFD packets does not delay failover", async () => {
  const { fixture, prober } = await startAuthenticatedSpeakers(['node-1'])
  const owner = fixture.getMac('node-1')
  await prober.waitForSoleOwner(owner)
  const port = await openTap('node-1')
  const tap = await openTap('eth0', 'visitor')
  await sleep(500)
  const captured = pickFirstAndLast(extractUdpDatagrams(PORT, port.drainFrames()))
  assert.ok(captured.length >= 2, 'at least one packet to each other speaker was captured')
  startReplay(tap, fixture, captured, PORT)
  const crashedMs = monotonicMs()
  fixture.speaker('node-1').signal('SIGKILL')
  const elapsedMs = (await prober.waitForTakeover(owner, crashedMs)) - crashedMs
  assert.ok(elapsedMs <= MAX_FAILOVER_MS, `${elapsedMs} ms`)
  await sleep(3000)
  assert.deepEqual(
    (await listResponders(prober, monotonicMs() - 2000)).filter((line) => line.includes(owner)),
    [],
  )
})
