// SPDX-License-Identifier: Apache-2.0
/**
 * Contract tests for the NDP side of the neighbor fast path (RFC 4861). They use the fixture of arp-and-links-suite.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildUnsolicitedAdvertisement,
  decodeNdpFrame,
  encodeNdpFrame,
  getSolicitedNodeGroup,
  type NdpFrame,
  type NeighborAdvertisement,
  type NeighborSolicitation,
} from '../../../src/l2/ndp.ts'
import type { Link } from '../../../src/net/links.ts'
import { encodeHex } from '../../../src/net/mac-and-hex.ts'
import type { NdpDropReason } from '../../../src/net/neighbor-fast-path.ts'
import { type LinkFixture, waitForDrops } from './arp-and-links-suite.ts'

const HOST_MAC = '02:00:00:00:00:ff'
const HOST_IP = '2001:db8::99'
const CLAIMED_IP = '2001:db8::1:2:3'
const OTHER_IP = '2001:db8::4'
const ALL_NODES = { destination: '33:33:00:00:00:01', destinationIp: 'ff02::1' }

const buildSolicitation = (fields: Partial<NeighborSolicitation> = {}): Uint8Array =>
  encodeNdpFrame({
    type: 'solicitation',
    ...getSolicitedNodeGroup(fields.target ?? CLAIMED_IP),
    source: HOST_MAC,
    sourceIp: HOST_IP,
    target: CLAIMED_IP,
    linkLayer: HOST_MAC,
    ...fields,
  })
const buildDadProbe = (fields: Partial<NeighborSolicitation> = {}) =>
  buildSolicitation({ sourceIp: '::', linkLayer: null, ...fields })
const buildUnicastDestination = (near: Link) => ({ destination: near.mac ?? '', destinationIp: CLAIMED_IP })
const buildAdvertisement = (fields: Partial<NeighborAdvertisement> = {}) =>
  encodeNdpFrame({ ...buildUnsolicitedAdvertisement(CLAIMED_IP, HOST_MAC, 'fe80::99'), ...fields })

/** Sets one byte of the frame, recomputes its ICMPv6 checksum, and returns the frame. */
function patchByte(frame: Uint8Array, offset: number, value: number): Uint8Array {
  frame[offset] = value
  frame.set([0, 0], 56)
  const view = new DataView(frame.buffer)
  let sum = view.getUint16(18) + 58
  for (let i = 22; i < frame.length; i += 2) sum += view.getUint16(i)
  while (sum > 0xffff) sum = (sum >>> 16) + (sum & 0xffff)
  view.setUint16(56, ~sum & 0xffff)
  return frame
}
function buildCorruptSolicitation(offset: number): Uint8Array {
  const frame = buildSolicitation()
  frame[offset] = (frame[offset] ?? 0) ^ 1
  return frame
}

