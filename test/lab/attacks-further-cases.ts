// SPDX-License-Identifier: Apache-2.0
/**
 * Tests SYN floods and UDP floods of the memberlist port from forged source addresses. attacks.long.test.ts runs this
 * file.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import { halfOpen, listen, replay } from './attacks-replayer.ts'
import { assertSoleOwner, buildScene, probe, secretDirectory } from './failover-start.ts'
import { sleep } from './wire-namespace.ts'

const PORT = 7946
const SECRET = 'a-secret-of-22-letters'
/** More than the SYN backlog of a speaker's listener. */
const HALF_OPEN = 1000
/**
 * Datagrams forged per peer speaker, each sent 100 times a second. This exceeds the rate limit for unauthenticated
 * sources.
 */
const FORGED = 10
/** Minimum number of flood datagrams that arrive, even on a loaded machine. */
const FLOOD = 2048
const ATTACKED_MS = 4000
/** As in attacks-gossip-tcp-cases.ts. */
const HANDOVER_MS = 2000
/** As in failover-crash-cases.ts. */
const TAKEN_OVER_MS = 2000

/**
 * Returns the number of half-open connections in a process's network namespace (state 03, SYN_RECV, in /proc/net/tcp).
 */
function begun(pid: number): number {
  return readFileSync(`/proc/${pid}/net/tcp`, 'utf8').match(/^ *\d+: \S+ \S+ 03 /gm)?.length ?? 0
}

/** Returns the number of UDP datagrams delivered in a process's network namespace. */
function datagramsTo(pid: number): number {
  const [, values = ''] = readFileSync(`/proc/${pid}/net/snmp`, 'utf8').match(/^Udp: (\d+.*)$/m) ?? []
  return Number(values.split(' ')[0])
}

test(`a speaker joins despite ${HALF_OPEN} half-open connections to every speaker`, async (context) => {
  const scene = await buildScene()
  const plan = { secret: secretDirectory(SECRET) }
  await Promise.all(['node-1', 'node-2'].map((node) => scene.start(node, plan)))
  const tap = await listen('eth0', 'visitor')
  halfOpen(tap, scene, { port: PORT, count: HALF_OPEN })
  await sleep(1000)
  const halfOpened = begun(scene.speaker('node-1').pid)
  context.diagnostic(`${halfOpened} half-open connections`)
  assert.ok(halfOpened > 100)
  const prober = await probe(
    scene,
    scene.nodes.flatMap((node) => scene.addressesOf([node], 2)),
  )
  await scene.start('node-3', plan)
  const readyMs = monotonicMs()
  await sleep(ATTACKED_MS)
  await assertSoleOwner(prober, readyMs, HANDOVER_MS)
})

test('a UDP flood with forged peer addresses moves no address and does not delay failover', async (context) => {
  const scene = await buildScene()
  await scene.startAll({ secret: secretDirectory(SECRET) })
  const prober = await probe(scene, scene.addressesOf(['node-1', 'node-2'], 2))
  const owner = scene.macOf('node-1')
  await prober.settled(owner)
  const [to = '', ...others] = ['node-2', 'node-1', 'node-3'].map((node) => scene.host(node).plan.address)
  const forged = others.flatMap((from) =>
    Array.from({ length: FORGED }, () => ({ from, to, payload: randomBytes(100) })),
  )
  const { pid } = scene.speaker('node-2')
  const [before, floodedMs] = [datagramsTo(pid), monotonicMs()]
  replay(await listen('eth0', 'visitor'), scene, forged, PORT)
  await sleep(ATTACKED_MS)
  const came = datagramsTo(pid) - before
  context.diagnostic(`${came} datagrams in ${ATTACKED_MS} ms`)
  assert.ok(came > FLOOD)
  await assertSoleOwner(prober, floodedMs, 0)
  const crashedMs = monotonicMs()
  scene.speaker('node-1').signal('SIGKILL')
  const tookMs = (await prober.takenOver(owner, crashedMs)) - crashedMs
  assert.ok(tookMs <= TAKEN_OVER_MS, `${tookMs} ms`)
})
