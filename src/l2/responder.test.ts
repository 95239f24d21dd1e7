// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../test/framework/fake/link-builder.ts'
import { SimNeighborFastPath } from '../../test/framework/fake/neighbor-fast-path.ts'
import { SimLinks } from '../../test/framework/fake/network-links.ts'
import type { Clock } from '../lib/clock.ts'
import { createLog } from '../lib/log.ts'
import type { Link } from '../net/links.ts'
import { type ArpFrame, buildGratuitousArp, decodeArpFrame, encodeArpFrame } from './arp.ts'
import type { AddressClaim } from './claimed-address-table.ts'
import {
  buildUnsolicitedAdvertisement,
  decodeNdpFrame as decodeNdp,
  encodeNdpFrame as encodeNdp,
  getSolicitedNodeGroup,
} from './ndp.ts'
import { type L2AddressConflict, L2Responder } from './responder.ts'
import { RoundRobinPacer } from './round-robin-pacer.ts'

const MAC = (index: number) => `02:00:00:00:00:0${index}`
const link = (index: number, fields: Partial<Link> = {}): Link =>
  buildLink({ index, name: `eth${index}`, mac: MAC(index), ...fields })
const VIP = '192.0.2.1'
const VIP_NUMBER = 0xc000_0201
const VIP6 = '2001:db8::1'
const EXTERNAL_MAC = '02:00:00:00:00:ff'
const buildClaim = (interfaces: AddressClaim['interfaces'] = 'all', ip = VIP): AddressClaim => ({ ip, interfaces })

class ManualClock implements Clock {
  #nowMs = 0
  #timers = new Set<{ atMs: number; fire: () => void }>()

