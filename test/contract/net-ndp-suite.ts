// SPDX-License-Identifier: Apache-2.0
/**
 * Contract tests for the NDP side of the neighbor fast path (RFC 4861). They use the fixture of arp-and-links-suite.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type Advertisement,
  decode,
  encode,
  type NdpFrame,
  type Solicitation,
  solicitedNode,
  unsolicited,
} from '../../src/l2/ndp.ts'
import { toHex } from '../../src/lib/bytes.ts'
import type { NdpDrop } from '../../src/lib/neighbors.ts'
import type { Link } from '../../src/lib/net.ts'
import { dropped, type Wire } from './net-suite.ts'

const STATION = '02:00:00:00:00:ff'
const STATION_IP = '2001:db8::99'
const MINE = '2001:db8::1:2:3'
const NOT_MINE = '2001:db8::4'
const ALL_NODES = { destination: '33:33:00:00:00:01', destinationIp: 'ff02::1' }

const asked = (fields: Partial<Solicitation> = {}): Uint8Array =>
  encode({
    type: 'solicitation',
    ...solicitedNode(fields.target ?? MINE),
    source: STATION,
    sourceIp: STATION_IP,
    target: MINE,
    linkLayer: STATION,
    ...fields,
  })
const probe = (fields: Partial<Solicitation> = {}) => asked({ sourceIp: '::', linkLayer: null, ...fields })
const unicast = (near: Link) => ({ destination: near.mac ?? '', destinationIp: MINE })
const advertised = (fields: Partial<Advertisement> = {}) =>
  encode({ ...unsolicited(MINE, STATION, 'fe80::99'), ...fields })

/** Sets one byte of the frame, recomputes its ICMPv6 checksum, and returns the frame. */
function changed(frame: Uint8Array, at: number, value: number): Uint8Array {
  frame[at] = value
  frame.set([0, 0], 56)
  const view = new DataView(frame.buffer)
  let sum = view.getUint16(18) + 58
  for (let i = 22; i < frame.length; i += 2) sum += view.getUint16(i)
  while (sum > 0xffff) sum = (sum >>> 16) + (sum & 0xffff)
  view.setUint16(56, ~sum & 0xffff)
  return frame
}
function spoilt(at: number): Uint8Array {
  const frame = asked()
  frame[at] = (frame[at] ?? 0) ^ 1
  return frame
}

/** Frames that pass the kernel's socket filter but must get no reply, each with the drop reason that is counted. */
const DROPS: [string, (near: Link) => Uint8Array, NdpDrop][] = [
  ['an advertisement', () => advertised(), 'operation'],
  ['a hop limit of 254', () => changed(asked(), 21, 254), 'hopLimit'],
  ['a wrong checksum', () => spoilt(56), 'checksum'],
  ['a source address that does not match the checksum', () => spoilt(37), 'checksum'],
  ['ICMPv6 code 1', () => changed(asked(), 55, 1), 'malformed'],
  ['IP version 4', () => changed(asked(), 14, 0x40), 'malformed'],
  ['a payload longer than the frame', () => changed(asked(), 19, 33), 'malformed'],
  ['a payload shorter than the message', () => changed(asked(), 19, 23), 'malformed'],
  ['an option of length 0', () => changed(asked(), 79, 0), 'option'],
  ['an option longer than the packet', () => changed(asked(), 79, 2), 'option'],
  ['a multicast MAC address in the link-layer option', () => asked({ linkLayer: '33:33:00:00:00:01' }), 'option'],
  ['a DAD probe with a source link-layer option', () => probe({ linkLayer: STATION }), 'source'],
  ['a solicitation from a multicast IP address', () => asked({ sourceIp: 'ff02::5' }), 'source'],
  ['a solicitation from a multicast MAC address', () => asked({ source: '33:33:00:00:00:01' }), 'source'],
  [
    'a solicitation to the solicited-node group of another address',
    () => asked(solicitedNode(NOT_MINE)),
    'destination',
  ],
  ['a solicitation to the all-nodes group', () => asked(ALL_NODES), 'destination'],
  ['a solicitation to another MAC address', () => asked({ destination: '02:00:00:00:00:77' }), 'destination'],
  [
    'a solicitation to another IP address',
    (near) => asked({ ...unicast(near), destinationIp: NOT_MINE }),
    'destination',
  ],
  ['a unicast DAD probe', (near) => probe(unicast(near)), 'destination'],
]

