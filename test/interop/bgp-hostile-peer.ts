// SPDX-License-Identifier: Apache-2.0
/**
 * Scripted BGP peer that sends arbitrary, possibly malformed bytes. Its argument is a JSON list of scripts, and it
 * listens on one port per script. It prints each outcome as a JSON line.
 */
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'

export type Script = Readonly<{
  name: string
  port: number
  /** First message to send, in hex. */
  open: string
  /** Bytes to send, in hex, once the session is up and all routes have arrived. Empty if the case tests the OPEN. */
  bytes: string
  /** Send one byte per TCP segment. */
  isDripping?: boolean
}>

/**
 * Event on a scripted connection. Type `answered` means that the session survived and the speaker resent its routes.
 * Type `told` means that a NOTIFICATION arrived.
 */
export type Outcome = Readonly<{ name: string; atMs: number }> &
  (
    | Readonly<{ type: 'connected' | 'established' | 'answered' | 'closed' }>
    | Readonly<{ type: 'told'; code: number; subcode: number }>
  )

const [OPEN, UPDATE, NOTIFICATION, KEEPALIVE] = [1, 2, 3, 4]
const HEADER_BYTES = 19
/** Size of an End-of-RIB marker: an UPDATE with only two zero length fields. */
const END_OF_RIB_BYTES = 23
const MARKER = 'ff'.repeat(16)
const KEEPALIVE_MESSAGE = Buffer.from(`${MARKER}001304`, 'hex')
/** ROUTE-REFRESH for IPv4 unicast. */
const REFRESH_MESSAGE = Buffer.from(`${MARKER}00170500010001`, 'hex')

class Conversation {
  readonly #script: Script
  readonly #socket: Socket
  #stage: 'opening' | 'receiving' | 'asked' = 'opening'
  #rest: Buffer = Buffer.alloc(0)

  constructor(script: Script, socket: Socket) {
    this.#script = script
    this.#socket = socket
    socket.on('data', (bytes) => this.#take(bytes))
    socket.on('error', () => {}) // A `close` event follows.
    socket.on('close', () => tell(script, { type: 'closed' }))
    tell(script, { type: 'connected' })
    socket.write(Buffer.from(script.open, 'hex'))
  }

  #take(bytes: Buffer): void {
    this.#rest = Buffer.concat([this.#rest, bytes])
    while (this.#rest.length >= HEADER_BYTES) {
      const length = this.#rest.readUInt16BE(16)
      if (this.#rest.length < length) return
      this.#hear(this.#rest.subarray(0, length))
      this.#rest = this.#rest.subarray(length)
    }
  }

  #hear(message: Buffer): void {
    const type = message[18]
    if (type === OPEN) this.#socket.write(KEEPALIVE_MESSAGE)
    else if (type === NOTIFICATION) {
      tell(this.#script, { type: 'told', code: message[19] ?? 0, subcode: message[20] ?? 0 })
    } else if (type === KEEPALIVE && this.#stage === 'opening') {
      this.#stage = 'receiving'
      tell(this.#script, { type: 'established' })
    } else if (type === UPDATE && this.#stage === 'asked') tell(this.#script, { type: 'answered' })
    else if (type === UPDATE && message.length === END_OF_RIB_BYTES) void this.#attack()
  }

  async #attack(): Promise<void> {
    this.#stage = 'asked'
    const { bytes, isDripping = false } = this.#script
    const attack = Buffer.from(bytes, 'hex')
    const segments = isDripping ? Array.from(attack, (byte) => Buffer.of(byte)) : [attack]
    for (const segment of segments) {
      this.#socket.write(segment)
      await setImmediate()
    }
    this.#socket.write(REFRESH_MESSAGE)
  }
}

type Event = Outcome extends infer T ? (T extends Outcome ? Omit<T, 'name' | 'atMs'> : never) : never

function tell({ name }: Script, event: Event): void {
  process.stdout.write(`${JSON.stringify({ name, atMs: Math.round(performance.now()), ...event })}\n`)
}

const scripts: Script[] = JSON.parse(process.argv[2] ?? '[]')
for (const script of scripts) {
  const server = createServer({ noDelay: true }, (socket) => new Conversation(script, socket))
  server.listen(script.port, '0.0.0.0')
  await once(server, 'listening')
}
process.stdout.write('ready\n')
