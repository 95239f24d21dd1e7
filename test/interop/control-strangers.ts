// SPDX-License-Identifier: Apache-2.0
/** What anybody in the network of the Pods may try at a control port. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { makeControlKeys } from '../../src/lib/control-keys.ts'
import { CONTROL_PORT } from '../../src/programs/fleet/servers/control-port.ts'

/** Sends `request` in each way. Only with the key of the fleet controller may there be an answer, and it has to match `answer`. */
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
  assert.equal(await ask(showing(forged)), '', 'with a certificate of the same name')
  assert.equal(await ask(showing(read('server.pem'))), '', 'with the key of a Pod that was broken into')
}
