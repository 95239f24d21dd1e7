// SPDX-License-Identifier: Apache-2.0
/** Tests SYN floods and UDP floods of the memberlist port from forged source addresses. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { FAST_DETECTOR_FLAG } from '../../framework/netns/failover-fixture.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { assertSoleOwner, createFailoverFixture, createSecretDirectory, startArpProber } from './failover-setup.ts'
import { openTap, startReplay, startSynFlood } from './packet-spoofer.ts'

const PORT = 7946
const SECRET = 'a-secret-of-22-letters'
/** More than the SYN backlog of a speaker's listener. */
const HALF_OPEN = 1000
/**
 * Datagrams forged per peer speaker, each sent 100 times a second. This exceeds the rate limit for unauthenticated
 * sources.
 */
const FORGED_PER_PEER = 10
/** Minimum number of flood datagrams that arrive, even on a loaded machine. */
const MIN_FLOOD_DATAGRAMS = 2048
const ATTACK_MS = 4000
/** As in attacks-gossip-tcp.long.test.ts. */
const MAX_OVERLAP_MS = 2000
/** As in failover-crash.long.test.ts. */
const MAX_FAILOVER_MS = 2000

/**
 * Returns the number of half-open connections in a process's network namespace (state 03, SYN_RECV, in /proc/net/tcp).
 */
function countHalfOpen(pid: number): number {
  return readFileSync(`/proc/${pid}/net/tcp`, 'utf8').match(/^ *\d+: \S+ \S+ 03 /gm)?.length ?? 0
}

/** Returns the number of UDP datagrams delivered in a process's network namespace. */
function countReceivedDatagrams(pid: number): number {
  const [, values = ''] = readFileSync(`/proc/${pid}/net/snmp`, 'utf8').match(/^Udp: (\d+.*)$/m) ?? []
  return Number(values.split(' ')[0])
}

test(`a speaker joins the memberlist despite ${HALF_OPEN} half-open connections to every speaker`, async (context) => {
  const fixture = await createFailoverFixture()
  const plan = { secret: createSecretDirectory(SECRET) }
  await Promise.all(['node-1', 'node-2'].map((node) => fixture.start(node, plan)))
  const tap = await openTap('eth0', 'visitor')
  startSynFlood(tap, fixture, { port: PORT, count: HALF_OPEN })
  await sleep(1000)
  const halfOpened = countHalfOpen(fixture.speaker('node-1').pid)
  context.diagnostic(`${halfOpened} half-open connections`)
  assert.ok(halfOpened > 100)
  const prober = await startArpProber(
    fixture,
    fixture.nodes.flatMap((node) => fixture.findAddressesByRanking([node], 2)),
  )
  await fixture.start('node-3', plan)
  const readyMs = monotonicMs()
  await sleep(ATTACK_MS)
  await assertSoleOwner(prober, readyMs, MAX_OVERLAP_MS)
})

test('a UDP flood with forged peer addresses moves no address and does not delay failover', async (context) => {
  const fixture = await createFailoverFixture()
  await fixture.startAll({ secret: createSecretDirectory(SECRET), flags: [FAST_DETECTOR_FLAG] })
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1', 'node-2'], 2))
  const owner = fixture.getMac('node-1')
  await prober.waitForSoleOwner(owner)

  const [to = '', ...others] = ['node-2', 'node-1', 'node-3'].map((node) => fixture.host(node).config.address)
  const forged = others.flatMap((from) =>
    Array.from({ length: FORGED_PER_PEER }, () => ({ from, to, payload: randomBytes(100) })),
  )
  const { pid } = fixture.speaker('node-2')
  const [before, floodedMs] = [countReceivedDatagrams(pid), monotonicMs()]
  startReplay(await openTap('eth0', 'visitor'), fixture, forged, PORT)
  await sleep(ATTACK_MS)

  const received = countReceivedDatagrams(pid) - before
  context.diagnostic(`${received} datagrams in ${ATTACK_MS} ms`)
  assert.ok(received > MIN_FLOOD_DATAGRAMS)
  await assertSoleOwner(prober, floodedMs, 0)

  const crashedMs = monotonicMs()
  fixture.speaker('node-1').signal('SIGKILL')
  const elapsedMs = (await prober.waitForTakeover(owner, crashedMs)) - crashedMs
  assert.ok(elapsedMs <= MAX_FAILOVER_MS, `${elapsedMs} ms`)
})
