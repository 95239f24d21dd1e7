// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BGP sessions against misbehaving peers: peers that send nothing, read nothing, send malformed messages, or do
 * so repeatedly.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BgpSessionConfig } from '../../src/bgp/capability-negotiation.ts'
import { encodeBgpMessage } from '../../src/bgp/codec/codec.ts'
import type { BgpMessage, UpdateMessage } from '../../src/bgp/codec/message-types.ts'
import type { BgpStream } from '../../src/net/bgp-sockets.ts'
import type { StreamListener } from '../../src/net/socket-interfaces.ts'
import {
  BgpSessionHost,
  BgpSessionSimulation,
  encodeTestMessage,
  LOCAL_ADDRESS,
  LOCAL_SESSION_CONFIG,
  PEER_ADDRESS,
  PEER_OPEN,
  ScriptedBgpPeer,
  startWithScriptedPeer,
} from './bgp-session-fixture.ts'

const MINUTE_MS = 60_000
const keepalive: BgpMessage = { type: 'keepalive' }
const fromHex = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text.replaceAll(' ', ''), 'hex'))
const MARKER = 'ff'.repeat(16)
const buildRawMessage = (body: string): Uint8Array => fromHex(MARKER + body)

/** An UPDATE whose attribute length exceeds the message length. RFC 7606 error handling cannot recover from it. */
const BROKEN_UPDATE = buildRawMessage('0017 02 0000 ffff')
/** An UPDATE of 4,097 bytes that withdraws the default route many times. */
const EXTENDED_UPDATE = buildRawMessage(`1001 02 0fea ${'00'.repeat(0x0fea)} 0000`)
/** An UPDATE that announces 192.0.2.0/24 with the next hop 2001:db8::2. */
const IPV6_NEXT_HOP_UPDATE = buildRawMessage(
  '0040 02 0000 0029 800e19 0001 01 10 20010db8000000000000000000000002 00 18c00002 40010100 400206 0201 0000fbf5',
)
const endOfRib: UpdateMessage = {
  type: 'update',
  reach: [],
  unreach: [],
  attributes: {},
  endOfRib: 'ipv4',
  updateError: null,
}

/** Returns a peer script that establishes the session and then runs `after`. */
const afterEstablished = (after: (peer: ScriptedBgpPeer) => void) => (peer: ScriptedBgpPeer) => {
  peer.sendHandshake()
  after(peer)
}

