// SPDX-License-Identifier: Apache-2.0
/**
 * Child process that runs a BFD fast path for bfd-router-kernel.test.ts. Each line on stdin is a JSON array of a method name
 * and its arguments, and the result is printed as a JSON line. The extra method "strange" sends raw datagrams that the
 * fast path would never send. The process exits when stdin closes.
 */
import { createSocket } from 'node:dgram'
import { createInterface } from 'node:readline'
import type { BfdReceivedPacket } from '../../../src/net/bfd-fast-path.ts'
import { startBfdFastPath } from '../../../src/os/bfd-fast-path.ts'

const fastPath = startBfdFastPath({ lateMs: 0 })
const received: BfdReceivedPacket[] = []
fastPath.listen({
  onPacket: (arrival) => received.push(arrival),
  onDetectionTimeout: () => undefined,
  onPaused: () => undefined,
})

type RawDatagramSpec = Readonly<{
  to: string
  port: number
  from: string
  ttl: number
  bytes: Uint8Array
  times: number
}>

async function sendRawDatagrams({ to, port, from, ttl, bytes, times }: RawDatagramSpec): Promise<void> {
  const socket = createSocket(to.includes(':') ? 'udp6' : 'udp4')
  await new Promise<void>((resolve) => socket.bind({ address: from }, resolve))
  socket.setTTL(ttl)
  const sent = Array.from(
    { length: times },
    () => new Promise<void>((resolve) => socket.send(bytes, port, to, () => resolve())),
  )
  await Promise.all(sent)
  socket.close()
}

const extraMethods: Record<string, (...args: never[]) => unknown> = {
  sendRaw: sendRawDatagrams,
  listReceived: () => received,
}

for await (const line of createInterface({ input: process.stdin })) {
  const [method, ...args] = JSON.parse(line, (_, value) =>
    value?.hex === undefined ? value : Buffer.from(value.hex, 'hex'),
  )
  const call = extraMethods[method] ?? Reflect.get(fastPath, method).bind(fastPath)
  const result = (await call(...args)) ?? null
  const text = JSON.stringify(result, (_, value) =>
    value?.type === 'Buffer' ? { hex: Buffer.from(value.data).toString('hex') } : value,
  )
  process.stdout.write(`${text}\n`)
}
fastPath.close()
