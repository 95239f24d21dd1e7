// SPDX-License-Identifier: Apache-2.0
/**
 * Contract tests for the `Links` interface and the ARP side of the neighbor fast path. The fixture is one link with a
 * host at its far end.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ArpFrame, BROADCAST_MAC, decode, encode, gratuitous } from '../../src/l2/arp.ts'
import { toHex } from '../../src/lib/bytes.ts'
import type { ArpDrop, NeighborReflex } from '../../src/lib/neighbors.ts'
import type { Link, Links } from '../../src/lib/net.ts'

export type Wire = Readonly<{
  reflex: NeighborReflex
  links: Links
  /** The local interface under test. `other` returns an unrelated interface. */
  near(): Link
  other(): Link
  /** Sends a frame from the remote host. */
  inject(frame: Uint8Array): void
  /**
   * Waits until all injected frames are processed, then returns the frames that the remote host received since the last
   * call.
   */
  received(): Promise<Uint8Array[]>
  pass(ms: number): Promise<void>
  setUp(up: boolean): Promise<void>
  /**
   * Adds or removes an address such as `192.0.2.1/24` on the local interface. Resolves once the change has been
   * reported.
   */
  address(action: 'add' | 'del', cidr: string): Promise<void>
  /** Adds the local interface to a bridge and returns the bridge's index, or removes it and returns null. */
  bridge(isMember: boolean): Promise<number | null>
  close(): Promise<void>
}>

const STATION = '02:00:00:00:00:ff'
const MINE = 0xc633_6401
const NOT_MINE = 0xc633_6402
const MINE_TEXT = '198.51.100.1'
const NOT_MINE_TEXT = '198.51.100.2'
const request = (fields: Partial<ArpFrame> = {}): Uint8Array =>
  encode({
    destination: BROADCAST_MAC,
    source: STATION,
    operation: 'request',
    senderMac: STATION,
    senderIp: 0xc633_6409,
    targetMac: '00:00:00:00:00:00',
    targetIp: MINE,
    ...fields,
  })
const with16 = (at: number, value: number) => {
  const frame = request()
  new DataView(frame.buffer).setUint16(at, value)
  return frame
}

/** Frames that pass the kernel's socket filter but must get no reply, each with the drop reason that is counted. */
const DROPS: [string, (near: Link) => Uint8Array, ArpDrop][] = [
  ['a reply', () => request({ operation: 'reply' }), 'operation'],
  ['operation 3', () => with16(20, 3), 'operation'],
  ['a request sent to another MAC address', () => request({ destination: '02:00:00:00:00:77' }), 'destination'],
  ['a request sent to a multicast address', () => request({ destination: '01:00:5e:00:00:01' }), 'destination'],
  [
    'a request from the claimed address for an unclaimed one',
    () => request({ senderIp: MINE, targetIp: NOT_MINE }),
    'notAnnounced',
  ],
  ['hardware type 6', () => with16(14, 6), 'malformed'],
  ['protocol type IPv6', () => with16(16, 0x86dd), 'malformed'],
  ['hardware length 8', () => with16(18, 0x0804), 'malformed'],
  ['protocol length 16', () => with16(18, 0x0610), 'malformed'],
]

/**
 * Polls until a drop is counted, for up to 5 s, and returns the non-zero drop counters. Drops raise no event and may be
 * slow on a loaded machine.
 */
export async function dropped({ reflex, pass }: Wire, protocol: 'arp' | 'ndp'): Promise<[string, number][]> {
  const counted = () => Object.entries(reflex.counters().drops[protocol]).filter(([, count]) => count > 0)
  for (let waitedMs = 0; counted().length === 0 && waitedMs < 5000; waitedMs += 5) await pass(5)
  return counted()
}

function claimed(wire: Wire): void {
  wire.reflex.attach('arp', wire.near())
  wire.reflex.update([{ ip: MINE_TEXT, reach: 'all' }])
}

