// SPDX-License-Identifier: Apache-2.0
/** Contract tests for binding sockets and for UDP datagrams in the `Network` interface. */
import assert from 'node:assert/strict'
import {
  assertNetworkError,
  bindRecordingSocket,
  type DefineSocketsTest,
  FAR_IPV4,
  FAR_IPV6,
  failOnError,
  NEAR_IPV4,
  NEAR_IPV6,
  NON_LOCAL_ADDRESS,
  toLatin1Bytes,
} from './sockets-fixture.ts'

export function defineBindTests(defineTest: DefineSocketsTest): void {
  defineTest(
    'binding assigns an ephemeral port for port 0 and rejects a port that is in use until it is closed',
    async (fixture) => {
      const udp = await bindRecordingSocket(fixture.near, NEAR_IPV4)
      const listener = { local: { address: NEAR_IPV4, port: 0 }, onReceived: () => undefined, onError: failOnError }
      const tcp = await fixture.near.listenStreams(listener)
      for (const { local } of [udp, tcp]) {
        assert.ok(local.address === NEAR_IPV4 && local.port > 1023, JSON.stringify(local))
      }
      for (const address of [NEAR_IPV4, '0.0.0.0']) {
        await assertNetworkError(fixture, bindRecordingSocket(fixture.near, address, udp.local.port), 'addressInUse')
        const local = { address, port: tcp.local.port }
        await assertNetworkError(fixture, fixture.near.listenStreams({ ...listener, local }), 'addressInUse')
      }
      udp.close()
      tcp.close()
      await fixture.waitForDelivery()
      ;(await bindRecordingSocket(fixture.near, NEAR_IPV4, udp.local.port)).close()
      ;(await fixture.near.listenStreams({ ...listener, local: tcp.local })).close()
    },
  )

  defineTest('binding rejects non-local and malformed addresses without a DNS lookup', async (fixture) => {
    for (const address of [NON_LOCAL_ADDRESS, '2001:db8::77', 'localhost', '', '127.0.0.1.']) {
      await assertNetworkError(fixture, bindRecordingSocket(fixture.near, address), 'noAddress')
      const local = { address, port: 0 }
      const listener = { local, onReceived: () => undefined, onError: failOnError }
      await assertNetworkError(fixture, fixture.near.listenStreams(listener), 'noAddress')
    }
    for (const address of ['localhost', '', '127.0.0.1.']) {
      await assertNetworkError(
        fixture,
        fixture.near.connectStream({ address, port: 80 }, { timeoutMs: 1000 }),
        'noAddress',
      )
    }
  })

  defineTest('the IPv4 and IPv6 wildcard addresses share a port and each receives only its family', async (fixture) => {
    const ipv4Socket = await bindRecordingSocket(fixture.far, '0.0.0.0')
    const ipv6Socket = await bindRecordingSocket(fixture.far, '::', ipv4Socket.local.port)
    const { port } = ipv4Socket.local
    const [near, near6] = [
      await bindRecordingSocket(fixture.near, NEAR_IPV4),
      await bindRecordingSocket(fixture.near, NEAR_IPV6),
    ]
    near.send({ address: FAR_IPV4, port }, toLatin1Bytes('four'))
    near6.send({ address: FAR_IPV6, port }, toLatin1Bytes('six'))
    await fixture.waitUntil(() => ipv4Socket.received.length + ipv6Socket.received.length >= 2, 'both arrive')
    assert.deepEqual(ipv4Socket.received, [{ text: 'four', from: near.local }])
    assert.deepEqual(ipv6Socket.received, [{ text: 'six', from: near6.local }])
    for (const socket of [ipv4Socket, ipv6Socket, near, near6]) socket.close()
  })
}

