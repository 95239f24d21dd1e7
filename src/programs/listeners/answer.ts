// SPDX-License-Identifier: Apache-2.0
/** Sends HTTP responses in slices, so that rendering 10,000 metric series does not block the event loop. */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { Fault } from '../../lib/fault.ts'
import { supervise } from '../../lib/supervise.ts'
import { type Compute, Turns } from '../../lib/turns.ts'

export type HttpAnswer = Readonly<{
  status: number
  type: string
  pieces: Iterable<string>
  /** Response headers other than Content-Type. */
  headers?: Readonly<Record<string, string>>
}>
export type Respond = (request: IncomingMessage, path: string) => HttpAnswer | Promise<HttpAnswer>
/** Executes a request whose method is neither GET nor HEAD. Returns null if the request is not a known command. */
export type Obey = (method: string, path: string) => HttpAnswer | Promise<HttpAnswer> | null

/** Number of characters that are generated before yielding to the event loop, which is a few milliseconds of work. */
const SLICE_LENGTH = 65_536

/** Builds a one-line text/plain HTTP response. */
export function plain(status: number, text: string): HttpAnswer {
  return { status, type: 'text/plain; charset=utf-8', pieces: [`${text}\n`] }
}

/**
 * Creates an HTTP request listener that passes GET and HEAD requests to `handleRead` and other methods to
 * `handleCommand`. Responds with status 405 if no command handles the request.
 */
export function requestListener(name: string, respond: Respond, obey?: Obey): RequestListener {
  const turns = new Turns()
  return (request, response) => {
    const handling = handle(request, response, { respond, obey, compute: turns.of(request.socket) })
    supervise(name, handling.catch(unlessGone))
  }
}

function unlessGone(thrown: unknown): void {
  if (!(thrown instanceof Fault && thrown.kind.code === 'gone')) throw thrown
}

async function handle(
  request: IncomingMessage,
  response: ServerResponse,
  { respond, obey, compute }: Readonly<{ respond: Respond; obey: Obey | undefined; compute: Compute }>,
): Promise<void> {
  request.resume() // Request bodies are ignored.
  const { method = '', url = '/' } = request
  const readable = method === 'GET' || method === 'HEAD'
  const path = url.replace(/\?.*$/s, '')
  const answer = await compute(() => {
    return readable ? respond(request, path) : (obey?.(method, path) ?? plain(405, 'this is read-only: GET or HEAD'))
  })
  const headers = { ...answer.headers, 'Content-Type': answer.type, 'X-Content-Type-Options': 'nosniff' }
  response.writeHead(answer.status, headers)
  if (method !== 'HEAD') await sendPieces(response, answer.pieces, compute)
  response.end()
}

async function sendPieces(response: ServerResponse, pieces: Iterable<string>, compute: Compute): Promise<void> {
  const rest = pieces[Symbol.iterator]()
  let slice: string
  do {
    slice = await compute(() => sliceOf(rest))
    if (!response.write(slice)) await roomIn(response)
  } while (slice.length >= SLICE_LENGTH && !response.destroyed)
}

/** Joins the next chunks of a response into a slice of at least SLICE_CHARACTERS. The last slice may be shorter. */
function sliceOf(pieces: Iterator<string>): string {
  let slice = ''
  while (slice.length < SLICE_LENGTH) {
    const { done, value } = pieces.next()
    if (done === true) break
    slice += value
  }
  return slice
}

/** Resolves when the response buffer has drained or the client has disconnected. */
async function roomIn(response: ServerResponse): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  response.once('drain', resolve).once('close', resolve)
  await promise
  response.off('drain', resolve).off('close', resolve)
}
