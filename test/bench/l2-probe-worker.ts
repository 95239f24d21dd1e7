// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process that runs in a separate network namespace. Runs the L2 prober of one of three speakers, whose ARP
 * probes the kernel replies to at the far end of a veth pair. The first round runs with an accelerated clock. Prints a
 * `L2ProbeCost` as JSON.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { L2Prober } from '../../src/features/l2-probe/speaker/prober.ts'
import { encodeArpProbe } from '../../src/l2/address-probe.ts'
import { selectProbeSource } from '../../src/l2/probe-sender-address.ts'
import { type Clock, systemClock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import type { Link } from '../../src/net/links.ts'
import { startLinkMonitor } from '../../src/os/link-monitor.ts'
import { openArpNdpProbeSocket } from '../../src/os/packet-sockets.ts'
import { ProbeQueue } from '../../src/speaker/address-probe/probe-queue.ts'
import { ProbeReplySenderIdentifier } from '../../src/speaker/address-probe/reply-sender-identifier.ts'
import { runIp } from '../framework/netns/network-namespace.ts'
import { selectByScale } from './bench-scale.ts'
import { median } from './measurement.ts'

export type L2ProbeCost = Readonly<{ shareOfCore: number; controlShareOfCore: number; perSecond: number }>

const ADDRESSES = 667
const NODE_ADDRESS = '198.18.255.1'
const OWNER_MAC = '02:00:00:00:00:02'
/**
 * A window covers five probes. The median over the windows is used, because V8 collects garbage once after the
 * accelerated round.
 */
const WINDOW_MS = 3000
const WINDOWS = selectByScale({ test: 3, bench: 9, record: 21 })

runIp('link', 'add', 'eth0', 'type', 'veth', 'peer', 'owner', 'address', OWNER_MAC)
runIp('address', 'add', `${NODE_ADDRESS}/16`, 'dev', 'eth0')
for (const link of ['lo', 'eth0', 'owner']) runIp('link', 'set', link, 'up')
// Both ends share one kernel, which would otherwise ignore a request from a local address.
writeFileSync('/proc/sys/net/ipv4/conf/owner/accept_local', '1')
runIp('route', 'add', 'local', '198.18.0.0/22', 'dev', 'lo')

/** While `isFast` is set, timers fire immediately and the clock jumps forward. */
const time = { isFast: true, offsetMs: 0 }
const clock: Clock = {
  monotonicMs: () => systemClock.monotonicMs() + time.offsetMs,
  wallMs: () => systemClock.wallMs() + time.offsetMs,
  after(delayMs, fire) {
    if (!time.isFast || delayMs > 60_000) return systemClock.after(delayMs, fire)
    return systemClock.after(0, () => {
      time.offsetMs += delayMs
      fire()
    })
  },
}
const realLinks = startLinkMonitor()
while (!realLinks.list().some(({ name, carrier }) => name === 'eth0' && carrier)) await sleep(10)
const links = {
  list: () => realLinks.list().filter(({ name }) => name !== 'owner'),
  lookUpRoute: realLinks.lookUpRoute.bind(realLinks),
  onChange: () => {},
  close: () => {},
}
const members = new Set(['node-1', 'node-2', 'node-3'])
const advertisedMacs = new Map([['node-2', [OWNER_MAC]]])
const common = { node: 'node-1', clock, log: createLog('none') }
let probeCount = 0
const openPort: typeof openArpNdpProbeSocket = (...args) => {
  const port = openArpNdpProbeSocket(...args)
  return { ...port, send: (frame) => (probeCount++, port.send(frame)) }
}
const probeSources = {
  isEnabled: true,
  select: (link: Link, target: string) =>
    selectProbeSource(link, target, { nodeAddress: null, isServiceAddress: () => false }),
}
const probeSender = new ProbeQueue({
  ...common,
  probeSources,
  liveSpeakers: () => members,
  links,
  excludeInterfaces: [],
  openPort,
})
const macResolver = new ProbeReplySenderIdentifier({
  ...common,
  probeQueue: probeSender,
  nodes: () => new Map(),
  getPublishedMacs: () => advertisedMacs,
})
const prober = new L2Prober({
  ...common,
  macResolver,
  isEnabled: true,
  memberlist: { port: 7946, getSpeakerState: () => 'native' },
  listTargets: (address) => [{ ip: address, owner: 'node-2', interfaces: 'all' }],
  findLink: (probeTarget) => macResolver.findLink(probeTarget.ip),
  doesKernelReply: () => false,
  isHostAddress: () => false,
  listOtherHosts: () => [],
})
for (let index = 0; index < ADDRESSES; index++)
  prober.onServicePlanned({ key: `198.18.${index >> 8}.${index & 255}`, uid: '' })
prober.start()
while (prober.report().progress.ok < ADDRESSES) await sleep(100)
time.isFast = false

/** Returns the median fraction of a core that this process uses over the next `WINDOWS` windows. */
async function measureCpuShare(): Promise<number> {
  const shares: number[] = []
  while (shares.length < WINDOWS) {
    const before = process.cpuUsage()
    await sleep(WINDOW_MS)
    const { user, system } = process.cpuUsage(before)
    shares.push((user + system) / 1000 / WINDOW_MS)
  }
  return median(shares)
}

/**
 * Measures the minimum work of any Node.js prober as a control: waking up, reading the last reply, and sending a
 * prepared request.
 */
async function measureControl(intervalMs: number): Promise<number> {
  const link = links.list().find(({ name }) => name === 'eth0') ?? assert.fail('interface eth0 is missing')
  const port = openArpNdpProbeSocket('arp', link)
  const request = encodeArpProbe(link, NODE_ADDRESS, { ip: '198.18.0.1', to: null })
  const timer = setInterval(() => {
    while (port.receive());
    port.send(request)
  }, intervalMs)
  const share = await measureCpuShare()
  clearInterval(timer)
  port.close()
  return share
}

const probesBefore = probeCount
const shareOfCore = await measureCpuShare()
const perSecond = (1000 * (probeCount - probesBefore)) / (WINDOWS * WINDOW_MS)
prober.stop()
probeSender.close()
const cost: L2ProbeCost = { shareOfCore, perSecond, controlShareOfCore: await measureControl(1000 / perSecond) }
console.log(JSON.stringify(cost))
realLinks.close()