// Each case gives the expected NOTIFICATION as code/subcode (RFC 4271 §6, RFC 6608), or null if the session must stay
// up.
const PROTOCOL_ERROR_CASES: Readonly<{
  name: string
  behave: (peer: ScriptedBgpPeer) => void
  config?: BgpSessionConfig
  expected: string | null
}>[] = [
  {
    name: 'a marker that is not all ones',
    behave: (peer) => peer.sendRaw(fromHex(`00${'ff'.repeat(15)}001304`)),
    expected: '1/1',
  },
  {
    name: 'an HTTP request',
    behave: (peer) => peer.sendRaw(Buffer.from('GET / HTTP/1.1\r\nHost: router\r\n\r\n')),
    expected: '1/1',
  },
  { name: 'message length 0', behave: (peer) => peer.sendRaw(buildRawMessage('0000 04')), expected: '1/2' },
  { name: 'message length 18', behave: (peer) => peer.sendRaw(buildRawMessage('0012 04')), expected: '1/2' },
  { name: 'message length 4097', behave: (peer) => peer.sendRaw(buildRawMessage('1001 02')), expected: '1/2' },
  { name: 'message length 65535', behave: (peer) => peer.sendRaw(buildRawMessage('ffff 02')), expected: '1/2' },
  { name: 'an unknown message type', behave: (peer) => peer.sendRaw(buildRawMessage('0013 09')), expected: '1/3' },
  { name: 'message type 0', behave: (peer) => peer.sendRaw(buildRawMessage('0013 00')), expected: '1/3' },
  {
    name: 'an OPEN with version 3',
    behave: (peer) => peer.sendRaw(buildRawMessage('001d 01 03 fbf5 005a 0a000002 00')),
    expected: '2/1',
  },
  {
    name: 'an OPEN with an unexpected AS',
    behave: (peer) => peer.sendHandshake({ ...PEER_OPEN, asn: 1, capabilities: [] }),
    expected: '2/2',
  },
  {
    name: 'an OPEN with router ID 0',
    behave: (peer) => peer.sendRaw(buildRawMessage('001d 01 04 fbf5 005a 00000000 00')),
    expected: '2/3',
  },
  {
    name: 'an OPEN with hold time 1',
    behave: (peer) => peer.sendRaw(buildRawMessage('001d 01 04 fbf5 0001 0a000002 00')),
    expected: '2/6',
  },
  {
    name: 'an OPEN with hold time 2',
    behave: (peer) => peer.sendRaw(buildRawMessage('001d 01 04 fbf5 0002 0a000002 00')),
    expected: '2/6',
  },
  { name: 'a KEEPALIVE before the OPEN', behave: (peer) => peer.sendMessages(keepalive), expected: '5/1' },
  { name: 'an UPDATE before the OPEN', behave: (peer) => peer.sendMessages(endOfRib), expected: '5/1' },
  { name: 'two OPENs', behave: (peer) => peer.sendMessages(PEER_OPEN, PEER_OPEN), expected: '5/2' },
  { name: 'an UPDATE before the KEEPALIVE', behave: (peer) => peer.sendMessages(PEER_OPEN, endOfRib), expected: '5/2' },
  {
    name: 'a second OPEN while Established',
    behave: afterEstablished((peer) => peer.sendMessages(PEER_OPEN)),
    expected: '5/3',
  },
  {
    name: 'an unrecoverably malformed UPDATE',
    behave: afterEstablished((peer) => peer.sendRaw(BROKEN_UPDATE)),
    expected: '3/1',
  },
  {
    name: 'a KEEPALIVE with a body',
    behave: afterEstablished((peer) => peer.sendRaw(buildRawMessage('0014 04 00'))),
    expected: '1/2',
  },
  {
    name: 'a ROUTE-REFRESH for an unknown address family',
    behave: afterEstablished((peer) => peer.sendRaw(buildRawMessage('0017 05 4004 00 47'))),
    expected: null,
  },
  {
    name: 'an extended message from a peer that does not accept any itself (RFC 8654 §4)',
    behave: afterEstablished((peer) => peer.sendRaw(EXTENDED_UPDATE)),
    expected: null,
  },
  {
    name: 'an IPv6 next hop for IPv4 from a peer that does not accept any itself (RFC 8950 §4)',
    behave: afterEstablished((peer) => peer.sendRaw(IPV6_NEXT_HOP_UPDATE)),
    config: { ...LOCAL_SESSION_CONFIG, extendedNextHop: true },
    expected: null,
  },
  {
    name: 'an IPv6 next hop for IPv4 without having offered the capability',
    behave: afterEstablished((peer) => peer.sendRaw(IPV6_NEXT_HOP_UPDATE)),
    expected: '3/9',
  },
  { name: 'an empty UPDATE', behave: afterEstablished((peer) => peer.sendMessages(endOfRib)), expected: null },
  {
    name: 'a thousand KEEPALIVEs at once',
    behave: afterEstablished((peer) => peer.sendMessages(...Array.from({ length: 1000 }, () => keepalive))),
    expected: null,
  },
  {
    name: 'valid messages one byte at a time',
    behave: (peer) =>
      Buffer.concat([PEER_OPEN, keepalive].map(encodeTestMessage)).forEach((byte) => peer.sendRaw(Uint8Array.of(byte))),
    expected: null,
  },
]
for (const { name, behave, config = LOCAL_SESSION_CONFIG, expected } of PROTOCOL_ERROR_CASES) {
  const script = (peer: ScriptedBgpPeer, nth: number) => (nth === 1 ? behave(peer) : peer.sendHandshake())

  test(`a BGP session that receives ${name} ${expected === null ? 'stays up' : `sends NOTIFICATION ${expected} and reconnects`}`, async () => {
    const sim = new BgpSessionSimulation()
    const { near, peers } = await startWithScriptedPeer(sim, script, { config })
    await sim.clock.advance(3000)
    assert.equal(peers[0]?.notification, expected ?? undefined, peers[0]?.messageNames.join())
    assert.equal(peers.length, expected === null ? 1 : 2)
    assert.equal(peers[0]?.isClosed, expected !== null)
    assert.equal(near.isUp, true)
    const { sent } = near.session.getStatus().counters
    assert.equal(sent.notification, expected === null ? 0 : 1)
  })
}

