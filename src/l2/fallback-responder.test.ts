// SPDX-License-Identifier: Apache-2.0
/** Tests on which interfaces L2Responder answers besides those in the network of an address, and for which requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { buildLink } from '../../test/framework/fake/link-builder.ts'
import { SimNeighborFastPath } from '../../test/framework/fake/neighbor-fast-path.ts'
import { SimLinks } from '../../test/framework/fake/network-links.ts'
import { createLog } from '../lib/log.ts'
import { formatIp } from '../net/ip.ts'
import type { Link } from '../net/links.ts'
import { encodeProbe } from './address-probe.ts'
import { decodeArpFrame } from './arp.ts'
import type { AddressClaim } from './claimed-address-table.ts'
import { decodeNdpFrame, encodeNdpFrame, getSolicitedNodeGroup } from './ndp.ts'
import { NEIGHBOR_PROTOCOL_OPS } from './neighbor-protocols.ts'
import { L2Responder } from './responder.ts'

const FAMILIES = [
  {
    protocol: 'arp',
    vip: '10.1.50.100',
    clientIp: '10.1.50.50',
    wide: { address: '10.1.0.11', prefixBits: 16 },
    narrow: { address: '10.1.50.11', prefixBits: 24 },
    elsewhere: { address: '203.0.113.11', prefixBits: 24 },
    otherFamily: { address: 'fd00::11', prefixBits: 64 },
    probeSource: '192.0.0.8',
  },
  {
    protocol: 'ndp',
    vip: '2001:db8:1:50::100',
    clientIp: 'fe80::50',
    wide: { address: '2001:db8:1::11', prefixBits: 48 },
    narrow: { address: '2001:db8:1:50::11', prefixBits: 64 },
    elsewhere: { address: 'fd00::11', prefixBits: 64 },
    otherFamily: { address: '203.0.113.11', prefixBits: 24 },
    probeSource: 'fe80::2',
  },
] as const

const SERVICE_TITLES: Record<string, string> = { first: 'the first', repeated: 'only a repeated', none: 'no' }

const CLIENT_MAC = '02:00:00:00:00:c1'
const HOST_MAC = '02:00:00:00:00:c2'
const PEER_MAC = '02:00:00:00:00:c3'
/** The index of the interface on which the clients are. */
const CLIENTS = 2

const buildCard = (index: number, fields: Partial<Link> = {}) =>
  buildLink({ index, name: `eth${index}`, mac: `02:00:00:00:00:0${index}`, linkLocal: `fe80::${index}`, ...fields })

/** Describes a frame of the node as an `announcement`, a `reply`, or a `probe from` its sender address. */
function describeFrame(bytes: Uint8Array): string {
  const arp = decodeArpFrame(bytes)
  if (!('malformed' in arp)) {
    if (arp.senderIp === arp.targetIp) return 'announcement'
    const sender = formatIp({ family: 'ipv4', bits: BigInt(arp.senderIp) })
    return arp.operation === 'reply' ? 'reply' : `probe from ${sender}`
  }

  const ndp = decodeNdpFrame(bytes)
  assert(!('malformed' in ndp))
  if (ndp.type === 'solicitation') return `probe from ${ndp.sourceIp}`
  return ndp.solicited ? 'reply' : 'announcement'
}

