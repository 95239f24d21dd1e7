// SPDX-License-Identifier: Apache-2.0
/** Connects to the control port of a PowerDNS or HAProxy Pod with mutual TLS. */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect, type TLSSocket } from 'node:tls'
import { isCertificateError } from '../../../../kube/errors.ts'
import { getErrorCode, getErrorMessage, OperationalError } from '../../../../lib/errors.ts'
import { readStreamText } from '../../../../lib/read-stream.ts'
import { createTlsClientOptions, type TlsClientOptions } from '../../../../lib/tls-client.ts'
import { DNS_HAPROXY_TLS_SERVER_NAME } from '../../lib/mtls-keys.ts'

/** TCP port on which PowerDNS and HAProxy Pods accept configuration. It must match control.cfg in the chart. */
export const DNS_HAPROXY_POD_CONTROL_PORT = 17_473
/** Maximum size of a response in MiB. It fits a zone with 100,000 records, or 500 balancer ports. */
export const MAX_RESPONSE_MIB = 32

/** Opens mutually authenticated TLS connections to the control port of one PowerDNS or HAProxy Pod. */
export class DnsOrHaproxyControlClient {
  readonly #host: string
  readonly #directory: string
  /**
   * Cached TLS context and session. Creating a context takes longer than a request, and so does a handshake without
   * session resumption.
   */
  #context: { readonly files: string; readonly options: TlsClientOptions; session?: Buffer } | undefined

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
  async readKeyFile(name: string): Promise<string> {
    return await readFile(join(this.#directory, name), 'utf8').catch((error: unknown) => this.#throwKeyError(error))
  }

  /**
   * Opens a TLS connection to the control port. Data written to the socket is sent only after the server's certificate
   * is verified. Throws OperationalError `noControlKeys`.
   */
  async open(): Promise<TLSSocket> {
    const [clientPem, ca] = await Promise.all([this.readKeyFile('fleet.pem'), this.readKeyFile('server.crt')])
    try {
      const files = clientPem + ca
      if (this.#context?.files !== files) {
        const settings = { serverName: DNS_HAPROXY_TLS_SERVER_NAME, key: clientPem, cert: clientPem, ca }
        this.#context = { files, options: createTlsClientOptions(settings) }
      }
    } catch (error) {
      this.#throwKeyError(error)
    }

    const endpoint = { host: this.#host, port: DNS_HAPROXY_POD_CONTROL_PORT }
    const context = this.#context
    const socket = connect({ ...endpoint, ...context.options, session: context.session })
    socket.on('session', (session) => {
      context.session = session
    })
    return socket.setNoDelay()
  }

  #throwKeyError(error: unknown): never {
    throw new OperationalError(
      { code: 'noControlKeys' },
      `the keys in ${this.#directory} cannot be used: ${getErrorMessage(error)}`,
    )
  }
}

/**
 * Reads the response of a PowerDNS or HAProxy Pod, which may be compromised. Throws OperationalError if it exceeds 32
 * MiB, and propagates stream errors.
 */
export async function readControlPortResponse(stream: AsyncIterable<unknown>): Promise<string> {
  const response = await readStreamText(stream, MAX_RESPONSE_MIB * 2 ** 20)
  if (response === null) {
    throw new OperationalError({ code: 'tooLong' }, `its response is larger than ${MAX_RESPONSE_MIB} MiB`)
  }
  return response
}

/** Node's codes for the TLS alerts with which a server rejects a client certificate that it does not trust (RFC 8446 §6.2). */
const CLIENT_CERTIFICATE_ALERTS: ReadonlySet<string> = new Set([
  'ERR_SSL_TLSV1_ALERT_UNKNOWN_CA',
  'ERR_SSL_TLSV1_ALERT_DECRYPT_ERROR',
])

/**
 * Returns a human-readable message for a failed connection to the control port of a PowerDNS or HAProxy Pod, with a
 * suggested fix for certificate errors.
 */
export function describeControlPortError(error: unknown): string {
  return isCertificateError(error) || CLIENT_CERTIFICATE_ALERTS.has(getErrorCode(error))
    ? 'the keys of the Pod do not match those of the fleet controller; if the Secret has changed, restart both'
    : getErrorMessage(error)
}
