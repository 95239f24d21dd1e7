// SPDX-License-Identifier: Apache-2.0
/** Checks that a control port rejects unauthorized clients on the Pod network. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { DNS_HAPROXY_POD_CONTROL_PORT } from '../../../src/features/fleet/fleet-controller/publish/dns-haproxy-control-client.ts'
import { generateMtlsKeys } from '../../../src/features/fleet/lib/mtls-keys.ts'

/**
 * Sends `request` with and without valid credentials. Asserts that only the fleet controller's key gets a response, and
 * that it matches `expected`.
 */
export async function assertControlPortRequiresFleetKey(
  { keys, podIp }: Readonly<{ keys: string; podIp: string }>,
  request: string,
  expected: RegExp,
): Promise<void> {
  const endpoint = { host: podIp, port: DNS_HAPROXY_POD_CONTROL_PORT }
  const connectWithCertificate = (pem?: string) =>
    connectTls({ ...endpoint, key: pem, cert: pem, rejectUnauthorized: false })
  const readKey = (name: string) => readFileSync(join(keys, name), 'utf8')
  const sendRequest = async (socket: Socket) => {
    socket.write(request)
    return await text(socket).catch(() => '')
  }
  assert.match(await sendRequest(connectWithCertificate(readKey('fleet.pem'))), expected)
  const { 'fleet.pem': forged } = await generateMtlsKeys()
  assert.doesNotMatch(await sendRequest(connect(endpoint)), expected, 'without TLS')
  assert.equal(await sendRequest(connectWithCertificate()), '', 'without a certificate')
  assert.equal(await sendRequest(connectWithCertificate(forged)), '', 'with a forged certificate of the same name')
  assert.equal(
    await sendRequest(connectWithCertificate(readKey('server.pem'))),
    '',
    'with the key of a compromised Pod',
  )
}
