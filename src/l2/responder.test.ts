// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../test/sim/link-builder.ts'
import { SimReflex } from '../../test/sim/neighbor-reflex.ts'
import { SimLinks } from '../../test/sim/wire.ts'
import type { Clock } from '../lib/clock.ts'
import { createLog } from '../lib/log.ts'
import type { Link } from '../lib/net.ts'
import { type ArpFrame, decode, encode, gratuitous } from './arp.ts'
import type { Claim } from './claims.ts'
import { decode as decodeNdp, encode as encodeNdp, solicitedNode, unsolicited } from './ndp.ts'
import { type Conflict, Responder, Rotation } from './responder.ts'

const MAC = (index: number) => `02:00:00:00:00:0${index}`
const link = (index: number, fields: Partial<Link> = {}): Link =>
  buildLink({ index, name: `eth${index}`, mac: MAC(index), ...fields })
const VIP = '192.0.2.1'
const VIP_NUMBER = 0xc000_0201
const VIP6 = '2001:db8::1'
const STATION = '02:00:00:00:00:ff'
const claim = (interfaces: Claim['interfaces'] = 'all', ip = VIP): Claim => ({ ip, interfaces })

class JumpingClock implements Clock {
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
  const reflex = new SimReflex()
  const simLinks = new SimLinks(links)
  const clock = new JumpingClock()
  const lines: string[] = []
  const suspensions: number[] = []
  const conflicts: Conflict[] = []
  const responder = new Responder({
    reflex,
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
    reflex.sent.splice(0).map(({ index, frame }) => {
      const decoded = frame[12] === 0x08 ? decode(frame) : decodeNdp(frame)
      assert.ok(!('malformed' in decoded))
      if ('operation' in decoded) return `eth${index} ${decoded.operation}`
      assert.equal(decoded.type, 'advertisement')
      return `eth${index} ${decoded.type} from ${decoded.sourceIp} to ${decoded.destinationIp}`
    })
  const asks = (index: number, fields: Partial<ArpFrame> = {}) => {
    const request = { ...gratuitous('request', VIP_NUMBER, '02:00:00:00:00:ff'), senderIp: 0xc000_0209, ...fields }
    reflex.receive(index, encode(request))
    return sent()
  }
  const solicits = (index: number) => {
    const from = { source: STATION, sourceIp: 'fe80::99', linkLayer: STATION }
    reflex.receive(index, encodeNdp({ type: 'solicitation', ...solicitedNode(VIP6), ...from, target: VIP6 }))
    return sent()
  }
  return {
    reflex,
    links: simLinks,
    clock,
    lines,
    suspensions,
    conflicts,
    responder,
    sent,
    asks,
    solicits,
    turn: () => Promise.resolve(),
  }
}

const ROUND = ['eth1 request', 'eth1 reply']

test('L2Responder applies a claim at the end of the tick, replies to ARP, and sends five rounds of gratuitous ARP', async () => {
  const { responder, asks, sent, turn, clock } = setUp([link(1)])
  responder.set('ns/s', [claim()])
  assert.deepEqual(asks(1), [])
  await turn()
  assert.deepEqual(sent(), ROUND)
  assert.deepEqual(asks(1), ['eth1 reply'])
  for (const [afterMs, frames] of [
    [1099, []],
    [1, ROUND],
    [1100, ROUND],
    [1100, ROUND],
    [1100, ROUND],
    [9999, []],
  ] as const) {
    clock.advance(afterMs)
    assert.deepEqual(sent(), frames)
  }
  const { addresses } = responder.counters()
  assert.deepEqual(addresses, [{ ip: VIP, sinceMs: 0, requests: 1, replies: 1, gratuitous: 10 }])
})

test('L2Responder keeps the start time of an address when the Services that share it change', async () => {
  const { responder, clock, turn } = setUp([link(1)])
  const since = () => responder.counters().addresses.map(({ sinceMs }) => sinceMs)
  clock.advance(1000)
  responder.set('ns/s', [claim()])
  await turn()
  clock.advance(1000)
  responder.set('ns/t', [claim(['eth1'])])
  responder.set('ns/s', [])
  await turn()
  assert.deepEqual(since(), [1000])
  responder.set('ns/t', [])
  await turn()
  assert.deepEqual(since(), [])
  responder.set('ns/s', [claim()])
  await turn()
  assert.deepEqual(since(), [2000])
})

test('L2Responder broadcasts gratuitous ARP with the claimed address as sender and target', async () => {
  const { responder, reflex, turn } = setUp([link(1)])
  responder.set('ns/s', [claim()])
  await turn()
  assert.deepEqual(
    reflex.sent.map(({ frame }) => decode(frame)),
    [gratuitous('request', VIP_NUMBER, MAC(1)), gratuitous('reply', VIP_NUMBER, MAC(1))],
  )
})

test('L2Responder stops replying and cancels pending announcements when an address is withdrawn', async () => {
  const { responder, asks, sent, turn, clock } = setUp([link(1)])
  responder.set('ns/s', [claim()])
  await turn()
  sent()
  responder.set('ns/s', [])
  await turn()
  clock.advance(5000)
  assert.deepEqual([asks(1), sent()], [[], []])
  assert.deepEqual(responder.counters().addresses, [])
})

test('L2Responder.reannounce announces all addresses again, at most once per announcement sequence', async () => {
  const { responder, sent, turn, clock } = setUp([link(1)])
  responder.set('ns/s', [claim()])
  await turn()
  clock.advance(20_000)
  sent()
  responder.announceAgain()
  responder.announceAgain()
  assert.deepEqual(sent(), ROUND)
  clock.advance(4 * 1100)
  assert.equal(sent().length, 4 * ROUND.length)
  responder.announceAgain()
  assert.deepEqual(sent(), ROUND)
})

test('L2Responder re-announces each address once per interval on its interfaces, without logging', async () => {
  const { responder, sent, turn, clock, lines } = setUp([link6(), link(2)], { repeatMs: 30_000 })
  responder.set('ns/s', [claim(['eth2']), claim('all', VIP6)])
  await turn()
  clock.advance(10_000)
  lines.length = 0
  sent()
  for (const _ of [1, 2, 3]) {
    clock.advance(30_000)
    assert.deepEqual(sent().toSorted(), [...ADVERTISED, 'eth2 reply', 'eth2 request'])
  }
  responder.set('ns/s', [])
  await turn()
  clock.advance(60_000)
  assert.deepEqual([sent(), lines], [[], []])
})

test('L2Responder spreads the periodic announcements of 10,000 addresses evenly', async () => {
  const { responder, reflex, turn, clock } = setUp([link(1)], { repeatMs: 10_000 })
  for (let i = 0; i < 10_000; i++) responder.set(`ns/s${i}`, [claim('all', `10.0.${i >> 8}.${i & 255}`)])
  await turn()
  clock.advance(20_000)
  for (let ms = 0; ms < 10_000; ms += 100) {
    reflex.sent.length = 0
    clock.advance(100)
    assert.equal(reflex.sent.length, 100 * ROUND.length)
  }
})

test('L2Responder keeps replying but sends no announcements after stopAnnouncing', async () => {
  const { responder, links, asks, sent, turn, clock } = setUp([link(1)], { repeatMs: 1000 })
  responder.set('ns/s', [claim()])
  await turn()
  sent()
  responder.handOver()
  clock.advance(10_000)
  links.replace([link(1), link(2)])
  responder.announceAgain()
  assert.deepEqual([sent(), asks(1)], [[], ['eth1 reply']])
})

test('L2Responder keeps an address without re-announcing it when another Service takes over the claim', async () => {
  const { responder, asks, sent, turn, clock } = setUp([link(1)])
  responder.set('ns/s', [claim()])
  await turn()
  clock.advance(9000)
  sent()
  responder.set('ns/t', [claim()])
  responder.set('ns/s', [])
  await turn()
  assert.deepEqual([sent(), asks(1)], [[], ['eth1 reply']])
})

test('L2Responder replies and announces only on the interface that a claim names', async () => {
  const { responder, asks, sent, turn } = setUp([link(1), link(2)])
  responder.set('ns/s', [claim(['eth1'])])
  await turn()
  assert.deepEqual(sent(), ROUND)
  assert.deepEqual([asks(1), asks(2)], [['eth1 reply'], []])
  assert.equal(responder.counters().drops.arp.notOnInterface, 1)
})

test('L2Responder announces only on the new interface when one is added to a claim', async () => {
  const { responder, sent, turn, asks } = setUp([link(1), link(2)])
  responder.set('ns/s', [claim(['eth1'])])
  await turn()
  sent()
  responder.set('ns/s', [claim(['eth1', 'eth2'])])
  await turn()
  assert.deepEqual(sent(), ['eth2 request', 'eth2 reply'])
  assert.deepEqual(asks(2), ['eth2 reply'])
})

const ADVERTISED = ['eth1 advertisement from fe80::1 to ff02::1']
const ANSWERED = [`eth1 advertisement from ${VIP6} to fe80::99`]
const link6 = (fields: Partial<Link> = {}) => link(1, { linkLocal: 'fe80::1', ...fields })

test('L2Responder replies to neighbour solicitations for an IPv6 claim and sends five unsolicited advertisements', async () => {
  const { responder, solicits, asks, sent, turn, clock } = setUp([link6()])
  responder.set('ns/s', [claim('all', VIP6)])
  await turn()
  assert.deepEqual(sent(), ADVERTISED)
  assert.deepEqual([solicits(1), asks(1)], [ANSWERED, []])
  clock.advance(9999)
  assert.deepEqual(sent(), [...ADVERTISED, ...ADVERTISED, ...ADVERTISED, ...ADVERTISED])
  assert.deepEqual(responder.counters().addresses, [{ ip: VIP6, sinceMs: 0, requests: 1, replies: 1, gratuitous: 5 }])
  responder.set('ns/s', [])
  await turn()
  assert.deepEqual(solicits(1), [])
})

test("L2Responder sends unsolicited advertisements to all nodes with the override flag and the link's MAC address", async () => {
  const { responder, reflex, turn } = setUp([link6()])
  responder.set('ns/s', [claim('all', VIP6)])
  await turn()
  const [first] = reflex.sent
  assert.deepEqual(decodeNdp(first?.frame ?? new Uint8Array()), unsolicited(VIP6, MAC(1), 'fe80::1'))
})

test('L2Responder treats different spellings of an IPv6 address as one address', async () => {
  const { responder, solicits, turn } = setUp([link6()])
  responder.set('ns/s', [claim('all', '2001:DB8:0::1'), claim('all', 'nonsense')])
  responder.set('ns/t', [claim('all', VIP6)])
  await turn()
  assert.deepEqual(solicits(1).length > 0, true)
  assert.deepEqual(
    responder.counters().addresses.map(({ ip }) => ip),
    [VIP6],
  )
})

test('L2Responder announces each family of a dual-stack claim only on the links that support it', async () => {
  const { responder, sent, turn } = setUp([link6(), link(2)])
  responder.set('ns/s', [claim(), claim('all', VIP6)])
  await turn()
  assert.deepEqual(sent(), [...ROUND, 'eth2 request', 'eth2 reply', ...ADVERTISED])
})

const NO_NDP: [string, Partial<Link>][] = [
  ['has no usable link-local address', { linkLocal: null }],
  ['does not support multicast', { multicast: false }],
  ['has the NOARP flag', { noArp: true }],
  ['is a bridge port', { hasMaster: true }],
  ['is down', { up: false }],
]
for (const [name, fields] of NO_NDP) {
  test(`L2Responder disables NDP while a link ${name}, and replies and announces once that changes`, async () => {
    const { responder, links, solicits, sent, turn, lines } = setUp([link6(fields)])
    responder.set('ns/s', [claim('all', VIP6)])
    await turn()
    assert.deepEqual([sent(), solicits(1)], [[], []])
    assert.match(lines.at(-1) ?? '', /nothing answers NDP for 2001:db8::1: eth1 (is|has|does) /)
    links.replace([link6()])
    assert.deepEqual([sent(), solicits(1)], [ADVERTISED, ANSWERED])
  })
}

test('L2Responder keeps replying to ARP on a link that loses its link-local address', async () => {
  const { responder, links, solicits, asks, sent, turn } = setUp([link6()])
  responder.set('ns/s', [claim(), claim('all', VIP6)])
  await turn()
  links.replace([link(1)])
  sent()
  assert.deepEqual([solicits(1), asks(1)], [[], ['eth1 reply']])
})

test('L2Responder sends advertisements from the new link-local address after it changes', async () => {
  const { responder, links, sent, turn, clock } = setUp([link6()])
  responder.set('ns/s', [claim('all', VIP6)])
  await turn()
  sent()
  links.replace([link6({ linkLocal: 'fe80::2' })])
  clock.advance(1100)
  assert.deepEqual(sent(), ['eth1 advertisement from fe80::2 to ff02::1'])
})

test('L2Responder does not re-announce when an unrelated address is added to a link', async () => {
  const { responder, links, sent, turn, clock } = setUp([link6()])
  responder.set('ns/s', [claim(), claim('all', VIP6)])
  await turn()
  clock.advance(9000)
  sent()
  links.replace([link6({ addresses: [{ address: '192.0.2.9', prefixBits: 24 }] })])
  clock.advance(9000)
  assert.deepEqual(sent(), [])
})

test('L2Responder suspends ARP and NDP after a process pause until confirm is called', async () => {
  const { responder, reflex, asks, solicits, sent, turn } = setUp([link6()])
  responder.set('ns/s', [claim(), claim('all', VIP6)])
  await turn()
  sent()
  reflex.wakeAfter(3000)
  assert.deepEqual([asks(1), solicits(1)], [[], []])
  responder.confirm()
  assert.deepEqual(sent(), [...ROUND, ...ADVERTISED])
  const { drops } = responder.counters()
  assert.deepEqual([drops.arp.suspended, drops.ndp.suspended], [1, 1])
})

const COMES_BACK: [string, Link[], Link[]][] = [
  ['is added', [], [link(1)]],
  ['comes up', [link(1, { up: false })], [link(1)]],
  ['regains carrier', [link(1, { carrier: false })], [link(1)]],
  ['leaves its bridge', [link(1, { hasMaster: true })], [link(1)]],
  ['is re-created with the same name', [link(7, { name: 'eth1', mac: MAC(1) })], [link(1)]],
  ['changes its MAC address', [link(1, { mac: MAC(9) })], [link(1)]],
]
for (const [name, before, after] of COMES_BACK) {
  test(`L2Responder replies and announces on a named interface after it ${name}`, async () => {
    const { responder, links, asks, sent, turn, clock } = setUp(before)
    responder.set('ns/s', [claim(['eth1'])])
    await turn()
    clock.advance(9000)
    sent()
    links.replace(after)
    assert.deepEqual(sent(), ROUND)
    assert.deepEqual(asks(1), ['eth1 reply'])
  })
}

test('L2Responder cancels the pending announcements of an interface that goes down', async () => {
  const { responder, links, sent, turn, clock } = setUp([link(1)])
  responder.set('ns/s', [claim()])
  await turn()
  sent()
  links.replace([link(1, { up: false })])
  clock.advance(9000)
  assert.deepEqual(sent(), [])
})

test('L2Responder neither replies nor announces on an excluded interface', async () => {
  const { responder, asks, sent, turn } = setUp([link(1), link(2)], { exclude: [/^eth2$/] })
  responder.set('ns/s', [claim()])
  await turn()
  assert.deepEqual([sent(), asks(2)], [ROUND, []])
})

test('L2Responder notifies its listener after a process pause, stays suspended, and re-announces on confirm', async () => {
  const { responder, reflex, suspensions, asks, sent, turn, clock } = setUp([link(1)])
  responder.set('ns/s', [claim()])
  await turn()
  sent()
  reflex.wakeAfter(3000)
  clock.advance(1100)
  assert.deepEqual([suspensions, asks(1), sent()], [[3000], [], []])
  responder.confirm()
  assert.deepEqual([sent(), asks(1)], [ROUND, ['eth1 reply']])
})

test('L2Responder resumes without confirmation after a pause that precedes the first claim', async () => {
  const { responder, reflex, suspensions, asks, sent, turn } = setUp([link(1)])
  reflex.wakeAfter(3000)
  responder.set('ns/s', [claim()])
  await turn()
  assert.deepEqual([suspensions, sent(), asks(1)], [[3000], ROUND, ['eth1 reply']])
})

test('L2Responder.confirm applies pending changes first, so that a released address gets no reply', async () => {
  const { responder, reflex, turn } = setUp([link(1)])
  responder.set('a', [claim()])
  await turn()
  reflex.wakeAfter(5000)
  responder.set('a', [])
  responder.confirm()
  assert.deepEqual(reflex.counters().addresses, [])
})

test('L2Responder reports an address conflict with an external host, including the link name', async () => {
  const { responder, reflex, asks, turn, conflicts } = setUp([link6()])
  responder.set('ns/s', [claim(), claim('all', VIP6)])
  await turn()
  asks(1, { senderIp: VIP_NUMBER })
  reflex.receive(1, encodeNdp(unsolicited(VIP6, STATION, 'fe80::99')))
  assert.deepEqual(conflicts, [
    { ip: VIP, mac: STATION, link: 'eth1' },
    { ip: VIP6, mac: STATION, link: 'eth1' },
  ])
})

test('L2Responder logs a failure to attach a link once, retries it, and keeps serving the other links', async () => {
  const { responder, reflex, links, lines, clock, asks, turn } = setUp([link(1)])
  let broken = true
  const attach = reflex.attach.bind(reflex)
  reflex.attach = (protocol, to) => {
    if (broken && to.index === 2) throw new Error('cannot open a packet socket on interface eth2: out of luck')
    attach(protocol, to)
  }
  responder.set('ns/s', [claim()])
  links.replace([link(1), link(2)])
  await turn()
  clock.advance(5000)
  assert.equal(lines.filter((line) => line.includes('out of luck')).length, 1)
  assert.deepEqual(
    [asks(1), asks(2)].map(({ length }) => length > 0),
    [true, false],
  )
  broken = false
  clock.advance(1000)
  assert.ok(asks(2).length > 0)
})

test('L2Responder does not re-announce on other links while it retries a failing link', async () => {
  const { responder, reflex, links, clock, sent, turn } = setUp([link6()])
  const attach = reflex.attach.bind(reflex)
  reflex.attach = (protocol, to) => {
    if (to.index === 2) throw new Error('cannot open a packet socket on interface eth2: out of luck')
    attach(protocol, to)
  }
  responder.set('ns/s', [claim()])
  links.replace([link6(), link(2)])
  await turn()
  clock.advance(20_000)
  assert.equal(sent().length, 5 * ROUND.length)
})

test('L2Responder logs one warning for a claim that has no usable interface', async () => {
  const { responder, lines, turn } = setUp([link(1)])
  responder.set('ns/s', [claim(['eth8', 'eth9'])])
  await turn()
  assert.match(lines.at(-1) ?? '', /nothing answers ARP for 192.0.2.1: eth8 does not exist; eth9 does not exist/)
})

test('L2Responder announces 10,000 new addresses in batches and completes all rounds', async () => {
  const { responder, reflex, turn, clock } = setUp([link(1)])
  for (let i = 0; i < 10_000; i++) responder.set(`ns/s${i}`, [claim('all', `10.0.${i >> 8}.${i & 255}`)])
  await turn()
  assert.ok(reflex.sent.length <= 512)
  clock.advance(5000)
  assert.equal(reflex.sent.length, 10_000 * 10)
})

test('L2Responder.close stops replies and announcements and discards pending changes', async () => {
  const { responder, asks, sent, turn, clock } = setUp([link(1)])
  responder.set('ns/s', [claim()])
  await turn()
  sent()
  responder.set('ns/t', [claim('all', '192.0.2.2')])
  responder.close()
  await turn()
  clock.advance(9000)
  assert.deepEqual([asks(1), sent()], [[], []])
})

test('L2Responder logs one line per batch of new addresses, regardless of the number of addresses and rounds', async () => {
  const links = [1, 2].map((index) => link(index, { linkLocal: `fe80::${index}` }))
  const { responder, clock, lines, turn } = setUp(links)
  lines.length = 0
  const said = () => lines.splice(0).map((line): string => JSON.parse(line).msg)
  for (let last = 1; last <= 200; last++) responder.set(`default/s${last}`, [claim('all', `192.0.2.${last}`)])
  await turn()
  clock.advance(10_000)
  assert.deepEqual(said(), ['announce 200 addresses by gratuitous arp'])
  responder.set('default/both', [claim('all', '198.51.100.1'), claim('all', VIP6)])
  await turn()
  assert.deepEqual(said(), ['announce 198.51.100.1, 2001:db8::1 by gratuitous arp, ndp'])
  responder.set('default/both', [])
  await turn()
  clock.advance(10_000)
  assert.deepEqual(said(), [])
})

const numbers = (count: number) => new Set(Array.from({ length: count }, (_, index) => index))

/** Advances the pacer in `steps` steps of one hundredth of its interval, and returns the items of each step. */
const turns = (rotation: Rotation<number>, steps: number) => Array.from({ length: steps }, () => rotation.take(10))

const SPREAD: readonly [count: number, most: number][] = [
  [1, 1],
  [7, 1],
  [100, 1],
  [150, 2],
  [10_000, 100],
]
for (const [count, most] of SPREAD) {
  test(`RoundRobinPacer visits each of ${count} items once per interval, at most ${most} per step`, () => {
    const rotation = new Rotation(numbers(count), 1000)
    for (const _ of [1, 2]) {
      const taken = turns(rotation, 100)
      assert.deepEqual(taken.flat(), [...numbers(count)])
      assert.equal(Math.max(...taken.map(({ length }) => length)), most)
    }
  })
}

test('RoundRobinPacer includes added items and skips removed items in the current round', () => {
  const all = numbers(10)
  const rotation = new Rotation(all, 1000)
  assert.deepEqual(turns(rotation, 50).flat(), [0, 1, 2, 3, 4])
  all.delete(6)
  all.add(10)
  assert.deepEqual(turns(rotation, 60).flat(), [5, 7, 8, 9, 10, 0])
})

test('RoundRobinPacer returns only a tenth of the items after a long pause', () => {
  assert.equal(new Rotation(numbers(100), 1000).take(60_000).length, 10)
})

test('RoundRobinPacer returns nothing for an empty collection and resumes when an item is added', () => {
  const all = numbers(0)
  const rotation = new Rotation(all, 1000)
  assert.deepEqual(turns(rotation, 300).flat(), [])
  all.add(5)
  assert.deepEqual(turns(rotation, 100).flat(), [5])
  all.clear()
  assert.deepEqual(turns(rotation, 300).flat(), [])
})
