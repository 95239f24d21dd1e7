// SPDX-License-Identifier: Apache-2.0
/** Contract tests for TCP streams in the `Network` interface. */
import assert from 'node:assert/strict'
import type { ByteStream } from '../../../src/net/socket-interfaces.ts'
import {
  assertNetworkError,
  connectRecordedPair,
  connectStreamPair,
  type DefineSocketsTest,
  echoOnce,
  FAR_IPV4,
  FAR_IPV6,
  failOnError,
  NEAR_IPV4,
  NEAR_IPV6,
  StreamRecorder,
  toLatin1Bytes,
} from './sockets-fixture.ts'

export function defineConnectTests(defineTest: DefineSocketsTest): void {
  for (const [near, far] of [
    [NEAR_IPV4, FAR_IPV4],
    [NEAR_IPV6, FAR_IPV6],
  ] as const) {
    defineTest(`a TCP stream to ${far} carries data both ways and exposes the remote addresses`, async (fixture) => {
      const pair = await connectStreamPair(fixture, [near, far])
      assert.deepEqual(pair.near.remote, pair.server.local)
      assert.equal(pair.far.remote.address.includes(':'), near.includes(':'))
      assert.ok(pair.far.remote.port > 1023)
      const ends = { near: new StreamRecorder(pair.near), far: new StreamRecorder(pair.far) }
      pair.near.write(toLatin1Bytes('to '))
      pair.near.write(new Uint8Array(0))
      pair.near.write(toLatin1Bytes('far'))
      pair.far.write(toLatin1Bytes('to near'))
      await fixture.waitUntil(() => ends.far.bytes === 6 && ends.near.bytes === 7, 'all arrives')
      assert.deepEqual([ends.far.text, ends.near.text], ['to far', 'to near'])
      pair.near.destroy()
      pair.server.close()
      await fixture.waitUntil(() => ends.near.closed && ends.far.closed, 'both are closed')
    })
  }

  defineTest('a closed listener refuses new connections and leaves accepted ones open', async (fixture) => {
    const { near, far, server } = await connectRecordedPair(fixture)
    server.close()
    await fixture.waitForDelivery()
    await assertNetworkError(fixture, fixture.near.connectStream(server.local, { timeoutMs: 1000 }), 'refused')
    near.stream.write(toLatin1Bytes('still here'))
    await fixture.waitUntil(() => far.bytes === 10, 'it arrives')
    near.stream.destroy()
    await fixture.waitUntil(() => far.closed, 'it is closed')
  })

  defineTest('an unanswered connect times out and does not complete later', async (fixture) => {
    const accepted: ByteStream[] = []
    const local = { address: FAR_IPV4, port: 0 }
    const onReceived = (stream: ByteStream) => void accepted.push(stream)
    const server = await fixture.far.listenStreams({ local, onReceived, onError: failOnError })
    await fixture.setPartitioned(true)
    await assertNetworkError(fixture, fixture.near.connectStream(server.local, { timeoutMs: 100 }), 'timeout')
    await fixture.setPartitioned(false)
    await fixture.waitForDelivery()
    assert.equal(accepted.length, 0)
    server.close()
  })

  defineTest('100 concurrent TCP streams each carry their own data', async (fixture) => {
    const local = { address: FAR_IPV4, port: 0 }
    const server = await fixture.far.listenStreams({ local, onReceived: echoOnce, onError: failOnError })
    const dial = () => fixture.near.connectStream(server.local, { timeoutMs: 5000 })
    const streams = await fixture.waitForPromise(Promise.all(Array.from({ length: 100 }, dial)))
    const ends = streams.map((stream, i) => {
      stream.write(toLatin1Bytes(`number ${i}`))
      stream.end()
      return new StreamRecorder(stream)
    })
    await fixture.waitUntil(() => ends.every(({ closed }) => closed), 'all streams are closed')
    ends.forEach(({ text, error }, i) => assert.deepEqual([text, error], [`number ${i}`, null]))
    server.close()
  })
}