/** Frames that pass the kernel's socket filter but must get no reply, each with the drop reason that is counted. */
const DROPS: Readonly<{ title: string; frame: (near: Link) => Uint8Array; drop: NdpDropReason }>[] = [
  { title: 'an advertisement', frame: () => buildAdvertisement(), drop: 'operation' },
  { title: 'a hop limit of 254', frame: () => patchByte(buildSolicitation(), 21, 254), drop: 'hopLimit' },
  { title: 'a wrong checksum', frame: () => buildCorruptSolicitation(56), drop: 'checksum' },
  {
    title: 'a source address that does not match the checksum',
    frame: () => buildCorruptSolicitation(37),
    drop: 'checksum',
  },
  { title: 'ICMPv6 code 1', frame: () => patchByte(buildSolicitation(), 55, 1), drop: 'malformed' },
  { title: 'IP version 4', frame: () => patchByte(buildSolicitation(), 14, 0x40), drop: 'malformed' },
  { title: 'a payload longer than the frame', frame: () => patchByte(buildSolicitation(), 19, 33), drop: 'malformed' },
  {
    title: 'a payload shorter than the message',
    frame: () => patchByte(buildSolicitation(), 19, 23),
    drop: 'malformed',
  },
  { title: 'an option of length 0', frame: () => patchByte(buildSolicitation(), 79, 0), drop: 'option' },
  { title: 'an option longer than the packet', frame: () => patchByte(buildSolicitation(), 79, 2), drop: 'option' },
  {
    title: 'a multicast MAC address in the link-layer option',
    frame: () => buildSolicitation({ linkLayer: '33:33:00:00:00:01' }),
    drop: 'option',
  },
  {
    title: 'a DAD probe with a source link-layer option',
    frame: () => buildDadProbe({ linkLayer: HOST_MAC }),
    drop: 'source',
  },
  {
    title: 'a solicitation from a multicast IP address',
    frame: () => buildSolicitation({ sourceIp: 'ff02::5' }),
    drop: 'source',
  },
  {
    title: 'a solicitation from a multicast MAC address',
    frame: () => buildSolicitation({ source: '33:33:00:00:00:01' }),
    drop: 'source',
  },
  {
    title: 'a solicitation to the solicited-node group of another address',
    frame: () => buildSolicitation(getSolicitedNodeGroup(OTHER_IP)),
    drop: 'destination',
  },
  { title: 'a solicitation to the all-nodes group', frame: () => buildSolicitation(ALL_NODES), drop: 'destination' },
  {
    title: 'a solicitation to another MAC address',
    frame: () => buildSolicitation({ destination: '02:00:00:00:00:77' }),
    drop: 'destination',
  },
  {
    title: 'a solicitation to another IP address',
    frame: (near) => buildSolicitation({ ...buildUnicastDestination(near), destinationIp: OTHER_IP }),
    drop: 'destination',
  },
  { title: 'a unicast DAD probe', frame: (near) => buildDadProbe(buildUnicastDestination(near)), drop: 'destination' },
]

const buildExpectedAdvertisement = (near: Link, fields: Partial<NeighborAdvertisement>): NdpFrame => ({
  type: 'advertisement',
  destination: HOST_MAC,
  destinationIp: HOST_IP,
  source: near.mac ?? '',
  sourceIp: CLAIMED_IP,
  target: CLAIMED_IP,
  linkLayer: near.mac,
  router: false,
  solicited: true,
  override: true,
  ...fields,
})

const REPLY_CASES: Readonly<{
  title: string
  frame: (near: Link) => Uint8Array
  expected: Partial<NeighborAdvertisement>
}>[] = [
  { title: 'a solicitation to the solicited-node group', frame: () => buildSolicitation(), expected: {} },
  {
    title: 'a unicast solicitation (neighbor unreachability detection)',
    frame: (near) => buildSolicitation(buildUnicastDestination(near)),
    expected: {},
  },
  {
    title: 'a unicast solicitation without a link-layer option',
    frame: (near) => buildSolicitation({ ...buildUnicastDestination(near), linkLayer: null }),
    expected: {},
  },
  {
    title: 'a multicast solicitation sent to the local MAC address',
    frame: (near) => buildSolicitation({ destination: near.mac ?? '' }),
    expected: {},
  },
  {
    title: 'a solicitation at the MAC address in its link-layer option',
    frame: () => buildSolicitation({ linkLayer: '02:00:00:00:00:88' }),
    expected: { destination: '02:00:00:00:00:88' },
  },
  {
    title: 'a solicitation from a link-local address',
    frame: () => buildSolicitation({ sourceIp: 'fe80::99' }),
    expected: { destinationIp: 'fe80::99' },
  },
  {
    title: 'a DAD probe with an advertisement to all nodes',
    frame: () => buildDadProbe(),
    expected: { ...ALL_NODES, solicited: false },
  },
]

const formatNthAddress = (i: number, offset = 0) => `2001:db8::${(5 * i + offset + 0x10).toString(16)}`

function claimAddress(fixture: LinkFixture): void {
  fixture.fastPath.attach('ndp', fixture.near())
  fixture.fastPath.update([{ ip: CLAIMED_IP, links: 'all' }])
}

