// SPDX-License-Identifier: Apache-2.0
/** Client for BIRD's control socket. A request over the socket takes a fraction of the time needed to start birdc. */
import { createConnection, type Socket } from 'node:net'

/** The last line of a response has a space after its status code. */
const ANSWERED = /^\d{4} .*\n/m

export class BirdControl {
  readonly #socket: Socket
  #text = ''
  #onAnswer: ((text: string) => void) | null = null

  /** Use `open` instead of calling the constructor. */
  constructor(socket: Socket) {
    this.#socket = socket
    socket.setEncoding('utf8').on('data', (text: string) => this.#take(text))
  }

  /** Connects to the control socket and reads the greeting. Rejects if BIRD is not listening at `path` yet. */
  static async open(path: string): Promise<BirdControl> {
    const socket = createConnection(path)
    await new Promise<void>((resolve, reject) => {
      socket.once('connect', resolve)
      socket.once('error', reject)
    })
    const control = new BirdControl(socket)
    await control.#answer()
    return control
  }

  /** Sends a command to BIRD and returns the response. Only one command may be in flight at a time. */
  async ask(question: string): Promise<string> {
    const answer = this.#answer()
    this.#socket.write(`${question}\n`)
    return await answer
  }

  close(): void {
    this.#socket.destroy()
  }

  #answer(): Promise<string> {
    const { promise, resolve } = Promise.withResolvers<string>()
    this.#onAnswer = resolve
    this.#take('')
    return promise
  }

  #take(text: string): void {
    this.#text += text
    if (!this.#onAnswer || !ANSWERED.test(this.#text)) return
    const [answer, resolve] = [this.#text, this.#onAnswer]
    this.#text = ''
    this.#onAnswer = null
    resolve(answer)
  }
}
