// SPDX-License-Identifier: Apache-2.0
/**
 * Scripted BGP peer that sends arbitrary, possibly malformed bytes. Its argument is a JSON list of scripts, and it
 * listens on one port per script. It prints each outcome as a JSON line.
 */
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'

export type MalformedPeerScript = Readonly<{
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
 * Type `notification` means that a NOTIFICATION arrived.
 */
export type MalformedPeerOutcome = Readonly<{ name: string; atMs: number }> &
  (
    | Readonly<{ type: 'connected' | 'established' | 'refreshed' | 'closed' }>
    | Readonly<{ type: 'notification'; code: number; subcode: number }>
  )

const [OPEN, UPDATE, NOTIFICATION, KEEPALIVE] = [1, 2, 3, 4]
const HEADER_BYTES = 19
/** Size of an End-of-RIB marker: an UPDATE with only two zero length fields. */
const END_OF_RIB_BYTES = 23
const MARKER = 'ff'.repeat(16)
const KEEPALIVE_MESSAGE = Buffer.from(`${MARKER}001304`, 'hex')
/** ROUTE-REFRESH for IPv4 unicast. */
const REFRESH_MESSAGE = Buffer.from(`${MARKER}00170500010001`, 'hex')

class ScriptedConnection {
  readonly #script: MalformedPeerScript
  readonly #socket: Socket
  #phase: 'opening' | 'receiving' | 'asked' = 'opening'
  #buffered: Buffer = Buffer.alloc(0)

  constructor(script: MalformedPeerScript, socket: Socket) {
    this.#script = script
    this.#socket = socket
    socket.on('data', (bytes: Buffer) => this.#onData(bytes))
    socket.on('error', () => {}) // A `close` event follows.
    socket.on('close', () => printOutcome(script, { type: 'closed' }))
    printOutcome(script, { type: 'connected' })
    socket.write(Buffer.from(script.open, 'hex'))
  }

  #onData(bytes: Buffer): void {
    this.#buffered = Buffer.concat([this.#buffered, bytes])
    while (this.#buffered.length >= HEADER_BYTES) {
      const length = this.#buffered.readUInt16BE(16)
      if (this.#buffered.length < length) return
      this.#onMessage(this.#buffered.subarray(0, length))
      this.#buffered = this.#buffered.subarray(length)
    }
  }

  #onMessage(message: Buffer): void {
    const type = message[18]
    if (type === OPEN) this.#socket.write(KEEPALIVE_MESSAGE)
    else if (type === NOTIFICATION) {
      printOutcome(this.#script, { type: 'notification', code: message[19] ?? 0, subcode: message[20] ?? 0 })
    } else if (type === KEEPALIVE && this.#phase === 'opening') {
      this.#phase = 'receiving'
      printOutcome(this.#script, { type: 'established' })
    } else if (type === UPDATE && this.#phase === 'asked') printOutcome(this.#script, { type: 'refreshed' })
    else if (type === UPDATE && message.length === END_OF_RIB_BYTES) void this.#sendPayload()
  }

  async #sendPayload(): Promise<void> {
    this.#phase = 'asked'
    const { bytes, isDripping = false } = this.#script
    const payload = Buffer.from(bytes, 'hex')
    const segments = isDripping ? Array.from(payload, (byte) => Buffer.of(byte)) : [payload]
    for (const segment of segments) {
      this.#socket.write(segment)
      await setImmediate()
    }
    this.#socket.write(REFRESH_MESSAGE)
  }
}

type OutcomeEvent = MalformedPeerOutcome extends infer T
  ? T extends MalformedPeerOutcome
    ? Omit<T, 'name' | 'atMs'>
    : never
  : never

function printOutcome({ name }: MalformedPeerScript, event: OutcomeEvent): void {
  process.stdout.write(`${JSON.stringify({ name, atMs: Math.round(performance.now()), ...event })}\n`)
}

const scripts: MalformedPeerScript[] = JSON.parse(process.argv[2] ?? '[]')
for (const script of scripts) {
  const server = createServer({ noDelay: true }, (socket) => new ScriptedConnection(script, socket))
  server.listen(script.port, '0.0.0.0')
  await once(server, 'listening')
}
process.stdout.write('ready\n')
