// SPDX-License-Identifier: Apache-2.0
/**
 * Probes addresses with ARP or NDP through the speaker's probe queue, as `explain address` makes a speaker do. The
 * arguments are the Node's address and the targets. Prints a JSON array with, for each target, the MAC addresses that
 * replied, or null if a speaker would not probe it.
 */
import assert from 'node:assert/strict'
import { selectProbeSource } from '../../../src/l2/probe-sender-address.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { openArpNdpProbeSocket } from '../../../src/os/packet-sockets.ts'
import { ProbeQueue } from '../../../src/speaker/address-probe/probe-queue.ts'

const [nodeAddress = null, ...targets] = process.argv.slice(2)
const links = startLinkMonitor()
const queue = new ProbeQueue({
  node: 'node',
  liveSpeakers: () => new Set(['node']),
  links,
  excludeInterfaces: [],
  probeSources: {
    isEnabled: true,
    select: (link, target) => selectProbeSource(link, target, { nodeAddress, isServiceAddress: () => false }),
  },
  openPort: openArpNdpProbeSocket,
  clock: systemClock,
  log: createLog('none'),
})
const link = queue.links.find(({ name }) => name === 'eth0')
assert.ok(link, 'eth0 has no carrier or no address')
const replies = await Promise.all(
  targets.map(async (target) => (queue.canProbe(target, link) ? [...(await queue.probe(target, link))] : null)),
)
process.stdout.write(JSON.stringify(replies))
queue.close()
links.close()