const NA = (near: Link, fields: Partial<Advertisement>): NdpFrame => ({
  type: 'advertisement',
  destination: STATION,
  destinationIp: STATION_IP,
  source: near.mac ?? '',
  sourceIp: MINE,
  target: MINE,
  linkLayer: near.mac,
  router: false,
  solicited: true,
  override: true,
  ...fields,
})

const ANSWERS: [string, (near: Link) => Uint8Array, Partial<Advertisement>][] = [
  ['a solicitation to the solicited-node group', () => asked(), {}],
  ['a unicast solicitation (neighbor unreachability detection)', (near) => asked(unicast(near)), {}],
  ['a unicast solicitation without a link-layer option', (near) => asked({ ...unicast(near), linkLayer: null }), {}],
  ['a multicast solicitation sent to the local MAC address', (near) => asked({ destination: near.mac ?? '' }), {}],
  [
    'a solicitation at the MAC address in its link-layer option',
    () => asked({ linkLayer: '02:00:00:00:00:88' }),
    { destination: '02:00:00:00:00:88' },
  ],
  ['a solicitation from a link-local address', () => asked({ sourceIp: 'fe80::99' }), { destinationIp: 'fe80::99' }],
  ['a DAD probe with an advertisement to all nodes', () => probe(), { ...ALL_NODES, solicited: false }],
]

const address = (i: number, by = 0) => `2001:db8::${(5 * i + by + 0x10).toString(16)}`

function claimed(wire: Wire): void {
  wire.reflex.attach('ndp', wire.near())
  wire.reflex.update([{ ip: MINE, reach: 'all' }])
}

/** Returns the neighbor advertisements that the remote host received, ignoring other traffic from the local kernel. */
async function heard(wire: Wire): Promise<Uint8Array[]> {
  return (await wire.received()).filter((frame) => frame[20] === 58 && frame[54] === 136)
}

