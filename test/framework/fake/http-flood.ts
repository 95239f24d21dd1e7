// SPDX-License-Identifier: Apache-2.0
/**
 * Floods a server with back-to-back HTTP requests on several connections, as an unauthenticated client in a child
 * process that runs until its parent disconnects.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { Agent as PlainAgent, request as plainRequest } from 'node:http'
import { Agent, request } from 'node:https'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

export type HttpFloodOptions = Readonly<{
  secure: boolean
  port: number
  path: string
  connections: number
  /** Source address, in the loopback network. */
  localAddress: string
  /** Body of a POST request: `start + repeated.repeat(times) + end`. Null sends GET requests. */
  body: Readonly<{ start: string; repeated: string; times: number; end: string }> | null
}>

/** Result of an HTTP flood: the number of responses, and how often the server closed the connection. */
export type HttpFloodStats = Readonly<{ responses: number; disconnects: number }>

/** Starts an HTTP flood. Resolves to a function that stops it and returns its statistics. */
export async function startHttpFlood(flood: HttpFloodOptions): Promise<() => Promise<HttpFloodStats>> {
  const child = fork(join(import.meta.dirname, 'http-flood.ts'), ['begin'])
  child.send(flood)
  await once(child, 'message')

  return async () => {
    child.send('end')
    const [stats] = await once(child, 'message')
    child.disconnect()
    await once(child, 'exit')
    return stats
  }
}

async function run({ secure, body, connections, ...target }: HttpFloodOptions): Promise<void> {
  const text = body && Buffer.from(body.start + body.repeated.repeat(body.times) + body.end)
  const agent = secure ? new Agent({ keepAlive: true }) : new PlainAgent({ keepAlive: true })
  const options = { host: '127.0.0.1', method: text ? 'POST' : 'GET', agent, rejectUnauthorized: false, ...target }
  const stats = { responses: 0, disconnects: 0 }

  const send = async () => {
    const startRequest = secure ? request : plainRequest
    const sent = startRequest(options).end(text)
    sent.on('error', () => undefined) // Errors can also occur after the response.

    try {
      const [response] = await once(sent, 'response')
      response.resume()
      await once(response, 'end')
      stats.responses++
    } catch {
      stats.disconnects++
      await sleep(20)
    }
  }

  const sendForever = async () => {
    for (;;) await send()
  }

  for (let connection = 0; connection < connections; connection++) void sendForever()
  process.send?.('begun')

  // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- process is an EventEmitter, but its type is an interface
  await once(process, 'message')
  process.send?.(stats)
}

if (process.argv[2] === 'begin') {
  process.once('disconnect', () => process.exit())
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- from startHttpFlood above
  process.once('message', (flood) => void run(flood as HttpFloodOptions))
}
