// SPDX-License-Identifier: Apache-2.0
/**
 * The part of client-process.ts that opens flows to the Pod of a node before that node loses power. It measures how long
 * each flow then keeps its application waiting.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/** `http2` is the Service's port for http2-server.ts. */
export const SERVICE_PORTS = { echo: 80, http2: 81 }

/** `idleMs` are the times from the client's start at which the idle connections send their next request. */
export type OpenFlowSettings = Readonly<{ node: string; idleMs: Readonly<{ nodeOff: number; nodeBack: number }> }>

/** A flow that hangs has the time at which the client gave up. */
export type OpenFlowRecord = Readonly<{
  series: string
  kind: 'nodeOff' | 'nodeBack' | 'udp' | 'http2'
  waitMs: number
}>

const FLOWS_PER_KIND = 10
const MAX_ATTEMPTS = 100
const REQUEST_INTERVAL_MS = 50
const GIVE_UP_MS = 30_000

/** Resolves when each flow has ended or moved. */
export async function runOpenFlows(
  { name: series, ip }: Readonly<{ name: string; ip: string }>,
  { node, idleMs }: OpenFlowSettings,
): Promise<OpenFlowRecord[]> {
  const run = (kind: OpenFlowRecord['kind'], count: number, measure: () => Promise<number>) =>
    Array.from({ length: count }, async () => ({ series, kind, waitMs: await measure() }))

  return await Promise.all([
    ...run('nodeOff', FLOWS_PER_KIND, () => measureIdleConnection(ip, node, idleMs.nodeOff)),
    ...run('nodeBack', FLOWS_PER_KIND, () => measureIdleConnection(ip, node, idleMs.nodeBack)),
    ...run('udp', FLOWS_PER_KIND, () => measureUdpFlow(ip, node)),
    ...run('http2', 1, () => measureHttp2Client(ip, node)),
  ])
}

/** Opens flows until kube-proxy gives one to the Pod on `node`. `open` resolves to a flow and its first answer. */
async function openFlowTo<Flow>(
  node: string,
  open: () => Promise<readonly [Flow, unknown]>,
  close: (flow: Flow) => void,
): Promise<Flow> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const [flow, answer] = await open()
    if (isFrom(node, answer)) return flow
    close(flow)
  }
  throw new Error(`no flow has reached the Pod on ${node}`)
}

function isFrom(node: string, answer: unknown): boolean {
  return String(answer).startsWith(`${node} `)
}

/** Returns the time from the next request of an idle connection to its reset. */
async function measureIdleConnection(host: string, node: string, idleMs: number): Promise<number> {
  const idle = sleep(idleMs)
  const open = async () => {
    const socket = connect({ host, port: SERVICE_PORTS.echo, noDelay: true })
    socket.write('?')
    const [answer] = await once(socket, 'data')
    return [socket, answer] as const
  }
  const socket = await openFlowTo<Socket>(node, open, (other) => other.destroy())
  const reset = new Promise((resolve) => socket.once('error', resolve))

  await idle
  const sentMs = Date.now()
  socket.write('?')
  await Promise.race([reset, once(AbortSignal.timeout(GIVE_UP_MS), 'abort')])
  socket.destroy()
  return Date.now() - sentMs
}

/** Returns the time from the last answer of the Pod on `node` to the first of another, on one socket. */
async function measureUdpFlow(host: string, node: string): Promise<number> {
  const open = async () => {
    const socket = createSocket('udp4')
    socket.connect(SERVICE_PORTS.echo, host, () => socket.send('?'))
    const [answer] = await once(socket, 'message')
    return [socket, answer] as const
  }
  const socket = await openFlowTo(node, open, (other) => other.close())
  socket.on('error', () => {}) // An ICMP error is no answer.

  const watch = new AnswerWatch(node)
  socket.on('message', (answer) => watch.record(answer))
  const waitMs = await watch.repeat(() => socket.send('?'))
  socket.close()
  return waitMs
}

/** The same for a client that sends all requests over one HTTP/2 connection, and opens another only if that one fails. */
async function measureHttp2Client(host: string, node: string): Promise<number> {
  const openSession = () => connectHttp2(`http://${host}:${SERVICE_PORTS.http2}`).on('error', () => {})
  const open = async () => {
    const session = openSession()
    const [answer] = await once(sendRequest(session), 'data')
    return [session, answer] as const
  }
  let session = await openFlowTo(node, open, (other) => other.destroy())

  const watch = new AnswerWatch(node)
  const waitMs = await watch.repeat(() => {
    if (session.destroyed) session = openSession()
    sendRequest(session).on('data', (answer) => watch.record(answer))
  })
  session.destroy()
  return waitMs
}

function sendRequest(session: ClientHttp2Session) {
  return session.request().on('error', () => {})
}

class AnswerWatch {
  readonly #node: string
  #lastOwnMs = Date.now()
  #firstOtherMs: number | undefined

  constructor(node: string) {
    this.#node = node
  }

  record(answer: unknown): void {
    if (isFrom(this.#node, answer)) this.#lastOwnMs = Date.now()
    else this.#firstOtherMs ??= Date.now()
  }

  /** Sends requests until another node's Pod answers, and returns for how long there was no answer. */
  async repeat(send: () => void): Promise<number> {
    while (this.#firstOtherMs === undefined && Date.now() - this.#lastOwnMs < GIVE_UP_MS) {
      send()
      await sleep(REQUEST_INTERVAL_MS)
    }
    return (this.#firstOtherMs ?? Date.now()) - this.#lastOwnMs
  }
}