export function defineCloseTests(defineTest: DefineSocketsTest): void {
  defineTest(
    'a half-closed stream keeps receiving, and closes without an error once both sides end',
    async (fixture) => {
      const { near, far, server } = await connectRecordedPair(fixture)
      near.stream.write(toLatin1Bytes('final data'))
      near.stream.end()
      near.stream.end()
      await fixture.waitUntil(() => far.log.includes('end'), 'the far side receives the end')
      assert.equal(near.stream.write(toLatin1Bytes('after the end')), false)
      await fixture.waitForDelivery()
      assert.deepEqual([far.log, far.text, near.log], [['data', 'end'], 'final data', []])
      far.stream.write(Buffer.alloc(100_000, 'y'))
      far.stream.end()
      await fixture.waitUntil(() => near.closed && far.closed, 'both are closed')
      assert.deepEqual(near.log, ['data', 'end', 'close'])
      assert.deepEqual(far.log, ['data', 'end', 'close'])
      assert.deepEqual([near.bytes, near.error, far.error], [100_000, null, null])
      server.close()
    },
  )

  defineTest('data and the end of a stream are buffered until a listener is attached', async (fixture) => {
    const { near, far, server } = await connectStreamPair(fixture)
    near.write(toLatin1Bytes('early'))
    near.end()
    await fixture.waitForDelivery()
    const [recorder, other] = [new StreamRecorder(far), new StreamRecorder(near)]
    assert.deepEqual(recorder.log, [], 'listen() does not call the listener synchronously')
    await fixture.waitUntil(() => recorder.log.includes('end'), 'the end is delivered')
    assert.deepEqual([recorder.text, recorder.log], ['early', ['data', 'end']])
    far.end()
    await fixture.waitUntil(() => recorder.closed && other.closed, 'both are closed')
    server.close()
  })

  defineTest('destroy() closes the local side cleanly and gives the peer a connection error', async (fixture) => {
    const { near, far, server } = await connectRecordedPair(fixture)
    near.stream.destroy()
    near.stream.destroy()
    assert.deepEqual(near.log, [], 'onClose is not called before destroy() returns')
    assert.equal(near.stream.write(toLatin1Bytes('nobody there')), false)
    near.stream.end()
    await fixture.waitUntil(() => near.closed && far.closed, 'both are closed')
    assert.equal(near.error, null)
    assert.match(far.error?.message ?? '', /connection reset by peer/)
    assert.deepEqual(far.log, ['close'])
    server.close()
  })

  defineTest('a reset is delivered to a peer that attaches its listener later', async (fixture) => {
    const { near, far, server } = await connectStreamPair(fixture)
    near.destroy()
    await fixture.waitForDelivery()
    const recorder = new StreamRecorder(far)
    await fixture.waitUntil(() => recorder.closed, 'it is closed')
    assert.match(recorder.error?.message ?? '', /connection reset by peer/)
    server.close()
  })

  defineTest('destroy() inside onData stops further data', async (fixture) => {
    const { near, far, server } = await connectRecordedPair(fixture)
    far.onBytes = () => far.stream.destroy()
    for (let i = 0; i < 100; i++) near.stream.write(Buffer.alloc(10_000, 'z'))
    await fixture.waitUntil(() => near.closed && far.closed, 'both are closed')
    assert.deepEqual(far.log, ['data', 'close'])
    assert.ok(far.bytes < 1_000_000)
    assert.match(near.error?.message ?? '', /connection reset by peer/)
    server.close()
  })

  defineTest('destroy() inside onData also discards data that was buffered before listen()', async (fixture) => {
    const { near, far, server } = await connectStreamPair(fixture)
    for (let i = 0; i < 5; i++) {
      near.write(Buffer.alloc(100, `${i}`))
      await fixture.waitForDelivery()
    }
    let chunkCount = 0
    let closed = false
    far.listen({
      onData: () => {
        chunkCount++
        far.destroy()
      },
      onEnd: () => assert.fail('no end was sent'),
      onClose: () => {
        closed = true
      },
    })
    await fixture.waitUntil(() => closed, 'it is closed')
    assert.equal(chunkCount, 1)
    server.close()
  })

  defineTest('destroy() after end() closes both sides however much data is pending', async (fixture) => {
    for (const size of [0, 10, 8_000_000]) {
      const { near, far, server } = await connectRecordedPair(fixture)
      near.stream.write(Buffer.alloc(size))
      near.stream.end()
      near.stream.destroy()
      await fixture.waitUntil(() => near.closed, 'near is closed')
      assert.equal(near.error, null)
      far.stream.write(toLatin1Bytes('anybody there?'))
      await fixture.waitUntil(() => far.closed || far.log.includes('end'), 'the far side sees the stream end')
      far.stream.destroy()
      await fixture.waitUntil(() => far.closed, 'far is closed')
      server.close()
    }
  })
}

export function defineBackpressureTests(defineTest: DefineSocketsTest): void {
  defineTest('write() signals backpressure when the peer does not read, and loses no data', async (fixture) => {
    const { near, far, server } = await connectStreamPair(fixture)
    const recorder = new StreamRecorder(near)
    const chunk = Buffer.alloc(100_000, 'c')
    let written = 0
    while (near.bufferedBytes < 1_000_000 && written < 100_000_000) {
      near.write(chunk)
      written += chunk.length
      if (written % 5_000_000 === 0) await fixture.waitForDelivery()
    }
    assert.ok(near.bufferedBytes >= 1_000_000, 'the stream accepts data without limit')
    assert.equal(near.write(chunk), false)
    near.end()
    const other = new StreamRecorder(far)
    await fixture.waitUntil(() => other.log.includes('end'), 'all data is received')
    assert.equal(other.bytes, written + chunk.length)
    assert.equal(near.bufferedBytes, 0)
    far.end()
    await fixture.waitUntil(() => recorder.closed && other.closed, 'both are closed')
    assert.deepEqual([recorder.error, other.error], [null, null])
    server.close()
  })

  defineTest('write() accepts a small chunk without backpressure', async (fixture) => {
    const { near, far, server } = await connectRecordedPair(fixture)
    assert.equal(near.stream.write(toLatin1Bytes('little')), true)
    await fixture.waitUntil(() => far.bytes === 6, 'it arrives')
    assert.equal(near.stream.bufferedBytes, 0)
    far.stream.destroy()
    await fixture.waitUntil(() => near.closed, 'it is closed')
    assert.equal(near.stream.bufferedBytes, 0)
    server.close()
  })

  defineTest('data written during a network partition arrives in order once it heals', async (fixture) => {
    const { near, far, server } = await connectRecordedPair(fixture)
    near.stream.write(toLatin1Bytes('one '))
    await fixture.waitUntil(() => far.bytes === 4, 'the first arrives')
    await fixture.setPartitioned(true)
    near.stream.write(toLatin1Bytes('two '))
    near.stream.write(toLatin1Bytes('three'))
    await fixture.waitForDelivery()
    assert.equal(far.bytes, 4)
    await fixture.setPartitioned(false)
    await fixture.waitUntil(() => far.bytes === 13, 'the rest arrives')
    assert.equal(far.text, 'one two three')
    near.stream.destroy()
    await fixture.waitUntil(() => far.closed, 'it is closed')
    server.close()
  })
}
