// SPDX-License-Identifier: Apache-2.0
/** Connects to the control port of a PowerDNS or HAProxy Pod with mutual TLS. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect, createSecureContext, type SecureContext, type TLSSocket } from 'node:tls'
import { CONTROL_NAME } from '../../../lib/control-keys.ts'
import { Fault, reasonOf } from '../../../lib/fault.ts'
import { readText } from '../../../lib/read-text.ts'

/** TCP port on which PowerDNS and HAProxy Pods accept configuration. It must match control.cfg in the chart. */
export const CONTROL_PORT = 17_473
/** Maximum size of a response in MiB. It fits a zone with 100,000 records, or 500 balancer ports. */
const MOST_ANSWER_MIB = 32

/** Opens mutually authenticated TLS connections to the control port of one PowerDNS or HAProxy Pod. */
export class ControlPort {
  readonly #host: string
  readonly #directory: string
  /**
   * Cached TLS context and session. Creating a context takes longer than a request, and so does a handshake without
   * session resumption.
   */
  #context: { readonly files: string; readonly made: SecureContext; session?: Buffer } | undefined

  /**
   * `host` is the IP address of the Pod. `directory` contains the keys, which are read for each connection so that they
   * can be rotated.
   */
  constructor(host: string, directory: string) {
    this.#host = host
    this.#directory = directory
  }

  /**
   * Returns the content of a file in the mounted Secret with the control keys. Throws OperationalError `noControlKeys`.
   */
  async key(name: string): Promise<string> {
    return await readFile(join(this.#directory, name), 'utf8').catch((thrown: unknown) => this.#refuse(thrown))
  }

  /**
   * Opens a TLS connection to the control port. Data written to the socket is sent only after the server's certificate
   * is verified. Throws OperationalError `noControlKeys`.
   */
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

/**
 * Reads the response of a PowerDNS or HAProxy Pod, which may be compromised. Throws OperationalError if it exceeds 32
 * MiB, and propagates stream errors.
 */
export async function answerIn(stream: AsyncIterable<unknown>): Promise<string> {
  const answer = await readText(stream, MOST_ANSWER_MIB * 2 ** 20)
  if (answer === null) throw new Fault({ code: 'tooLong' }, `its answer is larger than ${MOST_ANSWER_MIB} MiB`)
  return answer
}

/** Returns a human-readable message for a failed control port connection, with a remediation for certificate errors. */
export function controlFailureOf(thrown: unknown): string {
  const reason = reasonOf(thrown)
  const isOfKeys = /certificate|alert unknown ca|alert decrypt error/.test(reason)
  return isOfKeys ? 'the Pod has other keys than the fleet controller; if the Secret has changed, restart both' : reason
}