/** Registers the NDP contract tests for one implementation of the neighbor fast path. */
export function ndpContract(name: string, open: () => Promise<Wire>): void {
  const on = (title: string, body: (wire: Wire) => Promise<void>): void => {
    void test(`NDP fast path (${name}) ${title}`, async () => {
      const wire = await open()
      try {
        await body(wire)
      } finally {
        await wire.close()
      }
    })
  }
  for (const [title, frame, answer] of ANSWERS) {
    on(`replies to ${title}`, async (wire) => {
      claimed(wire)
      wire.inject(frame(wire.near()))
      assert.deepEqual(
        (await heard(wire)).map((bytes) => decode(bytes)),
        [NA(wire.near(), answer)],
      )
      assert.deepEqual(wire.reflex.counters().addresses, [{ ip: MINE, requests: 1, replies: 1 }])
    })
  }

  for (const [title, frame, drop] of DROPS) {
    on(`drops ${title} with reason ${drop}`, async (wire) => {
      claimed(wire)
      wire.inject(frame(wire.near()))
      assert.deepEqual(await dropped(wire, 'ndp'), [[drop, 1]])
      assert.deepEqual(await heard(wire), [])
    })
  }

  on('ignores VLAN-tagged and truncated solicitations', async (wire) => {
    claimed(wire)
    const whole = asked()
    wire.inject(Uint8Array.of(...whole.subarray(0, 12), 0x81, 0x00, 0x00, 0x05, ...whole.subarray(12)))
    for (let length = 14; length < whole.length; length++) wire.inject(whole.subarray(0, length))
    assert.deepEqual(await heard(wire), [])
    assert.equal(wire.reflex.counters().addresses[0]?.requests, 0)
  })

  on('tolerates unknown options and trailing bytes', async (wire) => {
    claimed(wire)
    const nonce = Uint8Array.of(...asked(), 14, 1, 1, 2, 3, 4, 5, 6)
    wire.inject(changed(nonce, 19, 40))
    wire.inject(Uint8Array.of(...asked(), ...new Uint8Array(9)))
    assert.equal((await heard(wire)).length, 2)
  })

  on('does not reply for an address that is claimed on another interface', async (wire) => {
    claimed(wire)
    wire.reflex.update([{ ip: MINE, reach: [wire.other().index] }])
    wire.inject(asked({ destination: wire.near().mac ?? '' }))
    assert.deepEqual(await heard(wire), [])
    assert.equal(wire.reflex.counters().drops.ndp.notOnInterface, 1)
    wire.reflex.update([{ ip: MINE, reach: [wire.other().index, wire.near().index] }])
    wire.inject(asked())
    assert.equal((await heard(wire)).length, 1)
  })

  on('replies for each of many claimed addresses but not for adjacent ones', async (wire) => {
    claimed(wire)
    const ips = Array.from({ length: 400 }, (_, i) => address(i))
    wire.reflex.update(ips.map((ip) => ({ ip, reach: 'all' })))
    for (const ip of ips.slice(0, 40)) wire.inject(asked({ target: ip }))
    for (const ip of ips.slice(0, 40)) wire.inject(asked({ target: ip.replace('db8', 'db9') }))
    for (let i = 0; i < 40; i++) wire.inject(asked({ target: address(i, 1) }))
    assert.equal((await heard(wire)).length, 40)
  })

  on('holds IPv4 and IPv6 claims together and counts them separately', async (wire) => {
    claimed(wire)
    wire.reflex.attach('arp', wire.near())
    wire.reflex.update([
      { ip: '192.0.2.1', reach: 'all' },
      { ip: NOT_MINE, reach: 'all' },
    ])
    wire.inject(asked({ target: NOT_MINE }))
    assert.equal((await heard(wire)).length, 1)
    assert.deepEqual(wire.reflex.counters().addresses, [
      { ip: '192.0.2.1', requests: 0, replies: 0 },
      { ip: NOT_MINE, requests: 1, replies: 1 },
      { ip: MINE, requests: 0, replies: 0 },
    ])
    wire.reflex.update([{ ip: NOT_MINE, reach: null }])
    wire.inject(asked({ target: NOT_MINE }))
    assert.deepEqual(await heard(wire), [])
  })

  on('sends a frame unmodified, and reports it as lost on an unattached interface', async (wire) => {
    claimed(wire)
    const frame = encode(unsolicited(MINE, wire.near().mac ?? '', 'fe80::1'))
    assert.equal(wire.reflex.send({ protocol: 'ndp', index: wire.near().index }, frame), 'sent')
    assert.equal(wire.reflex.send({ protocol: 'arp', index: wire.near().index }, frame), 'lost')
    assert.equal(wire.reflex.send({ protocol: 'ndp', index: wire.other().index }, frame), 'lost')
    assert.deepEqual((await heard(wire)).map(toHex), [toHex(frame)])
  })

  on('stops replying on a detached interface and resumes when it is reattached', async (wire) => {
    claimed(wire)
    wire.reflex.detach({ protocol: 'ndp', index: wire.near().index })
    wire.reflex.detach({ protocol: 'ndp', index: wire.near().index })
    wire.inject(asked())
    assert.deepEqual(await heard(wire), [])
    wire.reflex.attach('ndp', wire.near())
    wire.inject(asked())
    assert.equal((await heard(wire)).length, 1)
  })

  on('reports a conflict when another host uses a claimed address or runs DAD for it', async (wire) => {
    const conflicts: unknown[] = []
    wire.reflex.listen({ onConflict: (conflict) => conflicts.push(conflict), onSuspended: () => undefined })
    claimed(wire)
    const own = wire.near().mac ?? ''
    wire.inject(advertised())
    wire.inject(advertised({ ...unicast(wire.near()), solicited: true }))
    wire.inject(probe())
    wire.inject(asked({ sourceIp: MINE }))
    wire.inject(advertised({ linkLayer: null, source: own }))
    wire.inject(advertised({ linkLayer: own }))
    // A solicited advertisement to a multicast address is invalid (RFC 4861 §7.1.2).
    wire.inject(advertised({ solicited: true }))
    wire.inject(probe({ linkLayer: STATION })) // A DAD probe with a link-layer option is invalid too (RFC 4861 §7.1.1).
    wire.inject(advertised({ target: NOT_MINE }))
    await heard(wire)
    const conflict = { ip: MINE, mac: STATION, index: wire.near().index }
    assert.deepEqual(conflicts, [conflict, conflict, conflict, conflict])
  })

  on('does not reply after close()', async (wire) => {
    claimed(wire)
    wire.reflex.close()
    wire.inject(asked())
    assert.deepEqual(await heard(wire), [])
  })
}
