// SPDX-License-Identifier: Apache-2.0
/** Floods of the ring's port with forged addresses: connections that are never finished, and datagrams. Run by attacks.long.test.ts. */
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
/** More than the kernel keeps for a listener of ours. */
const HALF_OPEN = 1000
/** In the name of each other speaker, a hundred times a second each: more than a stranger may send. */
const FORGED = 10
/** What a busy machine makes of that. */
const FLOOD = 2048
const ATTACKED_MS = 4000
/** As in attacks-connections-cases.ts. */
const HANDOVER_MS = 2000
/** As in failover-crash-cases.ts. */
const TAKEN_OVER_MS = 2000

/** Connections in the namespace of a process that are begun and not finished (proc_net_tcp: SYN_RECV is 03). */
function begun(pid: number): number {
  return readFileSync(`/proc/${pid}/net/tcp`, 'utf8').match(/^ *\d+: \S+ \S+ 03 /gm)?.length ?? 0
}

/** Datagrams that processes in the namespace of one have taken in. */
function datagramsTo(pid: number): number {
  const [, values = ''] = readFileSync(`/proc/${pid}/net/snmp`, 'utf8').match(/^Udp: (\d+.*)$/m) ?? []
  return Number(values.split(' ')[0])
}

test(`${HALF_OPEN} half-open connections to every speaker: one that starts joins all the same`, async (context) => {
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

test('datagrams flood a speaker in the names of the others: all keep their addresses, and it takes over from one that dies', async (context) => {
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
