// SPDX-License-Identifier: Apache-2.0
/** Tests the speaker's UDP sockets for announce permits, with real issuer sockets on loopback addresses. */
import assert from 'node:assert/strict'
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { test } from 'node:test'
import { createLog } from '../../../src/lib/log.ts'
import { parseIp } from '../../../src/net/ip.ts'
import { AnnouncePermitSocketPool } from '../../../src/speaker/announce-permit-sockets.ts'
import { SimClock } from '../../framework/fake/clock.ts'

async function bind(address: string, port: number): Promise<Socket> {
  const socket = createSocket('udp4')
  await new Promise<void>((resolve) => socket.bind(port, address, resolve))
  return socket
}

test('the speaker uses one socket per issuer of single-active permits, ignores datagrams from other issuers, and closes idle sockets', async (t) => {
  const honest = await bind('127.0.0.2', 0)
  const { port } = honest.address()
  const forged = await bind('127.0.0.3', port)
  t.after(() => void [honest.close(), forged.close()])
  const clock = new SimClock()
  const response = Promise.withResolvers<Buffer>()
  const sockets = new AnnouncePermitSocketPool({ port, clock, log: createLog('none'), onResponse: response.resolve })
  const sendRequest = (issuer: Socket) => {
    sockets.send(Buffer.from('request'), parseIp(issuer.address().address) ?? assert.fail())
    return new Promise<RemoteInfo>((resolve) => issuer.once('message', (_, from) => resolve(from)))
  }
  const [toHonest, toForged] = [await sendRequest(honest), await sendRequest(forged)]
  assert.notEqual(toHonest.port, toForged.port)
  await new Promise((resolve) => forged.send('forged', toHonest.port, toHonest.address, resolve))
  honest.send('honest', toHonest.port, toHonest.address)
  assert.equal(String(await response.promise), 'honest')
  assert.equal(sockets.closeIdle(), 2)
  await clock.advance(6000)
  assert.equal(sockets.closeIdle(), 0)
})
