// SPDX-License-Identifier: Apache-2.0
/** Contract tests for TCP streams in the `Network` interface. */
import assert from 'node:assert/strict'
import type { ByteStream } from '../../src/lib/sockets.ts'
import {
  bytesOf,
  connected,
  echo,
  FAR,
  FAR6,
  fails,
  Listening,
  listeningPair,
  NEAR,
  NEAR6,
  noFault,
  type On,
} from './sockets-bench.ts'

export function connections(on: On): void {
  for (const [near, far] of [
    [NEAR, FAR],
    [NEAR6, FAR6],
  ] as const) {
    on(`a TCP stream to ${far} carries data both ways and exposes the remote addresses`, async (bench) => {
      const pair = await connected(bench, [near, far])
      assert.deepEqual(pair.near.remote, pair.server.local)
      assert.equal(pair.far.remote.address.includes(':'), near.includes(':'))
      assert.ok(pair.far.remote.port > 1023)
      const ends = { near: new Listening(pair.near), far: new Listening(pair.far) }
      pair.near.write(bytesOf('to '))
      pair.near.write(new Uint8Array(0))
      pair.near.write(bytesOf('far'))
      pair.far.write(bytesOf('to near'))
      await bench.until(() => ends.far.bytes === 6 && ends.near.bytes === 7, 'all arrives')
      assert.deepEqual([ends.far.text, ends.near.text], ['to far', 'to near'])
      pair.near.destroy()
      pair.server.close()
      await bench.until(() => ends.near.closed && ends.far.closed, 'both are closed')
    })
  }

  on('a closed listener refuses new connections and leaves accepted ones open', async (bench) => {
    const { near, far, server } = await listeningPair(bench)
    server.close()
    await bench.pass()
    await fails(bench, bench.near.connectStream(server.local, { timeoutMs: 1000 }), 'refused')
    near.stream.write(bytesOf('still here'))
    await bench.until(() => far.bytes === 10, 'it arrives')
    near.stream.destroy()
    await bench.until(() => far.closed, 'it is closed')
  })

  on('an unanswered connect times out and does not complete later', async (bench) => {
    const accepted: ByteStream[] = []
    const local = { address: FAR, port: 0 }
    const onReceived = (stream: ByteStream) => void accepted.push(stream)
    const server = await bench.far.listenStreams({ local, onReceived, onFault: noFault })
    await bench.setCut(true)
    await fails(bench, bench.near.connectStream(server.local, { timeoutMs: 100 }), 'timeout')
    await bench.setCut(false)
    await bench.pass()
    assert.equal(accepted.length, 0)
    server.close()
  })

  on('100 concurrent TCP streams each carry their own data', async (bench) => {
    const local = { address: FAR, port: 0 }
    const server = await bench.far.listenStreams({ local, onReceived: echo, onFault: noFault })
    const dial = () => bench.near.connectStream(server.local, { timeoutMs: 5000 })
    const streams = await bench.settled(Promise.all(Array.from({ length: 100 }, dial)))
    const ends = streams.map((stream, i) => {
      stream.write(bytesOf(`number ${i}`))
      stream.end()
      return new Listening(stream)
    })
    await bench.until(() => ends.every(({ closed }) => closed), 'all streams are closed')
    ends.forEach(({ text, fault }, i) => assert.deepEqual([text, fault], [`number ${i}`, null]))
    server.close()
  })
}