test('a BGP session waits 10 s for an OPEN at first, up to 60 s later, and retries with backoff', async () => {
  const sim = new BgpSessionSimulation()
  const { near, peers } = await startWithScriptedPeer(sim, () => {})
  await sim.clock.advance(11_000)
  assert.deepEqual([peers[0]?.notification, peers.length], ['4/0', 2])
  await sim.clock.advance(60 * MINUTE_MS)
  assert.deepEqual(
    near.log.slice(0, 5),
    [10, 20, 40, 60, 60].map((seconds) => `failed: no OPEN within ${seconds} s`),
  )
  assert.ok(peers.length < 31, `${peers.length} attempts`)
  const retryDelays = near.dials.slice(1).map((at, before) => at - (near.dials[before] ?? 0))
  assert.ok(
    (retryDelays.at(-1) ?? 0) > 150,
    'the last retry interval must be the 2 min backoff plus the 1 min OPEN timeout',
  )
  assert.ok(peers.filter(({ isClosed }) => !isClosed).length <= 1)
})

test('a BGP session waits 10 s for an OPEN again after it was up, even if other attempts have failed since', async () => {
  const sim = new BgpSessionSimulation()
  const { near } = await startWithScriptedPeer(sim, (peer, nth) => {
    if (nth === 2) peer.sendHandshake()
    if (nth >= 2 && nth <= 5) peer.sendMessages(endOfRib, PEER_OPEN)
  })
  await sim.clock.advance(55_000)
  assert.ok(near.log.includes('up'))
  assert.deepEqual(near.log.filter((line) => line.includes('no OPEN')).slice(0, 2), [
    'failed: no OPEN within 10 s',
    'failed: no OPEN within 10 s',
  ])
})

test('a BGP session expires the hold timer if the peer sends nothing after its OPEN', async () => {
  const sim = new BgpSessionSimulation()
  const { near, peers } = await startWithScriptedPeer(sim, (peer) =>
    peer.sendMessages({ ...PEER_OPEN, holdSeconds: 9 }),
  )
  await sim.clock.advance(9500)
  assert.equal(near.log[0], 'failed: hold time expired: no message received from the peer for 9 s')
  assert.equal(peers[0]?.notification, '4/0')
})

test('a BGP session reads pending data after a process stall before expiring the hold timer', async () => {
  const sim = new BgpSessionSimulation()
  const { near } = await startWithScriptedPeer(sim, (peer) => {
    peer.sendHandshake({ ...PEER_OPEN, holdSeconds: 9 })
    peer.keepAlive(sim.clock, 2900)
  })
  await sim.waitUntil(() => near.isUp, 1000, 'the session is up')
  for (let stall = 0; stall < 10; stall++) {
    near.process.stop()
    sim.network.suspend(LOCAL_ADDRESS)
    await sim.clock.advance(9500)
    near.process.continue()
    sim.network.resume(LOCAL_ADDRESS)
    await sim.clock.advance(3000)
  }
  assert.deepEqual(near.log, ['up'])
})

test('a BGP session closes after 8 minutes if the peer sends but never reads (RFC 9687)', async () => {
  const sim = new BgpSessionSimulation()
  const { near } = await startWithScriptedPeer(
    sim,
    (peer) => {
      peer.sendHandshake()
      peer.keepAlive(sim.clock, 30_000)
    },
    { neverReads: true },
  )
  await sim.waitUntil(() => near.isUp, 5000, 'the session is up')

  // The speaker writes until the send buffer is full.
  const codecOptions = near.negotiated?.codecOptions
  assert.ok(codecOptions)
  const bytes = encodeBgpMessage(endOfRib, codecOptions)
  let [written, canWrite] = [0, true]
  while (canWrite && written < 1_000_000) {
    canWrite = near.send(bytes)
    written += bytes.length
  }
  assert.ok(written < 1_000_000, 'send() must signal backpressure')
  assert.ok(near.session.getStatus().waitingBytes > 0)

  await sim.clock.advance(7 * MINUTE_MS)
  assert.deepEqual(near.log, ['up'])

  await sim.waitUntil(() => !near.isUp, 2 * MINUTE_MS, 'the session closes')
  assert.equal(near.log[1], 'down: send hold timer expired: the peer has read nothing for 480 s')
})

