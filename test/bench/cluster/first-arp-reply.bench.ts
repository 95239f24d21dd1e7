// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the time from creating a Service to the first ARP reply for its address, and how much duplicate address
 * detection adds to it.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { BROADCAST_MAC, decodeArpFrame, encodeArpFrame } from '../../../src/l2/arp.ts'
import { ipv4ToNumber } from '../../../src/l2/neighbor-protocols.ts'
import { applyManifests } from '../../framework/apiserver/apply-manifests.ts'
import { buildEndpointSlice, buildPool, buildService } from '../../framework/apiserver/object-builders.ts'
import { EthernetTap } from '../../framework/netns/network-namespace.ts'
import { buildRatio, type Measurement } from '../measurement.ts'
import { type BenchClusterFixture, createBenchCluster, startController, startSpeaker } from './cluster-fixture.ts'
import { NODE, quantile } from './service-churn.ts'

const SERVICES = 60
const CREATE_INTERVAL_MS = 100
const REPLY_TIMEOUT_MS = 30_000
const CLIENT = { source: '02:00:00:00:00:c8', senderMac: '02:00:00:00:00:c8', senderIp: ipv4ToNumber('192.168.1.200') }

/** Returns latencies in milliseconds. Duplicate address detection runs only for a pool in the node's subnet. */
export async function bench(): Promise<readonly Measurement[]> {
  const fixture = await createBenchCluster()
  const programs = [await startController(fixture), await startSpeaker(fixture)]
  const tap = new EthernetTap('nowhere')
  try {
    await tap.ready
    await measureMedianLatency(fixture, tap, '192.0.2') // Warms up the controller and the speaker.
    const withoutProbeMs = await measureMedianLatency(fixture, tap, '198.51.100')
    const withProbeMs = await measureMedianLatency(fixture, tap, '192.168.1')
    const name = 'create to the first ARP reply, p50'
    return [
      { name, value: withProbeMs, unit: 'ms', threshold: null, note: `${SERVICES} Services` },
      buildRatio(
        `${name}: with duplicate address detection against without`,
        { ms: withProbeMs, baselineMs: withoutProbeMs },
        1.25,
      ),
    ]
  } finally {
    await tap.close()
    await Promise.all(programs.map((program) => program.stop()))
    await fixture.server.stop()
  }
}

/**
 * Returns the median time in milliseconds from create to first ARP reply, for Services of a new pool that starts at
 * `network`.100.
 */
async function measureMedianLatency(
  { server: { client } }: BenchClusterFixture,
  tap: EthernetTap,
  network: string,
): Promise<number> {
  const poolName = `from-${network.replaceAll('.', '-')}`
  const names = Array.from({ length: SERVICES }, (_, index) => `${poolName}-${index}`)
  await applyManifests(client, [
    buildPool(poolName, `${network}.100-${network}.199`),
    ...names.map((serviceName) => buildEndpointSlice(serviceName, [NODE])),
  ])
  const timesMs: number[] = []
  for (const [index, name] of names.entries()) {
    await sleep(CREATE_INTERVAL_MS)
    const startMs = performance.now()
    const creating = client.create(buildService(name, {}, { annotations: { 'metallb.io/address-pool': poolName } }))
    const [replyMs] = await Promise.all([waitForArpReply(tap, ipv4ToNumber(`${network}.${100 + index}`)), creating])
    timesMs.push(replyMs - startMs)
  }
  timesMs.sort((a, b) => a - b)
  return quantile(timesMs, 0.5)
}

/** Sends an ARP request every millisecond and resolves with the time of the first reply. */
async function waitForArpReply(tap: EthernetTap, targetIp: number): Promise<number> {
  const target = { destination: BROADCAST_MAC, targetMac: '00:00:00:00:00:00', targetIp }
  const request = encodeArpFrame({ operation: 'request', ...CLIENT, ...target })
  const isReply = (frame: Uint8Array) => {
    const packet = decodeArpFrame(frame)
    return !('malformed' in packet) && packet.senderIp === targetIp && packet.targetMac === CLIENT.senderMac
  }
  const endMs = performance.now() + REPLY_TIMEOUT_MS
  while (!tap.drainFrames().some(isReply)) {
    assert.ok(performance.now() < endMs, 'no ARP reply for the address of a new Service')
    tap.send(request)
    await sleep(1)
  }
  return performance.now()
}