export function endings(on: On): void {
  on('a half-closed stream keeps receiving, and closes without an error once both sides end', async (bench) => {
    const { near, far, server } = await listeningPair(bench)
    near.stream.write(bytesOf('last words'))
    near.stream.end()
    near.stream.end()
    await bench.until(() => far.log.includes('end'), 'the far side receives the end')
    assert.equal(near.stream.write(bytesOf('after the end')), false)
    await bench.pass()
    assert.deepEqual([far.log, far.text, near.log], [['data', 'end'], 'last words', []])
    far.stream.write(Buffer.alloc(100_000, 'y'))
    far.stream.end()
    await bench.until(() => near.closed && far.closed, 'both are closed')
    assert.deepEqual(near.log, ['data', 'end', 'close'])
    assert.deepEqual(far.log, ['data', 'end', 'close'])
    assert.deepEqual([near.bytes, near.fault, far.fault], [100_000, null, null])
    server.close()
  })

  on('data and the end of a stream are buffered until a listener is attached', async (bench) => {
    const { near, far, server } = await connected(bench)
    near.write(bytesOf('early'))
    near.end()
    await bench.pass()
    const [listening, other] = [new Listening(far), new Listening(near)]
    assert.deepEqual(listening.log, [], 'listen() does not call the listener synchronously')
    await bench.until(() => listening.log.includes('end'), 'the end is delivered')
    assert.deepEqual([listening.text, listening.log], ['early', ['data', 'end']])
    far.end()
    await bench.until(() => listening.closed && other.closed, 'both are closed')
    server.close()
  })

  on('destroy() closes the local side cleanly and gives the peer a connection error', async (bench) => {
    const { near, far, server } = await listeningPair(bench)
    near.stream.destroy()
    near.stream.destroy()
    assert.deepEqual(near.log, [], 'onClose is not called before destroy() returns')
    assert.equal(near.stream.write(bytesOf('nobody there')), false)
    near.stream.end()
    await bench.until(() => near.closed && far.closed, 'both are closed')
    assert.equal(near.fault, null)
    assert.match(far.fault?.message ?? '', /broke/)
    assert.deepEqual(far.log, ['close'])
    server.close()
  })

  on('a reset is delivered to a peer that attaches its listener later', async (bench) => {
    const { near, far, server } = await connected(bench)
    near.destroy()
    await bench.pass()
    const listening = new Listening(far)
    await bench.until(() => listening.closed, 'it is closed')
    assert.match(listening.fault?.message ?? '', /broke/)
    server.close()
  })

  on('destroy() inside onData stops further data', async (bench) => {
    const { near, far, server } = await listeningPair(bench)
    far.onBytes = () => far.stream.destroy()
    for (let i = 0; i < 100; i++) near.stream.write(Buffer.alloc(10_000, 'z'))
    await bench.until(() => near.closed && far.closed, 'both are closed')
    assert.deepEqual(far.log, ['data', 'close'])
    assert.ok(far.bytes < 1_000_000)
    assert.match(near.fault?.message ?? '', /broke/)
    server.close()
  })

  on('destroy() inside onData also discards data that was buffered before listen()', async (bench) => {
    const { near, far, server } = await connected(bench)
    for (let i = 0; i < 5; i++) {
      near.write(Buffer.alloc(100, `${i}`))
      await bench.pass()
    }
    let heard = 0
    let closed = false
    far.listen({
      onData: () => {
        heard++
        far.destroy()
      },
      onEnd: () => assert.fail('no end was sent'),
      onClose: () => {
        closed = true
      },
    })
    await bench.until(() => closed, 'it is closed')
    assert.equal(heard, 1)
    server.close()
  })

  on('destroy() after end() closes both sides however much data is pending', async (bench) => {
    for (const size of [0, 10, 8_000_000]) {
      const { near, far, server } = await listeningPair(bench)
      near.stream.write(Buffer.alloc(size))
      near.stream.end()
      near.stream.destroy()
      await bench.until(() => near.closed, 'near is closed')
      assert.equal(near.fault, null)
      far.stream.write(bytesOf('anybody there?'))
      await bench.until(() => far.closed || far.log.includes('end'), 'the far side sees the stream end')
      far.stream.destroy()
      await bench.until(() => far.closed, 'far is closed')
      server.close()
    }
  })
}

export function pressure(on: On): void {
  on('write() signals backpressure when the peer does not read, and loses no data', async (bench) => {
    const { near, far, server } = await connected(bench)
    const listening = new Listening(near)
    const chunk = Buffer.alloc(100_000, 'c')
    let written = 0
    while (near.bufferedBytes < 1_000_000 && written < 100_000_000) {
      near.write(chunk)
      written += chunk.length
      if (written % 5_000_000 === 0) await bench.pass()
    }
    assert.ok(near.bufferedBytes >= 1_000_000, 'the stream accepts data without limit')
    assert.equal(near.write(chunk), false)
    near.end()
    const other = new Listening(far)
    await bench.until(() => other.log.includes('end'), 'all data is received')
    assert.equal(other.bytes, written + chunk.length)
    assert.equal(near.bufferedBytes, 0)
    far.end()
    await bench.until(() => listening.closed && other.closed, 'both are closed')
    assert.deepEqual([listening.fault, other.fault], [null, null])
    server.close()
  })

  on('write() accepts a small chunk without backpressure', async (bench) => {
    const { near, far, server } = await listeningPair(bench)
    assert.equal(near.stream.write(bytesOf('little')), true)
    await bench.until(() => far.bytes === 6, 'it arrives')
    assert.equal(near.stream.bufferedBytes, 0)
    far.stream.destroy()
    await bench.until(() => near.closed, 'it is closed')
    assert.equal(near.stream.bufferedBytes, 0)
    server.close()
  })

  on('data written during a network partition arrives in order once it heals', async (bench) => {
    const { near, far, server } = await listeningPair(bench)
    near.stream.write(bytesOf('one '))
    await bench.until(() => far.bytes === 4, 'the first arrives')
    await bench.setCut(true)
    near.stream.write(bytesOf('two '))
    near.stream.write(bytesOf('three'))
    await bench.pass()
    assert.equal(far.bytes, 4)
    await bench.setCut(false)
    await bench.until(() => far.bytes === 13, 'the rest arrives')
    assert.equal(far.text, 'one two three')
    near.stream.destroy()
    await bench.until(() => far.closed, 'it is closed')
    server.close()
  })
}
