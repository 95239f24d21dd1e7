// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the BGP capability fallback against routers that reject the OPEN: which capabilities the next OPEN has, when it
 * is sent, and what is reported to the user.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { omitsAllCapabilities, REFUSING_MS, REMEMBERED_MS } from '../../src/bgp/offer.ts'
import type { ByteStream } from '../../src/lib/sockets.ts'
import { sessionStates } from '../../src/programs/speaker/status/session-state.ts'
import { fourOctetAs, type Habits, IPV4, IPV6, playRouter, REFRESH, RESTART, refusing } from '../bgp/odd-router.ts'
import { type Fields, NODE, PeeringNode, PeeringWorld, THEIR_ASN, TOR, torPeer } from './peering-world.ts'

/** Capability codes in the OPEN at each fallback step, for a dual-stack BGPPeer. */
const [ALL, LESS, BASIC, BARE] = ['1 1 2 6 64 65 73', '1 1 2 65', '1 1 65', '']
const MODERN = [IPV4, IPV6, REFRESH, RESTART, fourOctetAs(THEIR_ASN)]
const RESTARTING = { gracefulRestart: { enabled: true } }
const VOUCHED = { tookBareOpen: () => Promise.resolve(true) }
const always = (answer: string) => () => answer
const takesNone = (answer: string): Partial<Habits> => ({
  capabilities: [],
  refuses: (capabilities) => (capabilities.length > 0 ? answer : undefined),
})

const listOmitted = (node: PeeringNode) =>
  [...sessionStates(node.peering.readings).values()][0]?.omittedCapabilities ?? []

async function scene(first: Partial<Habits>, spec: object = {}, fields: Fields = {}) {
  const world = new PeeringWorld(torPeer({ dualStackAddressFamily: true, ...spec }))
  const opens: string[] = []
  const streams: ByteStream[] = []
  const router = { habits: first, ups: 0, hangUp: () => streams.at(-1)?.destroy() }
  const onStream = (stream: ByteStream): void => {
    streams.push(stream)
    playRouter(stream, { asn: THEIR_ASN, holdS: 0, capabilities: MODERN, ...router.habits }, (heard) => {
      if (heard.type === 'open') opens.push(heard.codes.join(' '))
      if (heard.type === 'up') router.ups++
    })
  }
  const peers = new Map([[NODE, {}]])
  await world.bgp.peers
    .host([TOR])
    .listen({ local: { address: TOR, port: 179 }, peers, onStream, onFault: assert.fail })
  const node = await new PeeringNode(world, fields).start()
  /**
   * Waits for the given number of established sessions and returns the elapsed milliseconds. It advances in steps of a
   * second, which is faster than polling.
   */
  const up = async (times: number, limitMs: number): Promise<number> => {
    let ms = 0
    for (; node.ups() < times || router.ups < times; ms += 1000) {
      assert.ok(ms < limitMs, `no session within ${limitMs} ms, after ${opens.join(', ')}`)
      await world.clock.advance(1000)
    }
    return ms
  }
  const message = () => [...sessionStates(node.peering.readings).values()][0]?.message
  const warnings = () => node.events().filter((event) => event === 'sessionLimited').length
  return { world, node, router, opens, up, message, warnings }
}

