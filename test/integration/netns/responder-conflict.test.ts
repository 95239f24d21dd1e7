// SPDX-License-Identifier: Apache-2.0
/** Tests address conflict detection with real packets from external hosts that claim Service addresses. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { BROADCAST_MAC, buildGratuitousArp, decodeArpFrame, encodeArpFrame } from '../../../src/l2/arp.ts'
import {
  buildUnsolicitedAdvertisement,
  encodeNdpFrame as encodeNdp,
  getSolicitedNodeGroup,
  type NdpFrame,
} from '../../../src/l2/ndp.ts'
import { L2Responder } from '../../../src/l2/responder.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../../src/os/neighbor-fast-path.ts'
import { AddressConflictReporter } from '../../../src/speaker/layer2/address-conflict-reporter.ts'
import { type EthernetTap, enableIpv6, readInterfaceMac, sleep } from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { createTappedLink, deferCleanup, VIP } from './responder-links-fixture.ts'

const VIP_NUMBER = 0xc633_6401
const VIP6 = '2001:db8::1'
const EXTERNAL_MAC = '02:00:00:00:00:ff'
const TO_ROUTER = { destination: BROADCAST_MAC, targetMac: '02:00:00:00:00:fe', targetIp: 0xc633_6409 }
const PROBE: NdpFrame = {
  type: 'solicitation',
  ...getSolicitedNodeGroup(VIP6),
  source: EXTERNAL_MAC,
  sourceIp: '::',
  target: VIP6,
  linkLayer: null,
}

/**
 * Sets up a responder and a conflict tracker as the speaker does, announcing an IPv4 and an IPv6 address for one
 * Service.
 */
async function startAnnouncing({ members = [] }: { members?: readonly string[] } = {}) {
  const tap = await createTappedLink()
  enableIpv6('near')
  const events: string[] = []
  const log = createLog('none')
  const conflicts = new AddressConflictReporter({
    node: 'n1',
    clock: systemClock,
    log,
    isMember: (mac) => members.includes(mac),
  })
  conflicts.onEvent(({ object, reason, message }) => {
    events.push(`${reason} ${object.namespace}/${object.name}: ${message}`)
  })
  const links = startLinkMonitor()
  await waitUntil(
    () => links.list().some(({ name, linkLocal }) => name === 'near' && linkLocal),
    'a link-local address',
  )
  const responder = new L2Responder({
    fastPath: startNeighborFastPath({ pauseMs: 0 }),
    links,
    clock: systemClock,
    log,
    excludeInterfaces: [/^far$/],
  })
  responder.onConflict((conflict) => conflicts.recordConflict(conflict))
  deferCleanup(() => responder.close())
  const claims = [VIP, VIP6].map((ip) => ({ ip, interfaces: 'all' }) as const)
  responder.set('a/web', claims)
  conflicts.onPlanned({ key: 'a/web', uid: 'u', l2: { announce: true, claims }, bgp: null, healthCheck: null })
  return { tap, conflicts, responder, events, counts: () => Object.fromEntries(conflicts.counts()) }
}

/** Returns how many ARP frames and neighbor advertisements the local MAC address sends within `ms`. */
async function countSentFrames(tap: EthernetTap, ms: number): Promise<number> {
  const localMac = Buffer.from(readInterfaceMac('near').replaceAll(':', ''), 'hex')
  tap.drainFrames()
  await sleep(ms)
  const frames = await tap.drainWhenIdle(20)
  return frames.filter((frame) => localMac.equals(frame.subarray(6, 12)) && isResponderFrame(frame)).length
}

/** Returns whether a frame is ARP or a neighbor advertisement, as opposed to the kernel's other IPv6 traffic. */
function isResponderFrame(frame: Uint8Array): boolean {
  return !('malformed' in decodeArpFrame(frame)) || (frame[12] === 0x86 && frame[13] === 0xdd && frame[54] === 136)
}

/**
 * Ways in which an external host can claim an address, and whether the responder replies, as it does to duplicate
 * address detection.
 */
