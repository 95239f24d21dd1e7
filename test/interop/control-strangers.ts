// SPDX-License-Identifier: Apache-2.0
/** Checks that a control port rejects unauthorized clients on the Pod network. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { makeControlKeys } from '../../src/lib/control-keys.ts'
import { CONTROL_PORT } from '../../src/programs/fleet/servers/control-port.ts'

/**
 * Sends `request` with and without valid credentials. Asserts that only the fleet controller's key gets a response, and
 * that it matches `expected`.
 */
export async function assertOnlyFleetIsAnswered(
  { keys, podIp }: Readonly<{ keys: string; podIp: string }>,
  request: string,
  answer: RegExp,
): Promise<void> {
  const place = { host: podIp, port: CONTROL_PORT }
  const showing = (pem?: string) => connectTls({ ...place, key: pem, cert: pem, rejectUnauthorized: false })
  const read = (name: string) => readFileSync(join(keys, name), 'utf8')
  const ask = async (socket: Socket) => {
    socket.write(request)
    return await text(socket).catch(() => '')
  }
  assert.match(await ask(showing(read('fleet.pem'))), answer)
  const { 'fleet.pem': forged } = await makeControlKeys()
  assert.doesNotMatch(await ask(connect(place)), answer, 'without TLS')
  assert.equal(await ask(showing()), '', 'without a certificate')
  assert.equal(await ask(showing(forged)), '', 'with a forged certificate of the same name')
  assert.equal(await ask(showing(read('server.pem'))), '', 'with the key of a compromised Pod')
}
