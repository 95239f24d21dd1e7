// SPDX-License-Identifier: Apache-2.0
/** Tests the speaker's UDP sockets for announce permits, with real issuer sockets on loopback addresses. */
import assert from 'node:assert/strict'
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { test } from 'node:test'
import { parseIp } from '../../src/lib/ip.ts'
import { createLog } from '../../src/lib/log.ts'
import { PermitSockets } from '../../src/programs/speaker/permit-sockets.ts'
import { SimClock } from '../sim/clock.ts'

async function bind(address: string, port: number): Promise<Socket> {
  const socket = createSocket('udp4')
  await new Promise<void>((resolve) => socket.bind(port, address, resolve))
  return socket
}

test('PermitSockets uses one socket per issuer, ignores datagrams from other issuers, and closes idle sockets', async (t) => {
  const honest = await bind('127.0.0.2', 0)
  const { port } = honest.address()
  const forged = await bind('127.0.0.3', port)
  t.after(() => void [honest.close(), forged.close()])
  const clock = new SimClock()
  const answer = Promise.withResolvers<Buffer>()
  const sockets = new PermitSockets({ port, clock, log: createLog('none'), onAnswer: answer.resolve })
  const ask = (issuer: Socket) => {
    sockets.send(Buffer.from('request'), parseIp(issuer.address().address) ?? assert.fail())
    return new Promise<RemoteInfo>((resolve) => issuer.once('message', (_, from) => resolve(from)))
  }
  const [toHonest, toForged] = [await ask(honest), await ask(forged)]
  assert.notEqual(toHonest.port, toForged.port)
  await new Promise((resolve) => forged.send('forged', toHonest.port, toHonest.address, resolve))
  honest.send('honest', toHonest.port, toHonest.address)
  assert.equal(String(await answer.promise), 'honest')
  assert.equal(sockets.closeIdle(), 2)
  await clock.advance(6000)
  assert.equal(sockets.closeIdle(), 0)
})