/** Registers the ARP and interface-list contract tests for one implementation. */
export function netContract(name: string, open: () => Promise<Wire>): void {
  const on = (title: string, body: (wire: Wire) => Promise<void>): void => {
    void test(`layer 2 (${name}): ${title}`, async () => {
      const wire = await open()
      try {
        await body(wire)
      } finally {
        await wire.close()
      }
    })
  }
  on('ARP fast path replies to the sender of a request for a claimed address', async (wire) => {
    claimed(wire)
    wire.inject(request())
    const mac = wire.near().mac ?? ''
    const reply = { destination: STATION, source: mac, operation: 'reply', senderMac: mac, senderIp: MINE } as const
    assert.deepEqual(
      (await wire.received()).map((frame) => decode(frame)),
      [{ ...reply, targetMac: STATION, targetIp: 0xc633_6409 }],
    )
    assert.deepEqual(wire.reflex.counters().addresses, [{ ip: MINE_TEXT, requests: 1, replies: 1 }])
  })

  on('ARP fast path replies to a probe from 0.0.0.0 and to a unicast request', async (wire) => {
    claimed(wire)
    wire.inject(request({ senderIp: 0 }))
    wire.inject(request({ destination: wire.near().mac ?? '' }))
    assert.deepEqual(
      (await wire.received()).map((frame) => decode(frame)).map((f) => 'malformed' in f || f.targetIp),
      [0, 0xc633_6409],
    )
  })

  for (const [title, frame, drop] of DROPS) {
    on(`ARP fast path drops ${title} with reason ${drop}`, async (wire) => {
      claimed(wire)
      wire.inject(frame(wire.near()))
      assert.deepEqual(await dropped(wire, 'arp'), [[drop, 1]])
      assert.deepEqual(await wire.received(), [])
    })
  }

  on('ARP fast path ignores VLAN-tagged and truncated requests', async (wire) => {
    claimed(wire)
    const whole = request()
    wire.inject(Uint8Array.of(...whole.subarray(0, 12), 0x81, 0x00, 0x00, 0x05, ...whole.subarray(12)))
    for (let length = 14; length < whole.length; length++) wire.inject(whole.subarray(0, length))
    assert.deepEqual(await wire.received(), [])
    assert.equal(wire.reflex.counters().addresses[0]?.requests, 0)
  })

  on('ARP fast path does not reply for an address that is claimed on another interface', async (wire) => {
    claimed(wire)
    wire.reflex.update([{ ip: MINE_TEXT, reach: [wire.other().index] }])
    wire.inject(request())
    assert.deepEqual(await wire.received(), [])
    assert.equal(wire.reflex.counters().drops.arp.notOnInterface, 1)
    wire.reflex.update([{ ip: MINE_TEXT, reach: [wire.other().index, wire.near().index] }])
    wire.inject(request())
    assert.equal((await wire.received()).length, 1)
  })

  on('ARP fast path replies for each of many claimed addresses but not for adjacent ones', async (wire) => {
    claimed(wire)
    const ips = Array.from({ length: 400 }, (_, i) => 0x0a00_0000 + 5 * i)
    wire.reflex.update(ips.map((ip) => ({ ip: `10.0.${(ip >> 8) & 255}.${ip & 255}`, reach: 'all' })))
    for (const ip of ips.slice(0, 60)) for (const by of [0, 1]) wire.inject(request({ targetIp: ip + by }))
    assert.equal((await wire.received()).length, 60)
  })

  on('ARP fast path stops replying for a released address and keeps the counters of the others', async (wire) => {
    claimed(wire)
    wire.reflex.update([{ ip: NOT_MINE_TEXT, reach: 'all' }])
    wire.inject(request({ targetIp: NOT_MINE }))
    assert.equal((await wire.received()).length, 1)
    wire.reflex.update([{ ip: MINE_TEXT, reach: null }])
    wire.inject(request())
    assert.deepEqual(await wire.received(), [])
    assert.deepEqual(wire.reflex.counters().addresses, [{ ip: NOT_MINE_TEXT, requests: 1, replies: 1 }])
  })

  on('ARP fast path sends a frame unmodified, and reports it as lost on an unattached interface', async (wire) => {
    claimed(wire)
    const frame = encode(gratuitous('request', MINE, wire.near().mac ?? ''))
    assert.equal(wire.reflex.send({ protocol: 'arp', index: wire.near().index }, frame), 'sent')
    assert.equal(wire.reflex.send({ protocol: 'arp', index: wire.other().index }, frame), 'lost')
    assert.deepEqual((await wire.received()).map(toHex), [toHex(frame)])
  })

  on('ARP fast path stops replying on a detached interface and resumes when it is reattached', async (wire) => {
    claimed(wire)
    wire.reflex.detach({ protocol: 'arp', index: wire.near().index })
    wire.reflex.detach({ protocol: 'arp', index: wire.near().index })
    wire.inject(request())
    assert.deepEqual(await wire.received(), [])
    wire.reflex.attach('arp', wire.near())
    wire.inject(request())
    assert.equal((await wire.received()).length, 1)
  })

  on('ARP fast path reports a conflict on a gratuitous request or reply from another host', async (wire) => {
    const conflicts: unknown[] = []
    wire.reflex.listen({ onConflict: (conflict) => conflicts.push(conflict), onSuspended: () => undefined })
    claimed(wire)
    for (const operation of ['request', 'reply'] as const) wire.inject(encode(gratuitous(operation, MINE, STATION)))
    wire.inject(encode(gratuitous('reply', MINE, wire.near().mac ?? '')))
    await wire.received()
    const conflict = { ip: MINE_TEXT, mac: STATION, index: wire.near().index }
    assert.deepEqual(conflicts, [conflict, conflict])
  })

  on('ARP fast path stops replying when the watchdog expires, until the next heartbeat and confirm()', async (wire) => {
    const pausesMs: number[] = []
    wire.reflex.listen({ onSuspended: (pausedMs) => pausesMs.push(pausedMs), onConflict: () => undefined })
    claimed(wire)
    const answers = async (): Promise<number> => {
      wire.inject(request())
      return (await wire.received()).length
    }
    wire.reflex.beat(1500)
    await wire.pass(700)
    assert.equal(await answers(), 1)
    await wire.pass(1500)
    assert.deepEqual([await answers(), pausesMs], [0, []])
    wire.reflex.beat(0)
    assert.equal(await answers(), 0)
    assert.ok(pausesMs.length === 1 && (pausesMs[0] ?? 0) >= 2200, `paused for ${pausesMs.join(' and ')} ms`)
    wire.reflex.confirm()
    await wire.pass(1800)
    assert.equal(await answers(), 1)
  })

  on('interface list has the state of each link and reports every change', async (wire) => {
    assert.equal(wire.near().up, true)
    assert.ok(wire.near().broadcast && wire.near().multicast && !wire.near().noArp && !wire.near().hasMaster)
    let changes = 0
    wire.links.onChange(() => changes++)
    await wire.setUp(false)
    assert.equal(wire.near().up, false)
    await wire.setUp(true)
    assert.equal(wire.near().up, true)
    assert.ok(changes >= 2)
  })

  on('interface list reports added and removed addresses and bridge membership', async (wire) => {
    let changes = 0
    wire.links.onChange(() => changes++)
    assert.deepEqual([wire.near().addresses, wire.near().master], [[], null])
    await wire.address('add', '192.0.2.1/24')
    await wire.address('add', '192.0.2.129/25')
    const own = [
      { address: '192.0.2.1', prefixBits: 24 },
      { address: '192.0.2.129', prefixBits: 25 },
    ]
    assert.deepEqual([wire.near().addresses, wire.other().addresses, changes], [own, [], 2])
    await wire.address('del', '192.0.2.1/24')
    assert.deepEqual(wire.near().addresses, own.slice(1))
    const bridge = await wire.bridge(true)
    assert.ok(bridge !== null && bridge !== wire.near().index)
    assert.deepEqual([wire.near().hasMaster, wire.near().master], [true, bridge])
    await wire.bridge(false)
    assert.deepEqual([wire.near().hasMaster, wire.near().master], [false, null])
    assert.ok(changes >= 5)
  })

  on('ARP fast path keeps replying when the interface gains an address', async (wire) => {
    claimed(wire)
    await wire.address('add', '192.0.2.1/24')
    wire.inject(request())
    assert.equal((await wire.received()).length, 1)
  })

  on('ARP fast path replies again after the link goes down and up', async (wire) => {
    claimed(wire)
    await wire.setUp(false)
    await wire.setUp(true)
    wire.inject(request())
    assert.equal((await wire.received()).length, 1)
  })

  on('ARP fast path does not reply after close()', async (wire) => {
    claimed(wire)
    wire.reflex.close()
    wire.inject(request())
    assert.deepEqual(await wire.received(), [])
  })
}
