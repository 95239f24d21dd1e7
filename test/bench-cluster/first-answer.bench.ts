// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the time from creating a Service to the first ARP reply for its address, and how much duplicate address
 * detection adds to it.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { apply } from '../../lab/cluster/apply.ts'
import { endpointSlice, pool, service } from '../../lab/cluster/objects.ts'
import { BROADCAST_MAC, decode, encode } from '../../src/l2/arp.ts'
import { numberOf } from '../../src/l2/protocol.ts'
import type { Figure } from '../bench/figure.ts'
import { Tap } from '../lab/wire-namespace.ts'
import { NODE, quantile } from './churn.ts'
import { makeScene, type Scene, startController, startSpeaker } from './scene.ts'

const SERVICES = 60
const PACE_MS = 100
const LONGEST_MS = 30_000
const CLIENT = { source: '02:00:00:00:00:c8', senderMac: '02:00:00:00:00:c8', senderIp: numberOf('192.168.1.200') }

/** Returns latencies in milliseconds. Duplicate address detection runs only for a pool in the node's subnet. */
export async function bench(): Promise<readonly Figure[]> {
  const scene = await makeScene()
  const programs = [await startController(scene), await startSpeaker(scene)]
  const tap = new Tap('nowhere')
  try {
    await tap.ready
    await medianIn(scene, tap, '192.0.2') // Warms up the controller and the speaker.
    const plain = await medianIn(scene, tap, '198.51.100')
    const asking = await medianIn(scene, tap, '192.168.1')
    const name = 'create to the first ARP reply, p50'
    return [
      { name, value: asking, unit: 'ms', bound: null, note: `${SERVICES} Services` },
      { name: `${name}: added by duplicate address detection`, value: asking - plain, unit: 'ms', bound: 5 },
    ]
  } finally {
    await tap.close()
    await Promise.all(programs.map((program) => program.stop()))
    await scene.server.stop()
  }
}

/**
 * Returns the median time in milliseconds from create to first ARP reply, for Services of a new pool that starts at
 * `network`.100.
 */
async function medianIn({ server: { client } }: Scene, tap: Tap, network: string): Promise<number> {
  const from = `from-${network.replaceAll('.', '-')}`
  const names = Array.from({ length: SERVICES }, (_, at) => `${from}-${at}`)
  await apply(client, [pool(from, `${network}.100-${network}.199`), ...names.map((one) => endpointSlice(one, [NODE]))])
  const timesMs: number[] = []
  for (const [at, name] of names.entries()) {
    await sleep(PACE_MS)
    const beganMs = performance.now()
    const creating = client.create(service(name, {}, { annotations: { 'metallb.io/address-pool': from } }))
    const [answeredMs] = await Promise.all([answered(tap, numberOf(`${network}.${100 + at}`)), creating])
    timesMs.push(answeredMs - beganMs)
  }
  timesMs.sort((a, b) => a - b)
  return quantile(timesMs, 0.5)
}

/** Sends an ARP request every millisecond and resolves with the time of the first reply. */
async function answered(tap: Tap, targetIp: number): Promise<number> {
  const target = { destination: BROADCAST_MAC, targetMac: '00:00:00:00:00:00', targetIp }
  const question = encode({ operation: 'request', ...CLIENT, ...target })
  const isAnswer = (frame: Uint8Array) => {
    const read = decode(frame)
    return !('malformed' in read) && read.senderIp === targetIp && read.targetMac === CLIENT.senderMac
  }
  const endMs = performance.now() + LONGEST_MS
  while (!tap.take().some(isAnswer)) {
    assert.ok(performance.now() < endMs, 'no ARP reply for the address of a new Service')
    tap.send(question)
    await sleep(1)
  }
  return performance.now()
}
