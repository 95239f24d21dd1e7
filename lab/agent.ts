// SPDX-License-Identifier: Apache-2.0
/**
 * A host's own hands: a process inside its network namespace that asks over the network what the lab tells it to.
 * Started once per host, so that a question costs what the network costs and not the start of a program.
 */
import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns'
import http from 'node:http'
import type { LookupFunction } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/**
 * `interruption` is set if an HTTP request failed on an established connection: `reset` if the other side reset or closed it,
 * `stalled` if it timed out. It is absent if no connection was established, and for HTTP errors.
 */
export type Answer = { ok: true; body: string } | { ok: false; reason: string; interruption?: 'reset' | 'stalled' }
export type Question =
  | { id: number; type: 'fetch'; url: string; timeoutMs: number }
  /** Starts the download, unless it runs, and answers with the number of its bytes when `moreBytes` more have come. */
  | { id: number; type: 'download'; url: string; moreBytes: number }
  /** Sends one datagram that nobody expects: all it does is make the kernel ask who has this address. */
  | { id: number; type: 'poke'; ip: string }

const DISCARD_PORT = 9
/** Node also reports ECONNRESET, with the message "socket hang up", if a proxy closes the connection without a response. */
const RESET_CODES: ReadonlySet<string | undefined> = new Set(['ECONNRESET', 'EPIPE'])

/** Names are asked of the resolver that runs on this host (resolver.ts). */
const resolver = new Resolver({ timeout: 300, tries: 2 })
resolver.setServers(['127.0.0.1'])
const lookup: LookupFunction = (name, _options, callback) => {
  resolver.resolve4(name, (error, found) => {
    callback(
      error,
      (found ?? []).map((address) => ({ address, family: 4 })),
    )
  })
}

function fetchOnce(url: string, timeoutMs: number): Promise<Answer> {
  const { promise, resolve } = Promise.withResolvers<Answer>()
  const fail = ({ code, message: reason }: NodeJS.ErrnoException) =>
    resolve({ ok: false, reason, ...(RESET_CODES.has(code) && { interruption: 'reset' }) })
  const request = http.get(url, { agent: false, timeout: timeoutMs, lookup }, (response) => {
    let body = ''
    response.on('error', fail)
    response.setEncoding('utf8').on('data', (text: string) => (body += text))
    response.on('end', () =>
      resolve(response.statusCode === 200 ? { ok: true, body } : { ok: false, reason: `HTTP ${response.statusCode}` }),
    )
  })
  request.on('timeout', () => {
    const isEstablished = request.socket?.connecting === false
    resolve({ ok: false, reason: `no answer in ${timeoutMs} ms`, ...(isEstablished && { interruption: 'stalled' }) })
    request.destroy()
  })
  request.on('error', fail)
  return promise
}

const STALLED_MS = 5000
const downloads = new Map<string, { bytes: number; fault: string | null }>()

async function download(url: string, moreBytes: number): Promise<Answer> {
  const state = downloads.get(url) ?? { bytes: 0, fault: null }
  if (!downloads.has(url)) {
    downloads.set(url, state)
    const fail = (error: Error) => (state.fault ??= error.message)
    const request = http.get(url, { agent: false, timeout: STALLED_MS }, (response) => {
      response.on('data', (bytes: Buffer) => (state.bytes += bytes.length)).on('error', fail)
      response.on('end', () => fail(new Error('it has ended')))
    })
    request.on('timeout', () => request.destroy(new Error(`nothing came for ${STALLED_MS} ms`))).on('error', fail)
  }
  const wanted = state.bytes + moreBytes
  while (state.fault === null && state.bytes < wanted) await sleep(10)
  return state.fault === null ? { ok: true, body: String(state.bytes) } : { ok: false, reason: state.fault }
}

function poke(ip: string): Promise<Answer> {
  const { promise, resolve } = Promise.withResolvers<Answer>()
  const socket = createSocket('udp4')
  socket.send('', DISCARD_PORT, ip, (error) => {
    socket.close()
    resolve(error ? { ok: false, reason: error.message } : { ok: true, body: '' })
  })
  return promise
}

function answerTo(question: Question): Promise<Answer> {
  if (question.type === 'download') return download(question.url, question.moreBytes)
  return question.type === 'fetch' ? fetchOnce(question.url, question.timeoutMs) : poke(question.ip)
}

process.on('message', (question: Question) => {
  void answerTo(question).then((found) => process.send?.({ id: question.id, ...found }))
})
process.on('disconnect', () => process.exit())