export function defineDatagramTests(defineTest: DefineSocketsTest): void {
  for (const [from, to] of [
    [NEAR_IPV4, FAR_IPV4],
    [NEAR_IPV6, FAR_IPV6],
  ] as const) {
    defineTest(`a datagram from ${from} arrives with its source address and can be replied to`, async (fixture) => {
      const [near, far] = [await bindRecordingSocket(fixture.near, from), await bindRecordingSocket(fixture.far, to)]
      near.send(far.local, toLatin1Bytes('ping'))
      await fixture.waitUntil(() => far.received.length > 0, 'it arrives')
      assert.deepEqual(far.received, [{ text: 'ping', from: near.local }])
      far.send(near.local, toLatin1Bytes('pong'))
      await fixture.waitUntil(() => near.received.length > 0, 'the reply arrives')
      assert.deepEqual(near.received, [{ text: 'pong', from: far.local }])
      for (const socket of [near, far]) socket.close()
    })
  }

  defineTest(
    'empty and maximum-size datagrams arrive, and an oversized one is dropped without an error',
    async (fixture) => {
      const [near, far] = [
        await bindRecordingSocket(fixture.near, NEAR_IPV4),
        await bindRecordingSocket(fixture.far, FAR_IPV4),
      ]
      for (const size of [0, 1, 1400, 65_508, 65_507, 2]) near.send(far.local, Buffer.alloc(size, 'x'))
      await fixture.waitUntil(() => far.received.at(-1)?.text === 'xx', 'the last arrives')
      assert.deepEqual(
        far.received.map(({ text }) => text.length),
        [0, 1, 1400, 65_507, 2],
      )
      for (const socket of [near, far]) socket.close()
    },
  )

  defineTest('a datagram to an invalid or unreachable destination is dropped without an error', async (fixture) => {
    const [near, far] = [
      await bindRecordingSocket(fixture.near, NEAR_IPV4),
      await bindRecordingSocket(fixture.far, FAR_IPV4),
    ]
    const { port } = far.local
    for (const address of [FAR_IPV6, '', 'localhost', '127.0.0.2.', '300.0.0.1', '255.255.255.255', 'a\0b', '%']) {
      near.send({ address, port }, toLatin1Bytes('nowhere'))
    }
    for (const invalidPort of [0, -1, 65_536, 1.5, Number.NaN]) {
      near.send({ address: FAR_IPV4, port: invalidPort }, toLatin1Bytes('nowhere'))
    }
    near.send({ address: FAR_IPV4, port: 1 }, toLatin1Bytes('nobody listens'))
    near.send({ address: '', port: near.local.port }, toLatin1Bytes('no address is not our own'))
    await fixture.waitForDelivery()
    near.send(far.local, toLatin1Bytes('here'))
    await fixture.waitUntil(() => far.received.length > 0, 'the next one arrives')
    assert.deepEqual(
      [...near.received, ...far.received].map(({ text }) => text),
      ['here'],
    )
    for (const socket of [near, far]) socket.close()
  })

  defineTest(
    '100 datagrams sent from one reused buffer arrive intact and only at their destination',
    async (fixture) => {
      const [near, far] = [
        await bindRecordingSocket(fixture.near, NEAR_IPV4),
        await bindRecordingSocket(fixture.far, FAR_IPV4),
      ]
      const bystander = await bindRecordingSocket(fixture.near, NEAR_IPV4)
      const buffer = Buffer.alloc(4)
      for (let i = 0; i < 100; i++) {
        buffer.writeUInt32BE(i)
        near.send(far.local, buffer)
      }
      near.send({ address: FAR_IPV4, port: bystander.local.port }, buffer)
      await fixture.waitUntil(() => far.received.length === 100, 'all arrive')
      const values = far.received.map(({ text }) => toLatin1Bytes(text).readUInt32BE())
      assert.deepEqual(
        values.toSorted((a, b) => a - b),
        Array.from({ length: 100 }, (_, i) => i),
      )
      await fixture.waitForDelivery()
      assert.deepEqual(bystander.received, [])
      for (const socket of [near, far, bystander]) socket.close()
    },
  )

  defineTest('a closed UDP socket neither sends nor receives, and close() is idempotent', async (fixture) => {
    const [near, far] = [
      await bindRecordingSocket(fixture.near, NEAR_IPV4),
      await bindRecordingSocket(fixture.far, FAR_IPV4),
    ]
    near.send(far.local, toLatin1Bytes('before'))
    await fixture.waitUntil(() => far.received.length > 0, 'it arrives')
    near.send(far.local, toLatin1Bytes('too late'))
    far.close()
    far.close()
    await fixture.waitForDelivery()
    far.send(near.local, toLatin1Bytes('from the closed one'))
    await fixture.waitForDelivery()
    assert.deepEqual([far.received.length, near.received.length], [1, 0])
    near.close()
  })
}
