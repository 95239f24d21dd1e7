// SPDX-License-Identifier: Apache-2.0
/**
 * Contract tests for the `LinkMonitor` interface and the ARP side of the neighbor fast path. The fixture is one link with a
 * host at its far end.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type ArpFrame,
  BROADCAST_MAC,
  buildGratuitousArp,
  decodeArpFrame,
  encodeArpFrame,
} from '../../../src/l2/arp.ts'
import type { Link, LinkMonitor } from '../../../src/net/links.ts'
import { encodeHex } from '../../../src/net/mac-and-hex.ts'
import type { ArpDropReason, NeighborFastPath } from '../../../src/net/neighbor-fast-path.ts'

export type LinkFixture = Readonly<{
  fastPath: NeighborFastPath
  links: LinkMonitor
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
  advance(ms: number): Promise<void>
  setLinkUp(up: boolean): Promise<void>
  /**
   * Adds or removes an address such as `192.0.2.1/24` on the local interface. Resolves once the change has been
   * reported.
   */
  changeAddress(action: 'add' | 'del', cidr: string): Promise<void>
  /** Adds the local interface to a bridge and returns the bridge's index, or removes it and returns null. */
  setBridgeMembership(isMember: boolean): Promise<number | null>
  close(): Promise<void>
}>

const HOST_MAC = '02:00:00:00:00:ff'
const CLAIMED_IP = 0xc633_6401
const OTHER_IP = 0xc633_6402
const CLAIMED_IP_TEXT = '198.51.100.1'
const OTHER_IP_TEXT = '198.51.100.2'
const buildRequest = (fields: Partial<ArpFrame> = {}): Uint8Array =>
  encodeArpFrame({
    destination: BROADCAST_MAC,
    source: HOST_MAC,
    operation: 'request',
    senderMac: HOST_MAC,
    senderIp: 0xc633_6409,
    targetMac: '00:00:00:00:00:00',
    targetIp: CLAIMED_IP,
    ...fields,
  })
const buildRequestWithUint16 = (offset: number, value: number) => {
  const frame = buildRequest()
  new DataView(frame.buffer).setUint16(offset, value)
  return frame
}

/** Frames that pass the kernel's socket filter but must get no reply, each with the drop reason that is counted. */
const DROPS: Readonly<{ title: string; frame: (near: Link) => Uint8Array; drop: ArpDropReason }>[] = [
  { title: 'a reply', frame: () => buildRequest({ operation: 'reply' }), drop: 'operation' },
  { title: 'operation 3', frame: () => buildRequestWithUint16(20, 3), drop: 'operation' },
  {
    title: 'a request sent to another MAC address',
    frame: () => buildRequest({ destination: '02:00:00:00:00:77' }),
    drop: 'destination',
  },
  {
    title: 'a request sent to a multicast address',
    frame: () => buildRequest({ destination: '01:00:5e:00:00:01' }),
    drop: 'destination',
  },
  {
    title: 'a request from the claimed address for an unclaimed one',
    frame: () => buildRequest({ senderIp: CLAIMED_IP, targetIp: OTHER_IP }),
    drop: 'notAnnounced',
  },
  { title: 'hardware type 6', frame: () => buildRequestWithUint16(14, 6), drop: 'malformed' },
  { title: 'protocol type IPv6', frame: () => buildRequestWithUint16(16, 0x86dd), drop: 'malformed' },
  { title: 'hardware length 8', frame: () => buildRequestWithUint16(18, 0x0804), drop: 'malformed' },
  { title: 'protocol length 16', frame: () => buildRequestWithUint16(18, 0x0610), drop: 'malformed' },
]

/**
 * Polls until a drop is counted, for up to 5 s, and returns the non-zero drop counters. Drops raise no event and may be
 * slow on a loaded machine.
 */