function setUp(family: (typeof FAMILIES)[number], cards: readonly Link[], claim: Partial<AddressClaim> = {}) {
  const { protocol, vip, clientIp } = family
  const clock = new SimClock()
  const fastPath = new SimNeighborFastPath(clock)
  const links = new SimLinks([...cards])
  const lines: string[] = []
  const log = createLog('info', (line) => lines.push(line))
  const responder = new L2Responder({ fastPath, links, clock, log, excludeInterfaces: [] })
  responder.fallback.recognizePeers((mac) => mac === PEER_MAC)
  responder.set('ns/s', [{ ip: vip, interfaces: 'all', ...claim }])

  /** Returns what the node has sent on the clients' link since the last call. */
  const takeSent = () =>
    fastPath.sent.splice(0).flatMap(({ index, frame }) => (index === CLIENTS ? describeFrame(frame) : []))

  /** Delivers a frame on the clients' link after a delay, and returns what the node sends in response. */
  const deliver = async (frame: Uint8Array, afterMs: number) => {
    await clock.advance(afterMs)
    takeSent()
    fastPath.receive(CLIENTS, frame)
    return takeSent()
  }

  const ask = ({ afterMs = 1000, mac = CLIENT_MAC, to = null as string | null } = {}) =>
    deliver(encodeProbe(buildLink({ mac }), clientIp, { ip: vip, to }), afterMs)
  const isAnswered = async (options: Parameters<typeof ask>[0] = {}) => (await ask(options)).includes('reply')

  return {
    responder,
    fastPath,
    links,
    clock,
    lines,
    takeSent,
    deliver,
    ask,
    isAnswered,
    /** Lets a client ask twice, and returns which of its requests is the first to get a reply. */
    measureService: async () => {
      if (await isAnswered({ afterMs: 4000 })) return 'first'
      return (await isAnswered()) ? 'repeated' : 'none'
    },
    /** Lets the host with this MAC address show that it has the address. */
    hear: (mac: string, afterMs = 0) => {
      const round = NEIGHBOR_PROTOCOL_OPS[protocol].createRoundBuilder(buildCard(9, { mac }))(vip)
      return deliver(round[0] ?? assert.fail(), afterMs)
    },
  }
}