const CLAIMS: [string, string, (mac: string) => Uint8Array, answered: boolean][] = [
  ['a gratuitous request', VIP, (mac) => encodeArpFrame(buildGratuitousArp('request', VIP_NUMBER, mac)), true],
  ['a gratuitous reply', VIP, (mac) => encodeArpFrame(buildGratuitousArp('reply', VIP_NUMBER, mac)), false],
  [
    'an ARP reply to another host',
    VIP,
    (mac) => encodeArpFrame({ ...buildGratuitousArp('reply', VIP_NUMBER, mac), ...TO_ROUTER }),
    false,
  ],
  [
    'a request for another address',
    VIP,
    (mac) => encodeArpFrame({ ...buildGratuitousArp('request', VIP_NUMBER, mac), ...TO_ROUTER }),
    false,
  ],
  ['a neighbor advertisement', VIP6, (mac) => encodeNdp(buildUnsolicitedAdvertisement(VIP6, mac, 'fe80::ff')), false],
  ['a DAD probe', VIP6, (mac) => encodeNdp({ ...PROBE, source: mac }), true],
]

test('persistent ARP/NDP claims by external hosts raise one event per address and are all counted, even with changing MAC addresses', async () => {
  const { tap, conflicts, events, counts } = await startAnnouncing()
  let round = 0
  const claimAll = () => {
    round++
    for (const [index, [, , frame]] of CLAIMS.entries()) tap.send(frame(`02:00:00:00:0${round}:f${index}`))
  }

  claimAll()
  await sleep(1100) // At most ten conflicts a second reach JavaScript.
  claimAll()
  await sleep(300)
  assert.deepEqual([events, counts()], [[], { [VIP]: 0, [VIP6]: 0 }], 'a brief conflict might be a failover')

  await sleep(1100)
  claimAll()
  await waitUntil(() => isDeepStrictEqual(counts(), { [VIP]: 4, [VIP6]: 2 }), 'every claim to be counted')

  assert.deepEqual(
    [...conflicts.active()].map(({ ip, mac, interface: link }) => `${ip} ${mac} ${link}`),
    [`${VIP} 02:00:00:00:03:f3 near`, `${VIP6} 02:00:00:00:03:f5 near`],
  )
  const summaries = events.map((event) => event.replace(/\. Node \S+ has seen that host on interface near\. .*$/, ''))
  assert.deepEqual(summaries, [
    `addressConflict a/web: Another host (02:00:00:00:03:f0) also uses the address ${VIP}`,
    `addressConflict a/web: Another host (02:00:00:00:03:f4) also uses the address ${VIP6}`,
  ])
})

test('the responder sends no gratuitous ARP or NDP in response to a persistent conflict', async () => {
  const { tap, responder, events } = await startAnnouncing()
  while (await countSentFrames(tap, 1300)) continue // Wait out the initial gratuitous rounds.
  const countGratuitous = () => responder.counters().addresses.map(({ gratuitous: sent }) => sent)
  const before = countGratuitous()
  const frames = CLAIMS.filter(([, , , getsReply]) => !getsReply).map(([, , frame]) => frame(EXTERNAL_MAC))
  const repeat = setInterval(() => frames.map((frame) => tap.send(frame)), 100)
  deferCleanup(() => clearInterval(repeat))
  assert.equal(await countSentFrames(tap, 4000), 0)
  assert.ok(events.length > 0)
  assert.deepEqual(countGratuitous(), before)
})

test('an ARP/NDP claim for an address by another speaker in the memberlist is not reported as an address conflict', async () => {
  const { tap, conflicts, events, counts } = await startAnnouncing({ members: [EXTERNAL_MAC] })
  const repeat = setInterval(() => CLAIMS.map(([, , frame]) => tap.send(frame(EXTERNAL_MAC))), 300)
  deferCleanup(() => clearInterval(repeat))
  await sleep(3500)
  assert.deepEqual([events, [...conflicts.active()], counts()], [[], [], { [VIP]: 0, [VIP6]: 0 }])
})