  monotonicMs = () => this.#nowMs
  wallMs = () => this.#nowMs
  after = (delayMs: number, fire: () => void) => {
    const timer = { atMs: this.#nowMs + delayMs, fire }
    this.#timers.add(timer)
    return { cancel: () => void this.#timers.delete(timer) }
  }

  advance(byMs: number): void {
    const untilMs = this.#nowMs + byMs
    for (;;) {
      const [next] = [...this.#timers].toSorted((a, b) => a.atMs - b.atMs)
      if (!next || next.atMs > untilMs) break
      this.#nowMs = next.atMs
      this.#timers.delete(next)
      next.fire()
    }
    this.#nowMs = untilMs
  }
}

function setUp(links: Link[], { exclude = [], repeatMs = 0 }: { exclude?: RegExp[]; repeatMs?: number } = {}) {
  const fastPath = new SimNeighborFastPath()
  const simLinks = new SimLinks(links)
  const clock = new ManualClock()
  const lines: string[] = []
  const suspensions: number[] = []
  const conflicts: L2AddressConflict[] = []
  const responder = new L2Responder({
    fastPath,
    links: simLinks,
    clock,
    log: createLog('all', (line) => lines.push(line)),
    excludeInterfaces: exclude,
    repeatMs,
  })
  responder.onSuspended((pausedMs) => suspensions.push(pausedMs))
  responder.onConflict((conflict) => conflicts.push(conflict))
  /** Returns the frames sent since the last call, formatted like `eth1 request`. */
  const sent = () =>
    fastPath.sent.splice(0).map(({ index, frame }) => {
      const decoded = frame[12] === 0x08 ? decodeArpFrame(frame) : decodeNdp(frame)
      assert.ok(!('malformed' in decoded))
      if ('operation' in decoded) return `eth${index} ${decoded.operation}`
      assert.equal(decoded.type, 'advertisement')
      return `eth${index} ${decoded.type} from ${decoded.sourceIp} to ${decoded.destinationIp}`
    })
  const sendArpRequest = (index: number, fields: Partial<ArpFrame> = {}) => {
    const request = {
      ...buildGratuitousArp('request', VIP_NUMBER, '02:00:00:00:00:ff'),
      senderIp: 0xc000_0209,
      ...fields,
    }
    fastPath.receive(index, encodeArpFrame(request))
    return sent()
  }
  const sendSolicitation = (index: number) => {
    const from = { source: EXTERNAL_MAC, sourceIp: 'fe80::99', linkLayer: EXTERNAL_MAC }
    fastPath.receive(index, encodeNdp({ type: 'solicitation', ...getSolicitedNodeGroup(VIP6), ...from, target: VIP6 }))
    return sent()
  }
  return {
    fastPath,
    links: simLinks,
    clock,
    lines,
    suspensions,
    conflicts,
    responder,
    sent,
    sendArpRequest,
    sendSolicitation,
    nextTick: () => Promise.resolve(),
  }
}

const ROUND = ['eth1 request', 'eth1 reply']

test('L2Responder starts serving a new address at the end of the tick, replies to ARP, and sends five rounds of gratuitous ARP', async () => {
  const { responder, sendArpRequest, sent, nextTick, clock } = setUp([link(1)])
  responder.set('ns/s', [buildClaim()])
  assert.deepEqual(sendArpRequest(1), [])
  await nextTick()
  assert.deepEqual(sent(), ROUND)
  assert.deepEqual(sendArpRequest(1), ['eth1 reply'])
  for (const { afterMs, frames } of [
    { afterMs: 1099, frames: [] },
    { afterMs: 1, frames: ROUND },
    { afterMs: 1100, frames: ROUND },
    { afterMs: 1100, frames: ROUND },
    { afterMs: 1100, frames: ROUND },
    { afterMs: 9999, frames: [] },
  ] as const) {
    clock.advance(afterMs)
    assert.deepEqual(sent(), frames)
  }
  const { addresses } = responder.counters()
  assert.deepEqual(addresses, [{ ip: VIP, sinceMs: 0, requests: 1, replies: 1, gratuitous: 10 }])
})

test('L2Responder announces a new address on all its interfaces if two Services add it in the same tick', async () => {
  const { responder, sent, nextTick } = setUp([link(1), link(2)])

  responder.set('ns/s', [buildClaim(['eth1'])])
  responder.set('ns/t', [buildClaim(['eth2'])])
  await nextTick()

  assert.deepEqual(sent().toSorted(), ['eth1 reply', 'eth1 request', 'eth2 reply', 'eth2 request'])
})

test('L2Responder announces a shared address again when one of its Services leaves', async () => {
  const { responder, sent, nextTick, clock } = setUp([link(1)])
  for (const service of ['ns/s', 'ns/t']) responder.set(service, [buildClaim()])
  await nextTick()
  clock.advance(10_000)
  sent()
  responder.set('ns/t', [])
  await nextTick()
  clock.advance(3000)
  sent()
  clock.advance(1500)
  assert.deepEqual(sent(), [...ROUND, ...ROUND])
})

test('L2Responder keeps the start time of an address when the Services that share it change', async () => {
  const { responder, clock, nextTick } = setUp([link(1)])
  const since = () => responder.counters().addresses.map(({ sinceMs }) => sinceMs)
  clock.advance(1000)
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  clock.advance(1000)
  responder.set('ns/t', [buildClaim(['eth1'])])
  responder.set('ns/s', [])
  await nextTick()
  assert.deepEqual(since(), [1000])
  responder.set('ns/t', [])
  await nextTick()
  assert.deepEqual(since(), [])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  assert.deepEqual(since(), [2000])
})

test('L2Responder broadcasts gratuitous ARP with the claimed address as sender and target', async () => {
  const { responder, fastPath, nextTick } = setUp([link(1)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  assert.deepEqual(
    fastPath.sent.map(({ frame }) => decodeArpFrame(frame)),
    [buildGratuitousArp('request', VIP_NUMBER, MAC(1)), buildGratuitousArp('reply', VIP_NUMBER, MAC(1))],
  )
})

test('L2Responder stops replying and cancels pending announcements when an address is withdrawn', async () => {
  const { responder, sendArpRequest, sent, nextTick, clock } = setUp([link(1)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  sent()
  responder.set('ns/s', [])
  await nextTick()
  clock.advance(5000)
  assert.deepEqual([sendArpRequest(1), sent()], [[], []])
  assert.deepEqual(responder.counters().addresses, [])
})

test('L2Responder.reannounce announces all addresses again, at most once per sequence of gratuitous announcements', async () => {
  const { responder, sent, nextTick, clock } = setUp([link(1)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  clock.advance(20_000)
  sent()
  responder.reannounce()
  responder.reannounce()
  assert.deepEqual(sent(), ROUND)
  clock.advance(4 * 1100)
  assert.equal(sent().length, 4 * ROUND.length)
  responder.reannounce()
  assert.deepEqual(sent(), ROUND)
})

test('L2Responder re-announces each address once per interval on its interfaces, without logging', async () => {
  const { responder, sent, nextTick, clock, lines } = setUp([buildIpv6Link(), link(2)], { repeatMs: 30_000 })
  responder.set('ns/s', [buildClaim(['eth2']), buildClaim('all', VIP6)])
  await nextTick()
  clock.advance(10_000)
  lines.length = 0
  sent()
  for (const _ of [1, 2, 3]) {
    clock.advance(30_000)
    assert.deepEqual(sent().toSorted(), [...ADVERTISED, 'eth2 reply', 'eth2 request'])
  }
  responder.set('ns/s', [])
  await nextTick()
  clock.advance(60_000)
  assert.deepEqual([sent(), lines], [[], []])
})

test('L2Responder spreads the periodic announcements of 10,000 addresses evenly', async () => {
  const { responder, fastPath, nextTick, clock } = setUp([link(1)], { repeatMs: 10_000 })
  for (let i = 0; i < 10_000; i++) responder.set(`ns/s${i}`, [buildClaim('all', `10.0.${i >> 8}.${i & 255}`)])
  await nextTick()
  clock.advance(20_000)
  for (let ms = 0; ms < 10_000; ms += 100) {
    fastPath.sent.length = 0
    clock.advance(100)
    assert.equal(fastPath.sent.length, 100 * ROUND.length)
  }
})

test('L2Responder keeps replying but sends no announcements during a hold', async () => {
  const { responder, links, sendArpRequest, sent, nextTick, clock } = setUp([link(1)], { repeatMs: 1000 })
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  sent()
  responder.setHold('shutdown', true)
  clock.advance(10_000)
  links.replace([link(1), link(2)])
  responder.reannounce()
  assert.deepEqual([sent(), sendArpRequest(1)], [[], ['eth1 reply']])
})

test('L2Responder keeps an address, and announces it again, when another Service takes the address over', async () => {
  const { responder, sendArpRequest, sent, nextTick, clock } = setUp([link(1)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  clock.advance(9000)
  sent()
  responder.set('ns/t', [buildClaim()])
  responder.set('ns/s', [])
  await nextTick()
  assert.deepEqual([sent(), sendArpRequest(1)], [ROUND, ['eth1 reply']])
})

test('L2Responder replies and announces only on the interface that is specified for an address', async () => {
  const { responder, sendArpRequest, sent, nextTick } = setUp([link(1), link(2)])
  responder.set('ns/s', [buildClaim(['eth1'])])
  await nextTick()
  assert.deepEqual(sent(), ROUND)
  assert.deepEqual([sendArpRequest(1), sendArpRequest(2)], [['eth1 reply'], []])
  assert.equal(responder.counters().drops.arp.notOnInterface, 1)
})

test('L2Responder announces an address only on the new interface when an interface is added for that address', async () => {
  const { responder, sent, nextTick, sendArpRequest } = setUp([link(1), link(2)])
  responder.set('ns/s', [buildClaim(['eth1'])])
  await nextTick()
  sent()
  responder.set('ns/s', [buildClaim(['eth1', 'eth2'])])
  await nextTick()
  assert.deepEqual(sent(), ['eth2 request', 'eth2 reply'])
  assert.deepEqual(sendArpRequest(2), ['eth2 reply'])
})

const ADVERTISED = ['eth1 advertisement from fe80::1 to ff02::1']
const ANSWERED = [`eth1 advertisement from ${VIP6} to fe80::99`]
const buildIpv6Link = (fields: Partial<Link> = {}) => link(1, { linkLocal: 'fe80::1', ...fields })

const IN_NETWORK = { addresses: [{ address: '192.0.2.11', prefixBits: 24 }] }
/** The first request on a fallback interface gets no reply, and makes the node look for a host that has the address. */
const PROBE = ['eth2 request']
const SECOND_ROUND = ['eth2 request', 'eth2 reply']

test('L2Responder announces each address of a dual-stack Service only in its own network', async () => {
  const ipv6Link = link(2, {
    linkLocal: 'fe80::2',
    addresses: [
      { address: '2001:db8::11', prefixBits: 64 },
      { address: '203.0.113.11', prefixBits: 24 },
    ],
  })
  const ipv4Link = buildIpv6Link({ addresses: [...IN_NETWORK.addresses, { address: 'fd00::11', prefixBits: 64 }] })
  const { responder, sent, sendArpRequest, sendSolicitation, nextTick } = setUp([ipv4Link, ipv6Link])

  responder.set('ns/s', [buildClaim(), buildClaim('all', VIP6)])
  await nextTick()

  assert.deepEqual(sent(), [...ROUND, 'eth2 advertisement from fe80::2 to ff02::1'])
  assert.deepEqual([sendArpRequest(1), sendArpRequest(2)], [['eth1 reply'], []])
  assert.deepEqual([sendSolicitation(1).length, sendSolicitation(2).length], [0, 1])
})

test('L2Responder neither reports a conflict nor sends a probe as the address in another network', async () => {
  const { responder, sendArpRequest, conflicts, nextTick } = setUp([link(1, IN_NETWORK), link(2)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()

  sendArpRequest(2, { senderIp: VIP_NUMBER })
  assert.deepEqual(conflicts, [])

  const frame = encodeArpFrame(buildGratuitousArp('request', VIP_NUMBER, MAC(2)))
  assert.deepEqual([responder.sendAs(VIP, 'eth1', frame), responder.sendAs(VIP, 'eth2', frame)], [true, false])
})

test('L2Responder uses an interface that one Service names, although another one names none', async () => {
  const { responder, sent, nextTick } = setUp([link(1, IN_NETWORK), link(2), link(3)])

  responder.set('ns/s', [buildClaim()])
  responder.set('ns/t', [buildClaim(['eth2'])])
  await nextTick()

  assert.deepEqual(sent(), [...ROUND, ...SECOND_ROUND])
})

test('L2Responder uses all other interfaces if the one in the network is excluded', async () => {
  const { responder, sent, nextTick } = setUp([link(1, IN_NETWORK), link(2)], { exclude: [/^eth1$/] })

  responder.set('ns/s', [buildClaim()])
  await nextTick()

  assert.deepEqual(sent(), SECOND_ROUND)
})

for (const { name, remaining } of [
  { name: 'loses its lease', remaining: [link(1)] },
  { name: 'loses its carrier and its lease', remaining: [link(1, { carrier: false })] },
  { name: 'is set down', remaining: [link(1, { up: false, carrier: false })] },
  { name: 'vanishes', remaining: [] },
]) {
  test(`L2Responder announces on no other interface while the one in the network ${name}`, async () => {
    const { responder, links, sent, sendArpRequest, nextTick, clock } = setUp([link(1, IN_NETWORK), link(2)])
    links.replace([...remaining, link(2)])

    responder.set('ns/s', [buildClaim()])
    await nextTick()
    clock.advance(9000)
    const otherFrames = sent().filter((frame) => !ROUND.includes(frame))
    assert.deepEqual([otherFrames, sendArpRequest(2)], [[], PROBE])

    links.replace([link(1, IN_NETWORK), link(2)])
    await nextTick()
    sent()
    assert.deepEqual([sendArpRequest(1), sendArpRequest(2)], [['eth1 reply'], []])
  })
}

test('L2Responder announces an address on an interface that joins its network', async () => {
  const { responder, links, sent, sendArpRequest, nextTick, clock } = setUp([link(1, IN_NETWORK), link(2)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  clock.advance(9000)
  sent()

  links.replace([link(1, IN_NETWORK), link(2, IN_NETWORK)])
  await nextTick()

  assert.deepEqual(sent(), [...ROUND, ...SECOND_ROUND])
  assert.deepEqual(sendArpRequest(2), ['eth2 reply'])
})

test('L2Responder stops announcing on the other interfaces when the first lease arrives', async () => {
  const { responder, links, sent, sendArpRequest, nextTick, clock } = setUp([link(1), link(2)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  assert.deepEqual(sent(), [...ROUND, ...SECOND_ROUND])

  links.replace([link(1, IN_NETWORK), link(2)])
  await nextTick()
  clock.advance(9000)

  assert.deepEqual(new Set(sent()), new Set(ROUND))
  assert.deepEqual(sendArpRequest(2), PROBE)
})

test('L2Responder replies to neighbor solicitations for an IPv6 claim and sends five unsolicited advertisements', async () => {
  const { responder, sendSolicitation, sendArpRequest, sent, nextTick, clock } = setUp([buildIpv6Link()])
  responder.set('ns/s', [buildClaim('all', VIP6)])
  await nextTick()
  assert.deepEqual(sent(), ADVERTISED)
  assert.deepEqual([sendSolicitation(1), sendArpRequest(1)], [ANSWERED, []])
  clock.advance(9999)
  assert.deepEqual(sent(), [...ADVERTISED, ...ADVERTISED, ...ADVERTISED, ...ADVERTISED])
  assert.deepEqual(responder.counters().addresses, [{ ip: VIP6, sinceMs: 0, requests: 1, replies: 1, gratuitous: 5 }])
  responder.set('ns/s', [])
  await nextTick()
  assert.deepEqual(sendSolicitation(1), [])
})

test("L2Responder sends unsolicited advertisements to all nodes with the override flag and the link's MAC address", async () => {
  const { responder, fastPath, nextTick } = setUp([buildIpv6Link()])
  responder.set('ns/s', [buildClaim('all', VIP6)])
  await nextTick()
  const [first] = fastPath.sent
  assert.deepEqual(decodeNdp(first?.frame ?? new Uint8Array()), buildUnsolicitedAdvertisement(VIP6, MAC(1), 'fe80::1'))
})

test('L2Responder treats different spellings of an IPv6 address as one address', async () => {
  const { responder, sendSolicitation, nextTick } = setUp([buildIpv6Link()])
  responder.set('ns/s', [buildClaim('all', '2001:DB8:0::1'), buildClaim('all', 'nonsense')])
  responder.set('ns/t', [buildClaim('all', VIP6)])
  await nextTick()
  assert.deepEqual(sendSolicitation(1).length > 0, true)
  assert.deepEqual(
    responder.counters().addresses.map(({ ip }) => ip),
    [VIP6],
  )
})

test('L2Responder announces each address of a dual-stack Service only on the links that support its IP family', async () => {
  const { responder, sent, nextTick } = setUp([buildIpv6Link(), link(2)])
  responder.set('ns/s', [buildClaim(), buildClaim('all', VIP6)])
  await nextTick()
  assert.deepEqual(sent(), [...ROUND, 'eth2 request', 'eth2 reply', ...ADVERTISED])
})

const NO_NDP: Readonly<{ name: string; fields: Partial<Link> }>[] = [
  { name: 'has no usable link-local address', fields: { linkLocal: null } },
  { name: 'does not support multicast', fields: { multicast: false } },
  { name: 'has the NOARP flag', fields: { noArp: true } },
  { name: 'is a bridge port', fields: { hasMaster: true } },
  { name: 'is down', fields: { up: false } },
]
for (const { name, fields } of NO_NDP) {
  test(`L2Responder disables NDP while a link ${name}, and replies and announces once that changes`, async () => {
    const { responder, links, sendSolicitation, sent, nextTick, lines } = setUp([buildIpv6Link(fields)])
    responder.set('ns/s', [buildClaim('all', VIP6)])
    await nextTick()
    assert.deepEqual([sent(), sendSolicitation(1)], [[], []])
    assert.match(lines.at(-1) ?? '', /no interface can answer NDP for 2001:db8::1: eth1 (is|has|does) /)
    links.replace([buildIpv6Link()])
    await nextTick()
    assert.deepEqual([sent(), sendSolicitation(1)], [ADVERTISED, ANSWERED])
  })
}

test('L2Responder keeps replying to ARP on a link that loses its link-local address', async () => {
  const { responder, links, sendSolicitation, sendArpRequest, sent, nextTick } = setUp([buildIpv6Link()])
  responder.set('ns/s', [buildClaim(), buildClaim('all', VIP6)])
  await nextTick()
  links.replace([link(1)])
  sent()
  assert.deepEqual([sendSolicitation(1), sendArpRequest(1)], [[], ['eth1 reply']])
})

test('L2Responder sends advertisements from the new link-local address after it changes', async () => {
  const { responder, links, sent, nextTick, clock } = setUp([buildIpv6Link()])
  responder.set('ns/s', [buildClaim('all', VIP6)])
  await nextTick()
  sent()
  links.replace([buildIpv6Link({ linkLocal: 'fe80::2' })])
  clock.advance(1100)
  assert.deepEqual(sent(), ['eth1 advertisement from fe80::2 to ff02::1'])
})

test('L2Responder does not re-announce when an unrelated address is added to a link', async () => {
  const { responder, links, sent, nextTick, clock } = setUp([buildIpv6Link()])
  responder.set('ns/s', [buildClaim(), buildClaim('all', VIP6)])
  await nextTick()
  clock.advance(9000)
  sent()
  links.replace([buildIpv6Link({ addresses: [{ address: '192.0.2.9', prefixBits: 24 }] })])
  clock.advance(9000)
  assert.deepEqual(sent(), [])
})

test('L2Responder suspends ARP and NDP replies after a pause in which it was replaced, until the speaker confirms that it still owns its addresses', async () => {
  const { responder, fastPath, sendArpRequest, sendSolicitation, sent, nextTick } = setUp([buildIpv6Link()])
  responder.set('ns/s', [buildClaim(), buildClaim('all', VIP6)])
  await nextTick()
  sent()
  fastPath.wakeAfter(3000, { isClaimed: true })
  assert.deepEqual([sendArpRequest(1), sendSolicitation(1)], [[], []])
  responder.confirm()
  assert.deepEqual(sent(), [...ROUND, ...ADVERTISED])
  const { drops } = responder.counters()
  assert.deepEqual([drops.arp.suspended, drops.ndp.suspended], [1, 1])
})

const INTERFACE_RECOVERY_CASES: Readonly<{ name: string; before: Link[]; after: Link[] }>[] = [
  { name: 'is added', before: [], after: [link(1)] },
  { name: 'comes up', before: [link(1, { up: false })], after: [link(1)] },
  { name: 'regains carrier', before: [link(1, { carrier: false })], after: [link(1)] },
  { name: 'leaves its bridge', before: [link(1, { hasMaster: true })], after: [link(1)] },
  {
    name: 'moves from its bridge to a VRF',
    before: [link(1, { hasMaster: true })],
    after: [link(1, { hasMaster: true, isVrfMember: true })],
  },
  { name: 'fails over to another slave', before: [link(1, { activeSlave: 5 })], after: [link(1, { activeSlave: 6 })] },
  {
    name: 'is affected by the failover of an underlying bond',
    before: [link(1), link(2, { hasMaster: true, activeSlave: 5 })],
    after: [link(1), link(2, { hasMaster: true, activeSlave: 6 })],
  },
  { name: 'is re-created with the same name', before: [link(7, { name: 'eth1', mac: MAC(1) })], after: [link(1)] },
  { name: 'changes its MAC address', before: [link(1, { mac: MAC(9) })], after: [link(1)] },
]
for (const { name, before, after } of INTERFACE_RECOVERY_CASES) {
  test(`L2Responder replies and announces on a named interface after it ${name}`, async () => {
    const { responder, links, sendArpRequest, sent, nextTick, clock } = setUp(before)
    responder.set('ns/s', [buildClaim(['eth1'])])
    await nextTick()
    clock.advance(9000)
    sent()
    links.replace(after)
    await nextTick()
    assert.deepEqual(sent(), ROUND)
    assert.deepEqual(sendArpRequest(1), ['eth1 reply'])
  })
}

test('L2Responder announces nothing when interfaces change and a bond keeps its active slave', async () => {
  const { responder, links, sent, nextTick, clock } = setUp([link(1, { activeSlave: 5 })])
  responder.set('ns/s', [buildClaim(['eth1'])])
  await nextTick()
  clock.advance(9000)
  sent()
  links.replace([link(1, { activeSlave: 5 }), link(2)])
  assert.deepEqual(sent(), [])
})

const ALB_BOND = link(1, { activeSlave: 5, isAlbBond: true })
const ACTIVE_SLAVE = link(5, { hasMaster: true, master: 1 })
const PASSIVE_SLAVE = link(6, { hasMaster: true, master: 1 })
const UNPLUGGED_SLAVE = { ...PASSIVE_SLAVE, carrier: false }
const PASSIVE_SLAVE_CASES = [
  { change: 'loses its carrier', bond: ALB_BOND, before: [PASSIVE_SLAVE], after: [UNPLUGGED_SLAVE], expected: ROUND },
  { change: 'is removed', bond: ALB_BOND, before: [PASSIVE_SLAVE], after: [], expected: ROUND },
  { change: 'regains its carrier', bond: ALB_BOND, before: [UNPLUGGED_SLAVE], after: [PASSIVE_SLAVE], expected: [] },
  {
    change: 'loses its carrier',
    bond: link(1, { activeSlave: 5 }),
    before: [PASSIVE_SLAVE],
    after: [UNPLUGGED_SLAVE],
    expected: [],
  },
]
for (const { change, bond, before, after, expected } of PASSIVE_SLAVE_CASES) {
  const outcome = expected.length > 0 ? 'again' : 'nothing'
  const mode = bond.isAlbBond ? 'a balance-alb' : 'an active-backup'

  test(`L2Responder announces ${outcome} when the passive slave of ${mode} bond ${change}`, async () => {
    const { responder, links, sent, nextTick, clock } = setUp([bond, ACTIVE_SLAVE, ...before])
    responder.set('ns/s', [buildClaim()])
    await nextTick()
    clock.advance(9000)
    sent()

    links.replace([bond, ACTIVE_SLAVE, ...after])
    await nextTick()

    assert.deepEqual(sent(), expected)
  })
}

test('L2Responder announces an address again on the interface to which it is restricted', async () => {
  const { responder, sent, nextTick, clock } = setUp([link(1), link(2)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  clock.advance(9000)
  sent()
  responder.restrict('ns/s', [buildClaim(['eth1']), buildClaim(['eth1'], '192.0.2.9')])
  await nextTick()
  assert.deepEqual(sent().toSorted(), ['eth1 reply', 'eth1 request'])
  assert.deepEqual([...responder.listClaims()], [buildClaim(['eth1'])])
})

test('L2Responder cancels the pending announcements of an interface that goes down', async () => {
  const { responder, links, sent, nextTick, clock } = setUp([link(1)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  sent()
  links.replace([link(1, { up: false })])
  clock.advance(9000)
  assert.deepEqual(sent(), [])
})

test('L2Responder neither replies nor announces on an excluded interface', async () => {
  const { responder, sendArpRequest, sent, nextTick } = setUp([link(1), link(2)], { exclude: [/^eth2$/] })
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  assert.deepEqual([sent(), sendArpRequest(2)], [ROUND, []])
})

test('L2Responder reports a process pause to its listener, keeps replying, and announces again only once its addresses are confirmed', async () => {
  const { responder, fastPath, suspensions, sendArpRequest, sent, nextTick, clock } = setUp([link(1)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  sent()
  fastPath.wakeAfter(3000)
  clock.advance(1100)
  assert.deepEqual([suspensions, sent(), sendArpRequest(1)], [[3000], [], ['eth1 reply']])
  responder.confirm()
  assert.deepEqual([sent(), sendArpRequest(1)], [ROUND, ['eth1 reply']])
})

test('L2Responder resumes without confirmation after a process pause that occurs before it serves any address', async () => {
  const { responder, fastPath, suspensions, sendArpRequest, sent, nextTick } = setUp([link(1)])
  fastPath.wakeAfter(3000)
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  assert.deepEqual([suspensions, sent(), sendArpRequest(1)], [[3000], ROUND, ['eth1 reply']])
})

test('when it resumes after a pause, L2Responder applies pending changes first, so that a released address gets no reply', async () => {
  const { responder, fastPath, nextTick } = setUp([link(1)])
  responder.set('a', [buildClaim()])
  await nextTick()
  fastPath.wakeAfter(5000)
  responder.set('a', [])
  responder.confirm()
  assert.deepEqual(fastPath.counters().addresses, [])
})

test('L2Responder reports an address conflict with an external host, including the link name', async () => {
  const { responder, fastPath, sendArpRequest, nextTick, conflicts } = setUp([buildIpv6Link()])
  responder.set('ns/s', [buildClaim(), buildClaim('all', VIP6)])
  await nextTick()
  sendArpRequest(1, { senderIp: VIP_NUMBER })
  fastPath.receive(1, encodeNdp(buildUnsolicitedAdvertisement(VIP6, EXTERNAL_MAC, 'fe80::99')))
  assert.deepEqual(conflicts, [
    { ip: VIP, mac: EXTERNAL_MAC, link: 'eth1' },
    { ip: VIP6, mac: EXTERNAL_MAC, link: 'eth1' },
  ])
})

test('L2Responder logs a failure to attach a link once, retries it, and keeps serving the other links', async () => {
  const { responder, fastPath, links, lines, clock, sendArpRequest, nextTick } = setUp([link(1)])
  let broken = true
  const attach = fastPath.attach.bind(fastPath)
  fastPath.attach = (protocol, to) => {
    if (broken && to.index === 2) throw new Error('cannot open a packet socket on interface eth2: out of luck')
    attach(protocol, to)
  }
  responder.set('ns/s', [buildClaim()])
  links.replace([link(1), link(2)])
  await nextTick()
  clock.advance(5000)
  assert.equal(lines.filter((line) => line.includes('out of luck')).length, 1)
  assert.deepEqual(
    [sendArpRequest(1), sendArpRequest(2)].map(({ length }) => length > 0),
    [true, false],
  )
  broken = false
  clock.advance(1000)
  assert.ok(sendArpRequest(2).length > 0)
})

test('L2Responder does not re-announce on other links while it retries a failing link', async () => {
  const { responder, fastPath, links, clock, sent, nextTick } = setUp([buildIpv6Link()])
  const attach = fastPath.attach.bind(fastPath)
  fastPath.attach = (protocol, to) => {
    if (to.index === 2) throw new Error('cannot open a packet socket on interface eth2: out of luck')
    attach(protocol, to)
  }
  responder.set('ns/s', [buildClaim()])
  links.replace([buildIpv6Link(), link(2)])
  await nextTick()
  clock.advance(20_000)
  assert.equal(sent().length, 5 * ROUND.length)
})

test('L2Responder logs one warning for an address that has no usable interface', async () => {
  const { responder, lines, nextTick } = setUp([link(1)])
  responder.set('ns/s', [buildClaim(['eth8', 'eth9'])])
  await nextTick()
  assert.match(
    lines.at(-1) ?? '',
    /no interface can answer ARP for 192.0.2.1: eth8 does not exist; eth9 does not exist/,
  )
})

test('L2Responder announces 10,000 new addresses in batches and completes all rounds', async () => {
  const { responder, fastPath, nextTick, clock } = setUp([link(1)])
  for (let i = 0; i < 10_000; i++) responder.set(`ns/s${i}`, [buildClaim('all', `10.0.${i >> 8}.${i & 255}`)])
  await nextTick()
  assert.ok(fastPath.sent.length <= 512)
  clock.advance(5000)
  assert.equal(fastPath.sent.length, 10_000 * 10)
})

test('L2Responder.close stops replies and announcements and discards pending changes', async () => {
  const { responder, sendArpRequest, sent, nextTick, clock } = setUp([link(1)])
  responder.set('ns/s', [buildClaim()])
  await nextTick()
  sent()
  responder.set('ns/t', [buildClaim('all', '192.0.2.2')])
  responder.close()
  await nextTick()
  clock.advance(9000)
  assert.deepEqual([sendArpRequest(1), sent()], [[], []])
})

test('L2Responder logs one line per batch of new addresses, regardless of the number of addresses and rounds', async () => {
  const links = [1, 2].map((index) => link(index, { linkLocal: `fe80::${index}` }))
  const { responder, clock, lines, nextTick } = setUp(links)
  lines.length = 0
  const takeMessages = () => lines.splice(0).map((line): string => JSON.parse(line).msg)
  for (let last = 1; last <= 200; last++) responder.set(`default/s${last}`, [buildClaim('all', `192.0.2.${last}`)])
  await nextTick()
  clock.advance(10_000)
  assert.deepEqual(takeMessages(), ['announce 200 addresses by gratuitous arp'])
  responder.set('default/both', [buildClaim('all', '198.51.100.1'), buildClaim('all', VIP6)])
  await nextTick()
  assert.deepEqual(takeMessages(), ['announce 198.51.100.1, 2001:db8::1 by gratuitous arp, ndp'])
  responder.set('default/both', [])
  await nextTick()
  clock.advance(10_000)
  assert.deepEqual(takeMessages(), [])
})

const numbers = (count: number) => new Set(Array.from({ length: count }, (_, index) => index))

/** Advances the pacer in `steps` steps of one hundredth of its interval, and returns the items of each step. */
const advanceSteps = (pacer: RoundRobinPacer<number>, steps: number) =>
  Array.from({ length: steps }, () => pacer.takeDue(10))

const SPREAD: readonly Readonly<{ count: number; maxBatch: number }>[] = [
  { count: 1, maxBatch: 1 },
  { count: 7, maxBatch: 1 },
  { count: 100, maxBatch: 1 },
  { count: 150, maxBatch: 2 },
  { count: 10_000, maxBatch: 100 },
]
for (const { count, maxBatch } of SPREAD) {
  test(`the pacer of periodic Layer 2 announcements visits each of ${count} items once per interval, at most ${maxBatch} per step`, () => {
    const pacer = new RoundRobinPacer(numbers(count), 1000)
    for (const _ of [1, 2]) {
      const batches = advanceSteps(pacer, 100)
      assert.deepEqual(batches.flat(), [...numbers(count)])
      assert.equal(Math.max(...batches.map(({ length }) => length)), maxBatch)
    }
  })
}

test('the pacer of periodic Layer 2 announcements includes added items and skips removed items in the current round', () => {
  const all = numbers(10)
  const pacer = new RoundRobinPacer(all, 1000)
  assert.deepEqual(advanceSteps(pacer, 50).flat(), [0, 1, 2, 3, 4])
  all.delete(6)
  all.add(10)
  assert.deepEqual(advanceSteps(pacer, 60).flat(), [5, 7, 8, 9, 10, 0])
})

test('the pacer of periodic Layer 2 announcements returns only a tenth of its items after a long pause', () => {
  assert.equal(new RoundRobinPacer(numbers(100), 1000).takeDue(60_000).length, 10)
})

test('the pacer of periodic Layer 2 announcements returns nothing while it is empty and resumes when an item is added', () => {
  const all = numbers(0)
  const pacer = new RoundRobinPacer(all, 1000)
  assert.deepEqual(advanceSteps(pacer, 300).flat(), [])
  all.add(5)
  assert.deepEqual(advanceSteps(pacer, 100).flat(), [5])
  all.clear()
  assert.deepEqual(advanceSteps(pacer, 300).flat(), [])
})