for (const family of FAMILIES) {
  const { protocol, vip, wide, narrow, elsewhere, otherFamily, probeSource } = family
  const WIDE = buildCard(1, { addresses: [wide] })
  const NARROW = buildCard(1, { addresses: [narrow] })
  const BARE = buildCard(CLIENTS)
  const buildClientCard = (address: Link['addresses'][number]) => buildCard(CLIENTS, { addresses: [address] })
  const DOWN = { up: false, carrier: false }

  for (const { name, cards, later = cards, claim, expected } of [
    { name: 'has no address', cards: [WIDE, BARE], expected: 'repeated' },
    {
      name: 'has only an address of the other family',
      cards: [WIDE, buildClientCard(otherFamily)],
      expected: 'repeated',
    },
    {
      name: 'has only an IPv4 link-local address',
      cards: [WIDE, buildClientCard({ address: '169.254.3.3', prefixBits: 16 })],
      expected: 'repeated',
    },
    { name: 'is beside a card that is down', cards: [{ ...WIDE, ...DOWN }, BARE], expected: 'repeated' },
    {
      name: 'is plugged in later',
      cards: [WIDE, { ...BARE, carrier: false }],
      later: [WIDE, BARE],
      expected: 'repeated',
    },
    { name: 'is created later', cards: [WIDE], later: [WIDE, BARE], expected: 'repeated' },
    { name: 'is in another network', cards: [WIDE, buildClientCard(elsewhere)], expected: 'none' },
    { name: 'joins another network', cards: [WIDE, BARE], later: [WIDE, buildClientCard(elsewhere)], expected: 'none' },
    { name: 'is not among the named ones', cards: [WIDE, BARE], claim: { interfaces: ['eth1'] }, expected: 'none' },
    { name: 'is also named', cards: [WIDE, BARE], claim: { namedInterfaces: ['eth2'] }, expected: 'first' },
    {
      name: 'has only an on-link route',
      cards: [WIDE, { ...BARE, onLinkPrefixes: [`${narrow.address}/${narrow.prefixBits}`] }],
      expected: 'first',
    },
    { name: 'is in a wider network', cards: [NARROW, buildClientCard(wide)], expected: 'none' },
    {
      name: 'is in a wider network, while the narrower one has no carrier',
      cards: [NARROW, buildClientCard(wide)],
      later: [{ ...NARROW, carrier: false }, buildClientCard(wide)],
      expected: 'repeated',
    },
    {
      name: "is in another network, while the address's own has no carrier",
      cards: [{ ...NARROW, carrier: false }, buildClientCard(elsewhere)],
      expected: 'none',
    },
    {
      name: "is in another network, while the address's own is only remembered",
      cards: [NARROW, buildClientCard(elsewhere)],
      later: [buildCard(1), buildClientCard(elsewhere)],
      expected: 'repeated',
    },
  ]) {
    test(`L2Responder answers ${SERVICE_TITLES[expected]} ${protocol} request on a card that ${name}`, async () => {
      const { links, clock, takeSent, measureService } = setUp(family, cards, claim)
      await clock.advance(0)

      links.replace(later)
      await clock.advance(60_000)

      assert.equal(takeSent().includes('announcement'), expected === 'first')
      assert.equal(await measureService(), expected)
    })
  }

  for (const { name, remaining } of [
    { name: 'is removed', remaining: [] },
    { name: 'becomes the port of a bridge', remaining: [buildCard(1, { hasMaster: true, master: CLIENTS })] },
  ]) {
    for (const other of [BARE, buildClientCard(wide)]) {
      const kind = other === BARE ? 'without an address' : 'in a wider network'
      test(`L2Responder announces with ${protocol} on a card ${kind} 20 s after the card in the network ${name}`, async () => {
        const { links, clock, takeSent, measureService } = setUp(family, [NARROW, other])
        await clock.advance(60_000)

        links.replace([...remaining, other])
        assert.equal(await measureService(), 'repeated')

        await clock.advance(14_999)
        assert.deepEqual(takeSent(), [])

        await clock.advance(1)
        assert.ok(takeSent().includes('announcement'))
        assert.equal(await measureService(), 'first')
      })
    }
  }

  test(`L2Responder keeps an ${protocol} network whose card returns within 20 s, even without its lease`, async () => {
    const { links, clock, takeSent } = setUp(family, [NARROW, BARE])

    links.replace([BARE])
    await clock.advance(19_000)
    links.replace([buildCard(1), BARE])
    await clock.advance(60_000)

    assert.deepEqual(takeSent(), [])
  })

  test(`L2Responder answers no ${protocol} request on a card that is reserved for other pools`, async () => {
    const { responder, measureService } = setUp(family, [WIDE, BARE])
    assert.equal(await measureService(), 'repeated')

    responder.reserveInterfaces(new Set(['eth2']))

    assert.equal(await measureService(), 'none')
  })

  test(`FallbackResponder probes after the first ${protocol} request, and answers the second`, async () => {
    const { responder, ask } = setUp(family, [WIDE, BARE])

    assert.deepEqual(await ask(), [`probe from ${probeSource}`])
    assert.deepEqual(responder.fallback.list(), [{ name: 'eth2', hasClients: false }])

    assert.deepEqual(await ask({ afterMs: 700 }), ['reply'])
    assert.deepEqual(responder.fallback.list(), [{ name: 'eth2', hasClients: true }])
  })

  for (const { name, second, expected } of [
    { name: 'a router that repeats after 2 s', second: { afterMs: 2000 }, expected: true },
    { name: 'a client that confirms its entry by unicast', second: { to: BARE.mac }, expected: true },
    { name: 'a client that has not waited for a reply', second: { afterMs: 100 }, expected: false },
    { name: 'a client that asks anew', second: { afterMs: 3001 }, expected: false },
    { name: 'another client', second: { mac: HOST_MAC }, expected: false },
  ]) {
    test(`FallbackResponder ${expected ? 'answers' : 'does not answer'} the second ${protocol} request of ${name}`, async () => {
      const { ask, isAnswered } = setUp(family, [WIDE, BARE])
      await ask()

      assert.equal(await isAnswered(second), expected)
    })
  }

  test(`FallbackResponder does not answer the ${protocol} probes of the node's other cards`, async () => {
    const { ask } = setUp(family, [WIDE, BARE])
    const fromOwnCard = { mac: WIDE.mac ?? '' }

    assert.deepEqual([await ask(fromOwnCard), await ask(fromOwnCard)], [[], []])
  })

  test(`FallbackResponder sends nothing in response to duplicate address detection with ${protocol}`, async () => {
    const { deliver } = setUp(family, [WIDE, BARE])
    const from = { source: HOST_MAC, sourceIp: '::', linkLayer: null }
    const probe =
      protocol === 'arp'
        ? encodeProbe(buildLink({ mac: HOST_MAC }), '0.0.0.0', { ip: vip, to: null })
        : encodeNdpFrame({ type: 'solicitation', ...getSolicitedNodeGroup(vip), ...from, target: vip })

    for (let count = 0; count < 5; count++) assert.deepEqual(await deliver(probe, 1000), [])
  })

  test(`FallbackResponder leaves the address to a host that answers its ${protocol} probe, also during a reboot`, async () => {
    const { clock, lines, ask, hear, measureService } = setUp(family, [WIDE, BARE])
    await ask({ afterMs: 10_000 })

    await hear(HOST_MAC)
    await hear(HOST_MAC)
    assert.deepEqual([await ask(), await ask({ afterMs: 290_000 }), await ask()], [[], [], []])
    assert.deepEqual(
      lines.map((line) => JSON.parse(line).msg),
      [`not answering for ${vip} on eth2, because the host ${HOST_MAC} has that address there`],
    )

    await clock.advance(10_000)
    assert.equal(await measureService(), 'repeated')
  })

  for (const { name, mac, afterMs } of [
    { name: 'another speaker', mac: PEER_MAC, afterMs: 10_000 },
    { name: 'its own other card', mac: WIDE.mac ?? '', afterMs: 10_000 },
    { name: 'an unknown previous announcer', mac: HOST_MAC, afterMs: 1000 },
  ]) {
    test(`FallbackResponder leaves the address to ${name} only while it hears its ${protocol} frames`, async () => {
      const { ask, hear, isAnswered } = setUp(family, [WIDE, BARE])
      await ask({ afterMs })

      await hear(mac)

      assert.deepEqual([await ask(), await ask()], [[], [`probe from ${probeSource}`]])
      assert.ok(await isAnswered())
    })
  }

  test(`FallbackResponder stops answering ${protocol} requests when the address is released`, async () => {
    const { responder, ask, measureService } = setUp(family, [WIDE, BARE])
    assert.equal(await measureService(), 'repeated')

    responder.set('ns/s', [])

    assert.deepEqual([await ask(), responder.fallback.list()], [[], []])
  })
}

test('FallbackResponder does not override the neighbor advertisement of another host', async () => {
  const [, ipv6] = FAMILIES
  const { fastPath, ask } = setUp(ipv6, [buildCard(1, { addresses: [ipv6.wide] }), buildCard(CLIENTS)])
  const frames: unknown[] = []
  await ask()
  fastPath.onSend = (index, frame) => index === CLIENTS && frames.push(decodeNdpFrame(frame))

  await ask({ afterMs: 700 })

  assert.partialDeepStrictEqual(frames, [{ target: ipv6.vip, destination: CLIENT_MAC, override: false }])
})

test('FallbackResponder notifies every listener when an interface becomes a fallback', async () => {
  const [ipv4] = FAMILIES
  const { responder, clock } = setUp(ipv4, [buildCard(1, { addresses: [ipv4.wide] }), buildCard(CLIENTS)])
  const notified: string[] = []
  responder.fallback.onChange(() => notified.push('first'))
  responder.fallback.onChange(() => notified.push('second'))

  await clock.advance(1000)

  assert.deepEqual(notified, ['first', 'second'])
})