/** Returns the neighbor advertisements that the remote host received, ignoring other traffic from the local kernel. */
async function receiveAdvertisements(fixture: LinkFixture): Promise<Uint8Array[]> {
  return (await fixture.received()).filter((frame) => frame[20] === 58 && frame[54] === 136)
}

/** Registers the NDP contract tests for one implementation of the neighbor fast path. */
export function defineNdpTests(name: string, createFixture: () => Promise<LinkFixture>): void {
  const defineTest = (title: string, body: (fixture: LinkFixture) => Promise<void>): void => {
    void test(`the native NDP responder (${name}) ${title}`, async () => {
      const fixture = await createFixture()
      try {
        await body(fixture)
      } finally {
        await fixture.close()
      }
    })
  }
  for (const { title, frame, expected } of REPLY_CASES) {
    defineTest(`replies to ${title}`, async (fixture) => {
      claimAddress(fixture)
      fixture.inject(frame(fixture.near()))
      assert.deepEqual(
        (await receiveAdvertisements(fixture)).map((bytes) => decodeNdpFrame(bytes)),
        [buildExpectedAdvertisement(fixture.near(), expected)],
      )
      assert.deepEqual(fixture.fastPath.counters().addresses, [{ ip: CLAIMED_IP, requests: 1, replies: 1 }])
    })
  }

  for (const { title, frame, drop } of DROPS) {
    defineTest(`drops ${title} with reason ${drop}`, async (fixture) => {
      claimAddress(fixture)
      fixture.inject(frame(fixture.near()))
      assert.deepEqual(await waitForDrops(fixture, 'ndp'), [[drop, 1]])
      assert.deepEqual(await receiveAdvertisements(fixture), [])
    })
  }

  defineTest('ignores VLAN-tagged and truncated solicitations', async (fixture) => {
    claimAddress(fixture)
    const whole = buildSolicitation()
    fixture.inject(Uint8Array.of(...whole.subarray(0, 12), 0x81, 0x00, 0x00, 0x05, ...whole.subarray(12)))
    for (let length = 14; length < whole.length; length++) fixture.inject(whole.subarray(0, length))
    assert.deepEqual(await receiveAdvertisements(fixture), [])
    assert.equal(fixture.fastPath.counters().addresses[0]?.requests, 0)
  })

  defineTest('tolerates unknown options and trailing bytes', async (fixture) => {
    claimAddress(fixture)
    const nonce = Uint8Array.of(...buildSolicitation(), 14, 1, 1, 2, 3, 4, 5, 6)
    fixture.inject(patchByte(nonce, 19, 40))
    fixture.inject(Uint8Array.of(...buildSolicitation(), ...new Uint8Array(9)))
    assert.equal((await receiveAdvertisements(fixture)).length, 2)
  })

  defineTest('does not reply for an address that is claimed on another interface', async (fixture) => {
    claimAddress(fixture)
    fixture.fastPath.update([{ ip: CLAIMED_IP, links: [fixture.other().index] }])
    fixture.inject(buildSolicitation({ destination: fixture.near().mac ?? '' }))
    assert.deepEqual(await receiveAdvertisements(fixture), [])
    assert.equal(fixture.fastPath.counters().drops.ndp.notOnInterface, 1)
    fixture.fastPath.update([{ ip: CLAIMED_IP, links: [fixture.other().index, fixture.near().index] }])
    fixture.inject(buildSolicitation())
    assert.equal((await receiveAdvertisements(fixture)).length, 1)
  })

  defineTest('replies for each of many claimed addresses but not for adjacent ones', async (fixture) => {
    claimAddress(fixture)
    const ips = Array.from({ length: 400 }, (_, i) => formatNthAddress(i))
    fixture.fastPath.update(ips.map((ip) => ({ ip, links: 'all' })))
    for (const ip of ips.slice(0, 40)) fixture.inject(buildSolicitation({ target: ip }))
    for (const ip of ips.slice(0, 40)) fixture.inject(buildSolicitation({ target: ip.replace('db8', 'db9') }))
    for (let i = 0; i < 40; i++) fixture.inject(buildSolicitation({ target: formatNthAddress(i, 1) }))
    assert.equal((await receiveAdvertisements(fixture)).length, 40)
  })

  defineTest('holds IPv4 and IPv6 claims together and counts them separately', async (fixture) => {
    claimAddress(fixture)
    fixture.fastPath.attach('arp', fixture.near())
    fixture.fastPath.update([
      { ip: '192.0.2.1', links: 'all' },
      { ip: OTHER_IP, links: 'all' },
    ])
    fixture.inject(buildSolicitation({ target: OTHER_IP }))
    assert.equal((await receiveAdvertisements(fixture)).length, 1)
    assert.deepEqual(fixture.fastPath.counters().addresses, [
      { ip: '192.0.2.1', requests: 0, replies: 0 },
      { ip: OTHER_IP, requests: 1, replies: 1 },
      { ip: CLAIMED_IP, requests: 0, replies: 0 },
    ])
    fixture.fastPath.update([{ ip: OTHER_IP, links: null }])
    fixture.inject(buildSolicitation({ target: OTHER_IP }))
    assert.deepEqual(await receiveAdvertisements(fixture), [])
  })

  defineTest('sends a frame unmodified, and reports it as lost on an unattached interface', async (fixture) => {
    claimAddress(fixture)
    const frame = encodeNdpFrame(buildUnsolicitedAdvertisement(CLAIMED_IP, fixture.near().mac ?? '', 'fe80::1'))
    assert.equal(fixture.fastPath.send({ protocol: 'ndp', index: fixture.near().index }, frame), 'sent')
    assert.equal(fixture.fastPath.send({ protocol: 'arp', index: fixture.near().index }, frame), 'lost')
    assert.equal(fixture.fastPath.send({ protocol: 'ndp', index: fixture.other().index }, frame), 'lost')
    assert.deepEqual((await receiveAdvertisements(fixture)).map(encodeHex), [encodeHex(frame)])
  })

  defineTest('stops replying on a detached interface and resumes when it is reattached', async (fixture) => {
    claimAddress(fixture)
    fixture.fastPath.detach({ protocol: 'ndp', index: fixture.near().index })
    fixture.fastPath.detach({ protocol: 'ndp', index: fixture.near().index })
    fixture.inject(buildSolicitation())
    assert.deepEqual(await receiveAdvertisements(fixture), [])
    fixture.fastPath.attach('ndp', fixture.near())
    fixture.inject(buildSolicitation())
    assert.equal((await receiveAdvertisements(fixture)).length, 1)
  })

  defineTest('reports a conflict when another host uses a claimed address or runs DAD for it', async (fixture) => {
    const conflicts: unknown[] = []
    fixture.fastPath.listen({ onConflict: (conflict) => conflicts.push(conflict), onSuspended: () => undefined })
    claimAddress(fixture)
    const localMac = fixture.near().mac ?? ''
    fixture.inject(buildAdvertisement())
    fixture.inject(buildAdvertisement({ ...buildUnicastDestination(fixture.near()), solicited: true }))
    fixture.inject(buildDadProbe())
    fixture.inject(buildSolicitation({ sourceIp: CLAIMED_IP }))
    fixture.inject(buildAdvertisement({ linkLayer: null, source: localMac }))
    fixture.inject(buildAdvertisement({ linkLayer: localMac }))
    // A solicited advertisement to a multicast address is invalid (RFC 4861 §7.1.2).
    fixture.inject(buildAdvertisement({ solicited: true }))
    fixture.inject(buildDadProbe({ linkLayer: HOST_MAC })) // A DAD probe with a link-layer option is invalid too (RFC 4861 §7.1.1).
    fixture.inject(buildAdvertisement({ target: OTHER_IP }))
    await receiveAdvertisements(fixture)
    const conflict = { ip: CLAIMED_IP, mac: HOST_MAC, index: fixture.near().index }
    assert.deepEqual(conflicts, [conflict, conflict, conflict, conflict])
  })

  defineTest('does not reply after close()', async (fixture) => {
    claimAddress(fixture)
    fixture.fastPath.close()
    fixture.inject(buildSolicitation())
    assert.deepEqual(await receiveAdvertisements(fixture), [])
  })
}
