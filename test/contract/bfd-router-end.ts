// SPDX-License-Identifier: Apache-2.0
/**
 * Child process that runs a BFD fast path for bfd-router-kernel.ts. Each line on stdin is a JSON array of a method name
 * and its arguments, and the result is printed as a JSON line. The extra method "strange" sends raw datagrams that the
 * fast path would never send. The process exits when stdin closes.
 */
import { createSocket } from 'node:dgram'
import { createInterface } from 'node:readline'
import type { BfdArrival } from '../../src/lib/bfd-reflex.ts'
import { openBfdReflex } from '../../src/os/bfd-reflex.ts'

const reflex = openBfdReflex({ lateMs: 0 })
const told: BfdArrival[] = []
reflex.listen({
  onPacket: (arrival) => told.push(arrival),
  onSilence: () => undefined,
  onPaused: () => undefined,
})

type Strange = Readonly<{ to: string; port: number; from: string; ttl: number; bytes: Uint8Array; times: number }>

async function strange({ to, port, from, ttl, bytes, times }: Strange): Promise<void> {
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

const extra: Record<string, (...args: never[]) => unknown> = { strange, told: () => told }

for await (const line of createInterface({ input: process.stdin })) {
  const [method, ...args] = JSON.parse(line, (_, value) =>
    value?.hex === undefined ? value : Buffer.from(value.hex, 'hex'),
  )
  const call = extra[method] ?? Reflect.get(reflex, method).bind(reflex)
  const answer = (await call(...args)) ?? null
  const text = JSON.stringify(answer, (_, value) =>
    value?.type === 'Buffer' ? { hex: Buffer.from(value.data).toString('hex') } : value,
  )
  process.stdout.write(`${text}\n`)
}
reflex.close()
