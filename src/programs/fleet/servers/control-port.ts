// SPDX-License-Identifier: Apache-2.0
/** Connects to the control port of a Pod of PowerDNS or HAProxy, by TLS with a certificate on both sides. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect, createSecureContext, type SecureContext, type TLSSocket } from 'node:tls'
import { CONTROL_NAME } from '../../../lib/control-keys.ts'
import { Fault, reasonOf } from '../../../lib/fault.ts'
import { readText } from '../../../lib/read-text.ts'

/** As in the file control.cfg of the chart. */
export const CONTROL_PORT = 17_473
/** Room for a zone with 100,000 records, or for 500 ports of the balancer. */
const MOST_ANSWER_MIB = 32

export class ControlPort {
  readonly #host: string
  readonly #directory: string
  /** Making the context takes longer than a request, and so does a handshake without the last session. */
  #context: { readonly files: string; readonly made: SecureContext; session?: Buffer } | undefined

  /** `host` is the IP address of the Pod. `directory` has the keys, which are read for each connection, so they may change. */
  constructor(host: string, directory: string) {
    this.#host = host
    this.#directory = directory
  }

  /** Returns a file of the Secret with the keys. Throws Fault `noControlKeys`. */
  async key(name: string): Promise<string> {
    return await readFile(join(this.#directory, name), 'utf8').catch((thrown: unknown) => this.#refuse(thrown))
  }

  /** What is written to the socket is only sent to a server that has shown its certificate. Throws Fault `noControlKeys`. */
  async open(): Promise<TLSSocket> {
    const [own, ca] = await Promise.all([this.key('fleet.pem'), this.key('server.crt')])
    try {
      const files = own + ca
      if (this.#context?.files !== files)
        this.#context = { files, made: createSecureContext({ key: own, cert: own, ca }) }
    } catch (thrown) {
      this.#refuse(thrown)
    }
    const place = { host: this.#host, port: CONTROL_PORT, servername: CONTROL_NAME }
    const context = this.#context
    const socket = connect({
      ...place,
      secureContext: context.made,
      session: context.session,
      rejectUnauthorized: true,
    })
    return socket.on('session', (session) => (context.session = session)).setNoDelay()
  }

  #refuse(thrown: unknown): never {
    throw new Fault({ code: 'noControlKeys' }, `the keys in ${this.#directory} cannot be used: ${reasonOf(thrown)}`)
  }
}

/** Reads an answer of a Pod, into which a stranger may have broken. Throws Fault if it is too long, and what the stream throws. */
export async function answerIn(stream: AsyncIterable<unknown>): Promise<string> {
  const answer = await readText(stream, MOST_ANSWER_MIB * 2 ** 20)
  if (answer === null) throw new Fault({ code: 'tooLong' }, `its answer is larger than ${MOST_ANSWER_MIB} MiB`)
  return answer
}

/** Says in words why a connection to a control port has failed. */
export function controlFailureOf(thrown: unknown): string {
  const reason = reasonOf(thrown)
  const isOfKeys = /certificate|alert unknown ca|alert decrypt error/.test(reason)
  return isOfKeys ? 'the Pod has other keys than the fleet controller; if the Secret has changed, restart both' : reason
}
