// SPDX-License-Identifier: Apache-2.0
/**
 * Sends one HTTP request to a daemon or a sidecar, bounded in time and size. It uses no proxy and follows no redirect.
 */
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import type { Socket } from 'node:net'
import { OperationalError } from '../lib/errors.ts'
import { readStreamText } from '../lib/read-stream.ts'

/** Without an `agent`, the request has a connection of its own. */
export type BoundedRequest = RequestOptions &
  Readonly<{ body?: string | undefined; timeoutMs: number; maxBytes: number; onSocket?(socket: Socket): void }>

/**
 * Returns the status and the body of the response. `text` is null if it exceeds `maxBytes`. Throws an OperationalError
 * with code `timeout` unless the response is complete within `timeoutMs`, or the error of the connection.
 */
export async function fetchText(request: BoundedRequest): Promise<Readonly<{ status: number; text: string | null }>> {
  const { body, timeoutMs, maxBytes, onSocket, ...options } = request
  const signal = AbortSignal.timeout(timeoutMs)

  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const send = options.protocol === 'https:' ? httpsRequest : httpRequest
      const outgoing = send({ agent: false, ...options, signal }, resolve)
      outgoing.on('error', reject)
      if (onSocket) outgoing.on('socket', onSocket)
      // After a protocol upgrade, the request closes with neither a response nor an error.
      outgoing.on('close', () => reject(new Error('the connection was closed')))
      outgoing.end(body)
    })

    const text = await readStreamText(response, maxBytes)
    // A body without a length ends normally when the timeout closes the connection.
    signal.throwIfAborted()
    return { status: response.statusCode ?? 0, text }
  } catch (error) {
    if (signal.aborted) throw new OperationalError({ code: 'timeout' }, `no response within ${timeoutMs / 1000} s`)
    throw error
  }
}