export async function waitForDrops(
  { fastPath, advance }: LinkFixture,
  protocol: 'arp' | 'ndp',
): Promise<[string, number][]> {
  const listDrops = () => Object.entries(fastPath.counters().drops[protocol]).filter(([, count]) => count > 0)
  for (let waitedMs = 0; listDrops().length === 0 && waitedMs < 5000; waitedMs += 5) await advance(5)
  return listDrops()
}

function claimAddress(fixture: LinkFixture): void {
  fixture.fastPath.attach('arp', fixture.near())
  fixture.fastPath.update([{ ip: CLAIMED_IP_TEXT, links: 'all' }])
}

/** Registers the ARP and interface-list contract tests for one implementation. */
export function defineArpAndLinkTests(name: string, createFixture: () => Promise<LinkFixture>): void {
  const defineTest = (title: string, body: (fixture: LinkFixture) => Promise<void>): void => {
    void test(`the ARP responder and interface list (${name}) meet the contract: ${title}`, async () => {
      const fixture = await createFixture()
      try {
        await body(fixture)
      } finally {
        await fixture.close()
      }
    })
  }
  defineTest('ARP fast path replies to the sender of a request for a claimed address', async (fixture) => {
    claimAddress(fixture)
    fixture.inject(buildRequest())
    const mac = fixture.near().mac ?? ''
    const reply = {
      destination: HOST_MAC,
      source: mac,
      operation: 'reply',
      senderMac: mac,
      senderIp: CLAIMED_IP,
    } as const
    assert.deepEqual(
      (await fixture.received()).map((frame) => decodeArpFrame(frame)),
      [{ ...reply, targetMac: HOST_MAC, targetIp: 0xc633_6409 }],
    )
    assert.deepEqual(fixture.fastPath.counters().addresses, [{ ip: CLAIMED_IP_TEXT, requests: 1, replies: 1 }])
  })

  defineTest('a passive ARP fast path answers only a broadcast that one host repeats within 1.5 s', async (fixture) => {
    const countReplies = async (...requests: Partial<ArpFrame>[]) => {
      for (const fields of requests) fixture.inject(buildRequest(fields))
      return (await fixture.received()).length
    }
    const unicast = { destination: fixture.near().mac ?? '' }
    claimAddress(fixture)
    fixture.fastPath.setPassive(true)
    assert.equal(fixture.fastPath.send({ protocol: 'arp', index: fixture.near().index }, buildRequest()), 'suspended')
    assert.equal(await countReplies(unicast, unicast, {}, unicast, { source: '02:00:00:00:00:77' }), 0)
    await fixture.advance(1600)
    assert.equal(await countReplies({}, {}), 0, 'a duplicate is no retransmission')
    await fixture.advance(200)
    assert.equal(await countReplies({}), 1)
    fixture.fastPath.setPassive(false)
    assert.equal(await countReplies(unicast), 1)
  })

  defineTest('ARP fast path replies to a probe from 0.0.0.0 and to a unicast request', async (fixture) => {
    claimAddress(fixture)
    fixture.inject(buildRequest({ senderIp: 0 }))
    fixture.inject(buildRequest({ destination: fixture.near().mac ?? '' }))
    assert.deepEqual(
      (await fixture.received()).map((frame) => decodeArpFrame(frame)).map((f) => 'malformed' in f || f.targetIp),
      [0, 0xc633_6409],
    )
  })

  for (const { title, frame, drop } of DROPS) {
    defineTest(`ARP fast path drops ${title} with reason ${drop}`, async (fixture) => {
      claimAddress(fixture)
      fixture.inject(frame(fixture.near()))
      assert.deepEqual(await waitForDrops(fixture, 'arp'), [[drop, 1]])
      assert.deepEqual(await fixture.received(), [])
    })
  }

  defineTest('ARP fast path ignores VLAN-tagged and truncated requests', async (fixture) => {
    claimAddress(fixture)
    const whole = buildRequest()
    fixture.inject(Uint8Array.of(...whole.subarray(0, 12), 0x81, 0x00, 0x00, 0x05, ...whole.subarray(12)))
    for (let length = 14; length < whole.length; length++) fixture.inject(whole.subarray(0, length))
    assert.deepEqual(await fixture.received(), [])
    assert.equal(fixture.fastPath.counters().addresses[0]?.requests, 0)
  })

  defineTest('ARP fast path does not reply for an address that is claimed on another interface', async (fixture) => {
    claimAddress(fixture)
    fixture.fastPath.update([{ ip: CLAIMED_IP_TEXT, links: [fixture.other().index] }])
    fixture.inject(buildRequest())
    assert.deepEqual(await fixture.received(), [])
    assert.equal(fixture.fastPath.counters().drops.arp.notOnInterface, 1)
    fixture.fastPath.update([{ ip: CLAIMED_IP_TEXT, links: [fixture.other().index, fixture.near().index] }])
    fixture.inject(buildRequest())
    assert.equal((await fixture.received()).length, 1)
  })

  defineTest('ARP fast path replies for each of many claimed addresses but not for adjacent ones', async (fixture) => {
    claimAddress(fixture)
    const ips = Array.from({ length: 400 }, (_, i) => 0x0a00_0000 + 5 * i)
    fixture.fastPath.update(ips.map((ip) => ({ ip: `10.0.${(ip >> 8) & 255}.${ip & 255}`, links: 'all' })))
    for (const ip of ips.slice(0, 60)) for (const by of [0, 1]) fixture.inject(buildRequest({ targetIp: ip + by }))
    assert.equal((await fixture.received()).length, 60)
  })

  defineTest(
    'ARP fast path stops replying for a released address and keeps the counters of the others',
    async (fixture) => {
      claimAddress(fixture)
      fixture.fastPath.update([{ ip: OTHER_IP_TEXT, links: 'all' }])
      fixture.inject(buildRequest({ targetIp: OTHER_IP }))
      assert.equal((await fixture.received()).length, 1)
      fixture.fastPath.update([{ ip: CLAIMED_IP_TEXT, links: null }])
      fixture.inject(buildRequest())
      assert.deepEqual(await fixture.received(), [])
      assert.deepEqual(fixture.fastPath.counters().addresses, [{ ip: OTHER_IP_TEXT, requests: 1, replies: 1 }])
    },
  )

  defineTest(
    'ARP fast path sends a frame unmodified, and reports it as lost on an unattached interface',
    async (fixture) => {
      claimAddress(fixture)
      const frame = encodeArpFrame(buildGratuitousArp('request', CLAIMED_IP, fixture.near().mac ?? ''))
      assert.equal(fixture.fastPath.send({ protocol: 'arp', index: fixture.near().index }, frame), 'sent')
      assert.equal(fixture.fastPath.send({ protocol: 'arp', index: fixture.other().index }, frame), 'lost')
      assert.deepEqual((await fixture.received()).map(encodeHex), [encodeHex(frame)])
    },
  )

  defineTest(
    'ARP fast path stops replying on a detached interface and resumes when it is reattached',
    async (fixture) => {
      claimAddress(fixture)
      fixture.fastPath.detach({ protocol: 'arp', index: fixture.near().index })
      fixture.fastPath.detach({ protocol: 'arp', index: fixture.near().index })
      fixture.inject(buildRequest())
      assert.deepEqual(await fixture.received(), [])
      fixture.fastPath.attach('arp', fixture.near())
      fixture.inject(buildRequest())
      assert.equal((await fixture.received()).length, 1)
    },
  )

  defineTest('ARP fast path reports a conflict on a gratuitous request or reply from another host', async (fixture) => {
    const conflicts: unknown[] = []
    fixture.fastPath.listen({ onConflict: (conflict) => conflicts.push(conflict), onSuspended: () => undefined })
    claimAddress(fixture)
    for (const operation of ['request', 'reply'] as const) {
      fixture.inject(encodeArpFrame(buildGratuitousArp(operation, CLAIMED_IP, HOST_MAC)))
    }
    fixture.inject(encodeArpFrame(buildGratuitousArp('reply', CLAIMED_IP, fixture.near().mac ?? '')))
    await fixture.received()
    const conflict = { ip: CLAIMED_IP_TEXT, mac: HOST_MAC, index: fixture.near().index }
    assert.deepEqual(conflicts, [conflict, conflict])
  })

  defineTest('ARP fast path stops replying when the watchdog expires, until the next heartbeat', async (fixture) => {
    const pausesMs: number[] = []
    fixture.fastPath.listen({ onSuspended: (pausedMs) => pausesMs.push(pausedMs), onConflict: () => undefined })
    claimAddress(fixture)
    const countReplies = async (): Promise<number> => {
      fixture.inject(buildRequest())
      return (await fixture.received()).length
    }
    fixture.fastPath.heartbeat(1500)
    await fixture.advance(700)
    assert.equal(await countReplies(), 1)
    await fixture.advance(1500)
    assert.deepEqual([await countReplies(), pausesMs], [0, []])
    fixture.fastPath.heartbeat(0)
    assert.ok((await countReplies()) >= 1, 'the request that was queued meanwhile may be answered too')
    assert.ok(pausesMs.length === 1 && (pausesMs[0] ?? 0) >= 2200, `paused for ${pausesMs.join(' and ')} ms`)
    fixture.fastPath.confirm()
    await fixture.advance(1800)
    assert.equal(await countReplies(), 1)
  })

  defineTest('interface list has the state of each link and reports every change', async (fixture) => {
    assert.equal(fixture.near().up, true)
    assert.ok(
      fixture.near().broadcast && fixture.near().multicast && !fixture.near().noArp && !fixture.near().hasMaster,
    )
    let changes = 0
    fixture.links.onChange(() => changes++)
    await fixture.setLinkUp(false)
    assert.equal(fixture.near().up, false)
    await fixture.setLinkUp(true)
    assert.equal(fixture.near().up, true)
    assert.ok(changes >= 2)
  })

  defineTest('interface list reports added and removed addresses and bridge membership', async (fixture) => {
    let changes = 0
    fixture.links.onChange(() => changes++)
    assert.deepEqual([fixture.near().addresses, fixture.near().master], [[], null])
    await fixture.changeAddress('add', '192.0.2.1/24')
    await fixture.changeAddress('add', '192.0.2.129/25')
    const assigned = [
      { address: '192.0.2.1', prefixBits: 24 },
      { address: '192.0.2.129', prefixBits: 25 },
    ]
    assert.deepEqual([fixture.near().addresses, fixture.other().addresses, changes], [assigned, [], 2])
    await fixture.changeAddress('del', '192.0.2.1/24')
    assert.deepEqual(fixture.near().addresses, assigned.slice(1))
    const bridge = await fixture.setBridgeMembership(true)
    assert.ok(bridge !== null && bridge !== fixture.near().index)
    assert.deepEqual([fixture.near().hasMaster, fixture.near().master], [true, bridge])
    await fixture.setBridgeMembership(false)
    assert.deepEqual([fixture.near().hasMaster, fixture.near().master], [false, null])
    assert.ok(changes >= 5)
  })

  defineTest('ARP fast path keeps replying when the interface gains an address', async (fixture) => {
    claimAddress(fixture)
    await fixture.changeAddress('add', '192.0.2.1/24')
    fixture.inject(buildRequest())
    assert.equal((await fixture.received()).length, 1)
  })

  defineTest('ARP fast path replies again after the link goes down and up', async (fixture) => {
    claimAddress(fixture)
    await fixture.setLinkUp(false)
    await fixture.setLinkUp(true)
    fixture.inject(buildRequest())
    assert.equal((await fixture.received()).length, 1)
  })

  defineTest('ARP fast path does not reply after close()', async (fixture) => {
    claimAddress(fixture)
    fixture.fastPath.close()
    fixture.inject(buildRequest())
    assert.deepEqual(await fixture.received(), [])
  })
}
