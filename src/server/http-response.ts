// SPDX-License-Identifier: Apache-2.0
/** Sends HTTP responses piece by piece, so that rendering 10,000 metric series does not block the event loop. */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { runInBackground } from '../lib/background-task.ts'
import { OperationalError } from '../lib/errors.ts'
import { FairScheduler, type ScheduleTaskFn } from '../lib/fair-scheduler.ts'

export type HttpResponse = Readonly<{
  status: number
  type: string
  /**
   * The body. A chunk that is a promise stands for a large part of the body. After such a chunk, the event loop runs
   * before the next chunk is requested.
   */
  chunks: Iterable<string | Promise<string>>
  /** Response headers other than Content-Type. */
  headers?: Readonly<Record<string, string>>
}>
export type RequestHandler = (request: IncomingMessage, path: string) => HttpResponse | Promise<HttpResponse>
/**
 * Executes an admin API request whose HTTP method is neither GET nor HEAD. Returns null if the request is not a known
 * command.
 */
export type MutatingRequestHandler = (method: string, path: string) => HttpResponse | null

/** Number of characters that are generated before yielding to the event loop, which is a few milliseconds of work. */
const SLICE_CHARACTERS = 65_536

/** Builds a one-line text/plain HTTP response. */
export function buildTextResponse(status: number, text: string): HttpResponse {
  return { status, type: 'text/plain; charset=utf-8', chunks: [`${text}\n`] }
}

/** Builds a response with status 200 and a JSON body that is not streamed. */
export function buildJsonResponse(body: object): HttpResponse {
  return { status: 200, type: 'application/json', chunks: [`${JSON.stringify(body)}\n`] }
}

/**
 * Creates an HTTP request listener that passes GET and HEAD requests to `handleRead` and other methods to
 * `handleCommand`. Responds with status 405 if no command handles the request.
 */
export function createRequestListener(
  name: string,
  handleRead: RequestHandler,
  handleCommand?: MutatingRequestHandler,
): RequestListener {
  const scheduler = new FairScheduler()
  return (request, response) => {
    const handling = handle(request, response, {
      handleRead,
      handleCommand,
      schedule: scheduler.forConnection(request.socket),
    })
    runInBackground(name, handling.catch(ignoreClientGone))
  }
}

function ignoreClientGone(error: unknown): void {
  if (!(error instanceof OperationalError && error.kind.code === 'gone')) throw error
}

type HandleOptions = Readonly<{
  handleRead: RequestHandler
  handleCommand: MutatingRequestHandler | undefined
  schedule: ScheduleTaskFn
}>

async function handle(
  request: IncomingMessage,
  response: ServerResponse,
  { handleRead, handleCommand, schedule }: HandleOptions,
): Promise<void> {
  request.resume() // Request bodies are ignored.
  const { method = '', url = '/' } = request
  const isRead = method === 'GET' || method === 'HEAD'
  const path = url.replace(/\?.*$/s, '')

  const result = await schedule(() => {
    if (isRead) return handleRead(request, path)
    return handleCommand?.(method, path) ?? buildTextResponse(405, 'method not allowed: use GET or HEAD')
  })

  const headers = { ...result.headers, 'Content-Type': result.type, 'X-Content-Type-Options': 'nosniff' }
  response.writeHead(result.status, headers)
  if (method !== 'HEAD') await sendChunks(response, result.chunks, schedule)
  response.end()
}

/**
 * Writes the body slice by slice, until it ends or the client has gone. Each slice is generated in a turn of the
 * scheduler, so other work runs in between.
 */
async function sendChunks(
  response: ServerResponse,
  chunks: HttpResponse['chunks'],
  schedule: ScheduleTaskFn,
): Promise<void> {
  const rest = chunks[Symbol.iterator]()
  let slice: Slice
  do {
    slice = await schedule(() => joinNextSlice(rest))
    const canWriteMore = response.write(slice.text)
    if (!canWriteMore && !response.destroyed) await waitForDrain(response)
  } while (!slice.isLast && !response.destroyed)
}

type Slice = Readonly<{ text: string; isLast: boolean }>

/**
 * Joins the next chunks of a streamed HTTP response until they have SLICE_CHARACTERS characters, or up to and including
 * the next promise.
 */
async function joinNextSlice(chunks: Iterator<string | Promise<string>>): Promise<Slice> {
  let text = ''
  while (text.length < SLICE_CHARACTERS) {
    const { done, value } = chunks.next()
    if (done === true) return { text, isLast: true }
    if (typeof value !== 'string') return { text: text + (await value), isLast: false }
    text += value
  }
  return { text, isLast: false }
}

/** Resolves when the response buffer has drained or the client has disconnected. */
async function waitForDrain(response: ServerResponse): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  response.once('drain', resolve).once('close', resolve)
  await promise
  response.off('drain', resolve).off('close', resolve)
}