test('a BGP session stays up with a peer that never reads if there is nothing to send', async () => {
  const sim = new BgpSessionSimulation()
  const { near } = await startWithScriptedPeer(
    sim,
    (peer) => {
      peer.sendHandshake({ ...PEER_OPEN, holdSeconds: 0 })
    },
    { neverReads: true },
  )
  await sim.clock.advance(60 * MINUTE_MS)
  assert.deepEqual([near.log, near.isUp], [['up'], true])
})

test('a BGP session backs off and counts flaps when the peer sends a malformed UPDATE after every reconnect', async () => {
  const sim = new BgpSessionSimulation()
  const { near, peers } = await startWithScriptedPeer(
    sim,
    afterEstablished((peer) => peer.sendRaw(BROKEN_UPDATE)),
  )
  await sim.clock.advance(60 * MINUTE_MS)
  assert.ok(peers.length > 20 && peers.length < 60, `${peers.length} sessions in an hour`)
  const view = near.session.getStatus()
  assert.ok(view.flaps > 20, `${view.flaps}`)
  assert.equal(view.counters.downs, view.counters.malformed)
  assert.match(view.lastError?.reason ?? '', /^received a malformed message: /)
  const retryDelays = near.dials.slice(1).map((at, before) => at - (near.dials[before] ?? 0))
  for (const [at, wait] of retryDelays.entries()) {
    const maxWait = at === 0 ? 0 : Math.min(2 ** (at - 1), 120)
    assert.ok(wait >= 0.75 * maxWait && wait <= maxWait + 0.1, `wait ${at}: ${wait} s`)
  }
})

test('a BGP session also backs off when each flap has a different cause', async () => {
  const sim = new BgpSessionSimulation()
  const { peers } = await startWithScriptedPeer(sim, (peer, nth) => {
    peer.sendHandshake()
    if (nth % 3 === 0) peer.sendRaw(BROKEN_UPDATE)
    else if (nth % 3 === 1) {
      peer.sendMessages({ type: 'notification', code: 6, subcode: 4, data: new Uint8Array(0), reason: '' })
    } else peer.destroy()
  })
  await sim.clock.advance(60 * MINUTE_MS)
  assert.ok(peers.length < 60, `${peers.length} sessions in an hour`)
})

test('a BGP session falls back to an OPEN without capabilities after the peer has rejected them for a minute', async () => {
  const sim = new BgpSessionSimulation()
  const { near, peers } = await startWithScriptedPeer(sim, (peer) => {
    sim.clock.after(100, () => {
      const [open] = peer.receivedMessages
      if (open?.type === 'open' && open.capabilities.length === 0) {
        peer.sendHandshake({ ...PEER_OPEN, capabilities: [] })
      } else peer.sendMessages({ type: 'notification', code: 2, subcode: 4, data: new Uint8Array(0), reason: '' })
    })
  })
  await sim.waitUntil(() => near.isUp, 75_000, 'the session is up')
  const opens = peers.slice(-2).map(({ receivedMessages }) => receivedMessages[0])
  assert.deepEqual(
    opens.map((open) => (open?.type === 'open' ? open.capabilities.length > 0 : null)),
    [true, false],
  )
  assert.deepEqual([near.negotiated?.codecOptions.fourOctetAs, near.session.getStatus().families], [false, ['ipv4']])
})

test('a BGP session closes when the peer half-closes the TCP connection', async () => {
  const sim = new BgpSessionSimulation()
  const { near, peers } = await startWithScriptedPeer(
    sim,
    afterEstablished((peer) => sim.clock.after(1000, () => peer.end())),
  )
  await sim.clock.advance(1500)
  assert.deepEqual(near.log.slice(0, 2), ['up', 'down: the peer has closed the connection'])
  assert.equal(peers[0]?.isClosed, true)
})

test('a stopped BGP session drops the connection after 2 s if the peer keeps sending instead of closing', async () => {
  const sim = new BgpSessionSimulation()
  const { near, peers } = await startWithScriptedPeer(
    sim,
    afterEstablished(() => {}),
    { neverReads: true },
  )
  await sim.waitUntil(() => near.isUp, 1000, 'the session is up')
  near.session.stop({ kind: 'removed', text: '' })
  const goneAt = near.session.waitForClose().then(() => sim.nowSeconds())
  const stoppedAt = sim.nowSeconds()
  for (let at = 0; at < 30; at++) {
    peers[0]?.sendRaw(Buffer.alloc(10_000, 0xff))
    await sim.clock.advance(100)
  }
  assert.equal(Math.round((await goneAt) - stoppedAt), 2)
  assert.deepEqual([near.updates, near.log], [[], ['up', 'down: the peer was removed from the configuration']])
})

