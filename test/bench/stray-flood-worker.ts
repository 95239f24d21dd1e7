// SPDX-License-Identifier: Apache-2.0
/** Worker process of stray-flood.bench.ts, which runs in a sandbox and prints `Measurement[]` as JSON. */
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  destroySockets,
  openConnectionsViaNode,
  stopForwardingFixture,
} from '../framework/nftables/conn-forwarding-fixture.ts'
import { buildStraySegments, startFlood } from '../framework/nftables/conn-forwarding-forged-packets.ts'
import type { Measurement } from './measurement.ts'
import {
  agents,
  countStrayBytes,
  floodLinks,
  getServiceIp,
  installRules,
  measureSpeed,
  type Network,
  openTransfer,
  resetNetwork,
  routeToAnnouncers,
} from './stray-flood-testbed.ts'

type Flood = Network & Readonly<{ dataBytes: number }>

const FLOODS: readonly Flood[] = [
  { mode: 'Layer 2', family: 'ipv4', scale: 20, dataBytes: 1400 },
  { mode: 'ECMP', family: 'ipv6', scale: 20, dataBytes: 1400 },
  { mode: 'Layer 2', family: 'ipv4', scale: 100, dataBytes: 0 },
  { mode: 'ECMP', family: 'ipv4', scale: 100, dataBytes: 0 },
]
const FLOOD_SHARE = 0.3
const WARM_UP_MS = 20_000
const GIVE_UP_MS = 20_000

async function measureOrdinarySpeeds(network: Network) {
  const download = await measureSpeed(await openTransfer(network, 'download'))
  return { download, upload: await measureSpeed(await openTransfer(network, 'upload')) }
}

function buildSlowdown(name: string, speed: number, baseline: number): Measurement {
  const note = `${speed.toFixed(1)} Mbit/s against ${baseline.toFixed(1)} without the agent`
  return { name, value: 100 * (1 - speed / baseline), unit: '%', threshold: 10, note }
}

/** Sends a request, and returns the seconds until its whole echo or a reset has arrived, or until `GIVE_UP_MS`. */
async function timeRequest(socket: Socket, bytes: number): Promise<number> {
  const [startMs, expected] = [performance.now(), socket.bytesRead + bytes]
  socket.resume().write(Buffer.alloc(bytes))
  while (!socket.destroyed && socket.bytesRead < expected && performance.now() - startMs < GIVE_UP_MS) await sleep(50)
  return (performance.now() - startMs) / 1000
}

/** Waits a second, and spreads one request for each socket over the next. Returns when each ended, in seconds from the first. */
const sendRequests = (sockets: readonly Socket[]) =>
  Promise.all(
    sockets.map(async (socket, at) => {
      const delayS = at / sockets.length
      await sleep(1000 * (1 + delayS))
      return delayS + (await timeRequest(socket, 150))
    }),
  )

function buildLongestWait(name: string, seconds: readonly number[], threshold: number): Measurement {
  return { name, value: Math.max(...seconds), unit: 's', threshold, timer: 'TCP retransmission' }
}

async function measureFlood(flood: Flood): Promise<Measurement[]> {
  await resetNetwork(flood)
  const addresses = [getServiceIp(flood)]
  const [moved, dead] = [await openConnectionsViaNode(3, 6, addresses), await openConnectionsViaNode(4, 6, addresses)]
  await routeToAnnouncers(flood)
  const stopFlood = floodLinks(flood, flood.dataBytes, FLOOD_SHARE)
  const baseline = await measureOrdinarySpeeds(flood)
  await installRules(flood)
  await sleep(WARM_UP_MS)
  const [sent, copied] = [await countStrayBytes('sent'), await countStrayBytes('copied')]
  const speeds = await measureOrdinarySpeeds(flood)
  const copies = ((await countStrayBytes('copied')) - copied) / ((await countStrayBytes('sent')) - sent)
  const waits = await Promise.all([...moved, ...dead].map((socket, at) => timeRequest(socket, at % 2 ? 1 : 100_000)))
  stopFlood()
  destroySockets([...moved, ...dead])
  const name = `flood of ${flood.dataBytes ? 'large' : '40-byte'} packets, ${flood.mode}, ${flood.family.replace('ip', 'IP')}`
  return [
    buildSlowdown(`${name}: slowdown of a download`, speeds.download, baseline.download),
    buildSlowdown(`${name}: slowdown of an upload`, speeds.upload, baseline.upload),
    { name: `${name}: bytes copied per stray byte`, value: copies, unit: '', threshold: 0.2 },
    buildLongestWait(`${name}: last answer or reset after a move or a node's death`, waits, 16),
  ]
}

/** Measures moved connections among 500 stray packets a second, while 10,000 clients of a dead node send within a second. */
async function measureNoise(network: Network): Promise<Measurement[]> {
  await resetNetwork(network)
  await routeToAnnouncers(network)
  const baseline = await measureOrdinarySpeeds(network)
  const addresses = [getServiceIp(network)]
  const dead = await openConnectionsViaNode(4, 10_000 / network.scale / 2, addresses) // for each of two ports
  const moved = await openConnectionsViaNode(3, 10, addresses)
  const [upload, download] = [await openTransfer(network, 'upload'), await openTransfer(network, 'download')]
  await installRules(network)
  await routeToAnnouncers(network)
  const stopNoise = startFlood('client', buildStraySegments(1000, network.family), 500 / network.scale)
  const [uploadSpeed, waits] = await Promise.all([measureSpeed(upload), sendRequests(dead), sendRequests(moved)])
  const downloadSpeed = await measureSpeed(download)
  stopNoise()
  const limited = await Promise.all(agents.map((agent) => agent.countLimitedPackets(network.family)))
  const name = "background noise and a dead node's clients"
  return [
    buildSlowdown(`${name}: slowdown of a moved download`, downloadSpeed, baseline.download),
    buildSlowdown(`${name}: slowdown of a moved upload`, uploadSpeed, baseline.upload),
    { name: `${name}: packets limited`, value: limited.reduce((sum, count) => sum + count), unit: '', threshold: 0 },
    {
      name: `${name}: moved connections reset`,
      value: moved.filter(({ destroyed }) => destroyed).length,
      unit: '',
      threshold: 0,
    },
    buildLongestWait(`${name}: last reset of those clients`, waits, 3),
  ]
}

const measurements: Measurement[] = []
for (const flood of FLOODS) measurements.push(...(await measureFlood(flood)))
measurements.push(...(await measureNoise({ mode: 'Layer 2', family: 'ipv4', scale: 20 })))
process.stdout.write(JSON.stringify(measurements), stopForwardingFixture)
