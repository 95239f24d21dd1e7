// SPDX-License-Identifier: Apache-2.0
/** Client for BIRD's control socket. A request over the socket takes a fraction of the time needed to start birdc. */
import { createConnection, type Socket } from 'node:net'

/** The last line of a response has a space after its status code. */
const LAST_RESPONSE_LINE = /^\d{4} .*\n/m

export class BirdControlClient {
  readonly #socket: Socket
  #buffer = ''
  #onResponse: ((text: string) => void) | null = null

  /** Use `open` instead of calling the constructor. */
  constructor(socket: Socket) {
    this.#socket = socket
    socket.setEncoding('utf8').on('data', (text: string) => this.#onData(text))
  }

  /** Connects to the control socket and reads the greeting. Rejects if BIRD is not listening at `path` yet. */
  static async open(path: string): Promise<BirdControlClient> {
    const socket = createConnection(path)
    await new Promise<void>((resolve, reject) => {
      socket.once('connect', resolve)
      socket.once('error', reject)
    })
    const control = new BirdControlClient(socket)
    await control.#readResponse()
    return control
  }

  /** Sends a command to BIRD and returns the response. Only one command may be in flight at a time. */
  async runCommand(command: string): Promise<string> {
    const response = this.#readResponse()
    this.#socket.write(`${command}\n`)
    return await response
  }

  close(): void {
    this.#socket.destroy()
  }

  #readResponse(): Promise<string> {
    const { promise, resolve } = Promise.withResolvers<string>()
    this.#onResponse = resolve
    this.#onData('')
    return promise
  }

  #onData(text: string): void {
    this.#buffer += text
    if (!this.#onResponse || !LAST_RESPONSE_LINE.test(this.#buffer)) return
    const [response, resolve] = [this.#buffer, this.#onResponse]
    this.#buffer = ''
    this.#onResponse = null
    resolve(response)
  }
}
