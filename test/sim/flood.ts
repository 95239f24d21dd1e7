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

export type Flood = Readonly<{
  secure: boolean
  port: number
  path: string
  connections: number
  /** Source address, in the loopback network. */
  localAddress: string
  /** Body of a POST request: `start`, then `repeated` `times` times, then `end`. Null sends GET requests. */
  body: Readonly<{ start: string; repeated: string; times: number; end: string }> | null
}>

/** Result of an HTTP flood: the number of responses, and how often the server closed the connection. */
export type Flooded = Readonly<{ answers: number; cut: number }>

/** Starts an HTTP flood. Resolves to a function that stops it and returns its statistics. */
export async function beginFlood(flood: Flood): Promise<() => Promise<Flooded>> {
  const child = fork(join(import.meta.dirname, 'flood.ts'), ['begin'])
  child.send(flood)
  await once(child, 'message')
  return async () => {
    child.send('end')
    const [flooded] = await once(child, 'message')
    child.disconnect()
    await once(child, 'exit')
    return flooded
  }
}

async function run({ secure, body, connections, ...place }: Flood): Promise<void> {
  const text = body && Buffer.from(body.start + body.repeated.repeat(body.times) + body.end)
  const agent = secure ? new Agent({ keepAlive: true }) : new PlainAgent({ keepAlive: true })
  const options = { host: '127.0.0.1', method: text ? 'POST' : 'GET', agent, rejectUnauthorized: false, ...place }
  const flooded = { answers: 0, cut: 0 }
  const send = async () => {
    const sent = (secure ? request : plainRequest)(options).end(text)
    sent.on('error', () => undefined) // Errors can also occur after the response.
    try {
      const [response] = await once(sent, 'response')
      response.resume()
      await once(response, 'end')
      flooded.answers++
    } catch {
      flooded.cut++
      await sleep(20)
    }
  }
  const sendOn = async () => {
    for (;;) await send()
  }
  for (let connection = 0; connection < connections; connection++) void sendOn()
  process.send?.('begun')
  await once(process, 'message')
  process.send?.(flooded)
}

if (process.argv[2] === 'begin') {
  process.once('disconnect', () => process.exit())
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- from beginFlood above
  process.once('message', (flood) => void run(flood as Flood))
}