const SOON: readonly (readonly [string, Partial<Habits>, readonly string[]])[] = [
  ['rejects the hostname capability with NOTIFICATION 2/0', { refuses: refusing(73, '0200') }, [ALL, LESS]],
  ['sends NOTIFICATION 2/0 after its own OPEN', { refuses: refusing(73, '0200'), opensFirst: true }, [ALL, LESS]],
  ['rejects extended messages with NOTIFICATION 2/4', { refuses: refusing(6, '0204') }, [ALL, LESS]],
  ['sends NOTIFICATION 2/7 without data', { refuses: refusing(64, '0207') }, [ALL, LESS]],
  ['sends NOTIFICATION 2/7 for a capability that was not offered', { refuses: refusing(73, '02074600') }, [ALL, LESS]],
  ['closes the connection on the hostname capability', { refuses: refusing(73, 'close') }, [ALL, LESS]],
  ['rejects route refresh with NOTIFICATION 2/0', { refuses: refusing(2, '0200') }, [ALL, LESS, BASIC]],
  ['closes the connection on route refresh', { refuses: refusing(2, 'close') }, [ALL, LESS, BASIC]],
  [
    'names the hostname capability in NOTIFICATION 2/7',
    { refuses: refusing(73, '020749020000') },
    [ALL, '1 1 2 6 64 65'],
  ],
  ['sends NOTIFICATION 2/7 with only a capability code', { refuses: refusing(6, '020706') }, [ALL, '1 1 2 64 65 73']],
  ['names two capabilities in NOTIFICATION 2/7', { refuses: refusing(65, '020702004104') }, [ALL, '1 1 6 64 73']],
  [
    'names IPv6 in NOTIFICATION 2/7',
    { refuses: (all) => (all.includes(IPV6) ? `0207${IPV6}` : undefined) },
    [ALL, '1 2 6 64 65 73'],
  ],
]
for (const [name, habits, expected] of SOON) {
  test(`the BGP capability fallback connects within 5 s to a router that ${name}`, async () => {
    const { node, opens, up } = await scene(habits)
    await up(1, 5000)
    assert.deepEqual(opens, expected)
    await node.stop()
  })
}

for (const [name, habits] of [
  ['NOTIFICATION 2/2 (Bad Peer AS)', { refuses: always('0202') }],
  ['NOTIFICATION 2/6 (Unacceptable Hold Time)', { refuses: always('0206') }],
  ['Cease', { refuses: always('0605') }],
  ["a connection closed after the router's OPEN", { refuses: always('close'), opensFirst: true }],
] as const) {
  test(`${name} does not trigger the BGP capability fallback`, async () => {
    const { world, node, opens } = await scene(habits)
    await world.clock.advance(3 * REFUSING_MS)
    assert.ok(opens.length > 5)
    assert.deepEqual(new Set(opens), new Set([ALL]))
    await node.stop()
  })
}

for (const answer of ['0204', 'close']) {
  test(`a router that rejects all capabilities (${answer}) gets an OPEN without any after a minute, and a warning is logged`, async () => {
    const { node, opens, up, message, warnings } = await scene(takesNone(answer))
    assert.ok((await up(1, REFUSING_MS + 20_000)) >= REFUSING_MS)
    assert.deepEqual([opens.slice(0, 3), opens.indexOf(BARE)], [[ALL, LESS, BASIC], opens.length - 1])
    assert.match(
      message() ?? '',
      /left out IPv4, IPv6, route refresh, .*; the session lacks IPv6, which the BGPPeer asks/,
    )
    assert.equal(warnings(), 1)
    assert.ok(omitsAllCapabilities(listOmitted(node)))
    await node.stop()
  })

  test(`the one-minute delay before an OPEN without capabilities is skipped if a peer speaker confirmed it (${answer})`, async () => {
    const { node, opens, up } = await scene(takesNone(answer), {}, VOUCHED)
    await up(1, 9000)
    assert.deepEqual(opens, [ALL, LESS, BASIC, BARE])
    await node.stop()
  })
}

test("a peer speaker's fallback to no capabilities is not used if the router now accepts some", async () => {
  const { node, opens, up } = await scene({ refuses: refusing(2, '0200') }, {}, VOUCHED)
  await up(1, 9000)
  assert.deepEqual([opens, omitsAllCapabilities(listOmitted(node))], [[ALL, LESS, BASIC], false])
  assert.ok(listOmitted(node).includes('routeRefresh'))
  await node.stop()
})