test('a stopped or Established BGP session rejects incoming connections with a NOTIFICATION', async () => {
  const sim = new BgpSessionSimulation()
  const speaker = await BgpSessionHost.create(sim, {
    address: LOCAL_ADDRESS,
    peer: PEER_ADDRESS,
    config: { ...LOCAL_SESSION_CONFIG, passive: true },
    listens: true,
  })
  const host = sim.network.addHost(PEER_ADDRESS)
  const dial = async (): Promise<ScriptedBgpPeer> => {
    const dialled = host.connectStream({ address: LOCAL_ADDRESS, port: 179 }, { timeoutMs: 1000 })
    await sim.clock.advance(10)
    return new ScriptedBgpPeer(await dialled)
  }

  // The session has not started yet.
  const early = await dial()
  await sim.clock.advance(10)
  assert.deepEqual([early.messageNames, early.isClosed], [['notification 6/5'], true])

  speaker.session.start()
  const first = await dial()
  first.sendHandshake()
  await sim.clock.advance(10)
  assert.equal(speaker.isUp, true)

  // The session is Established now.
  const second = await dial()
  second.sendHandshake()
  await sim.clock.advance(10)
  assert.deepEqual([second.messageNames, second.isClosed], [['open', 'notification 6/7'], true])

  const silent = await dial()
  await sim.clock.advance(MINUTE_MS + 10)
  assert.equal(silent.notification, '4/0')

  assert.deepEqual([speaker.isUp, speaker.log], [true, ['up']])
})

test('a BGP session keeps at most 8 sockets open when a peer connects repeatedly and never closes', async () => {
  const sim = new BgpSessionSimulation()
  const config = { ...LOCAL_SESSION_CONFIG, passive: true }
  const { session } = await BgpSessionHost.create(sim, { address: LOCAL_ADDRESS, peer: PEER_ADDRESS, config })
  const open = new Map<number, StreamListener | null>()
  const dial = (id: number): BgpStream => {
    open.set(id, null)
    return {
      remote: { address: PEER_ADDRESS, port: id },
      listen: (listener) => open.set(id, listener),
      write: () => true,
      bufferedBytes: 0,
      end() {},
      destroy() {
        const listener = open.get(id)
        open.delete(id)
        sim.clock.after(0, () => listener?.onClose(null))
      },
    }
  }

  for (const isStarted of [false, true]) {
    if (isStarted) session.start()
    for (let id = 0; id < 10_000; id++) session.accept(dial(id))
    assert.ok(open.size > 0 && open.size <= 8, `${open.size} sockets`)
    await sim.clock.advance(3 * MINUTE_MS)
    assert.equal(open.size, 0)
  }
})

test('a BGP session survives randomly corrupted messages and eventually re-establishes', async () => {
  for (let seed = 1; seed <= 200; seed++) {
    const sim = new BgpSessionSimulation(seed)
    const validBytes = Buffer.concat([PEER_OPEN, keepalive, endOfRib, keepalive].map(encodeTestMessage))
    const { near, peers } = await startWithScriptedPeer(sim, (peer, nth) => {
      if (nth > 3) {
        peer.sendHandshake()
        peer.keepAlive(sim.clock, 30_000)
      } else {
        const bytes = Buffer.from(validBytes)
        for (let flips = 1 + Math.floor(sim.random() * 3); flips > 0; flips--) {
          bytes[Math.floor(sim.random() * bytes.length)] = Math.floor(sim.random() * 256)
        }
        peer.sendRaw(bytes.subarray(0, Math.ceil(sim.random() * 2 * bytes.length)))
      }
    })

    await sim.clock.advance(10 * MINUTE_MS)
    assert.ok(near.dials.length < 12, `seed ${seed}: ${near.dials.length} dials`)
    assert.equal(peers.filter(({ isClosed }) => !isClosed).length <= 1, true, `seed ${seed}`)
    assert.ok(near.isUp, `seed ${seed}: ${near.log.join('\n')}`)
  }
})