test('a router that recovers exactly at the OPEN without capabilities still gets a session with IPv6', async () => {
  const { node, router, up, warnings } = await scene({})
  await up(1, 5000)
  for (const times of [2, 3, 4]) {
    const refuses = (capabilities: readonly string[]) => {
      if (capabilities.length > 0) return 'close'
      router.habits = {}
      return undefined
    }
    router.habits = { refuses }
    router.hangUp()
    await up(times, 3 * REFUSING_MS)
    assert.equal(warnings(), 0, `session ${times}`)
  }
  await node.stop()
})

test('a working capability set is reused for new sessions for a day, and no session is closed to try more', async () => {
  const { world, node, router, opens, up, message, warnings } = await scene({ refuses: refusing(73, '0200') })
  await up(1, 5000)
  assert.equal(message(), 'the router refused our OPEN, so we left out extended message, graceful restart, hostname')
  router.habits = {}
  await world.clock.advance(REMEMBERED_MS - 60_000)
  router.hangUp()
  await up(2, 5000)
  world.api.apply(torPeer({ dualStackAddressFamily: true, holdTime: '30s' }))
  await up(3, 5000)
  await world.clock.advance(REMEMBERED_MS)
  assert.deepEqual([opens, node.isUp()], [[ALL, LESS, LESS, LESS], true])
  router.hangUp()
  await up(4, 5000)
  assert.deepEqual([opens.at(-1), message(), warnings()], [ALL, '', 0])
  await node.stop()
})

test('a restarting router that closes connections for 50 s does not trigger the capability fallback', async () => {
  const { world, node, router, opens, up } = await scene({})
  await up(1, 5000)
  router.habits = { refuses: always('close') }
  router.hangUp()
  await world.clock.advance(50_000)
  router.habits = {}
  await up(2, 12_000)
  assert.deepEqual(new Set(opens), new Set([ALL]))
  await node.stop()
})

test('the session has all requested capabilities however many connections the router closed before', async () => {
  for (const refusals of [1, 2, 3, 10, 11, 12, 13, 14, 15, 16, 17]) {
    let left = refusals
    const { node, router, up, warnings } = await scene(
      { refuses: () => (left-- > 0 ? 'close' : undefined) },
      RESTARTING,
    )
    await up(1, 3 * REFUSING_MS)
    const [view] = node.peering.readings.peers()
    assert.deepEqual(
      [view?.session.leftOut, warnings(), router.ups],
      [[], 0, 1],
      `after ${refusals} closed connections`,
    )
    await node.stop()
  }
})

test('the capability fallback keeps graceful restart for a router that supports it but rejects the hostname', async () => {
  const { node, opens, up, warnings } = await scene({ refuses: refusing(73, '0200') }, RESTARTING)
  await up(1, 10_000)
  assert.deepEqual([opens.at(-1), warnings()], ['1 1 2 64 65', 0])
  await node.stop()
})

test('time in which the router is unreachable does not count towards the capability fallback delay', async () => {
  const { world, node, opens } = await scene({ refuses: always('0200') })
  await world.clock.advance(10_000)
  world.bgp.network.partition([NODE], [TOR])
  await world.clock.advance(2 * REFUSING_MS)
  world.bgp.network.heal()
  await world.clock.advance(REFUSING_MS - 5000)
  assert.ok(!opens.includes(BARE))
  await world.clock.advance(2 * REFUSING_MS)
  assert.equal(opens[opens.indexOf(BARE) + 1], ALL, 'all capabilities must be offered again if no fallback works')
  await node.stop()
})

test('a warning is also logged if the router does not support a capability that the BGPPeer requests', async () => {
  const { node, up, message, warnings } = await scene({ capabilities: [IPV4] }, RESTARTING)
  await up(1, 5000)
  assert.match(message() ?? '', /^the session lacks IPv6, graceful restart, which the BGPPeer asks for: /)
  assert.equal(warnings(), 1)
  await node.stop()
})
