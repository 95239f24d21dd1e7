// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { createLog } from '../lib/log.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { type AdminCommands, buildDebugBgpRequest, handleAdminCommand } from './admin-commands.ts'
import { sendLocalCommand } from './local-client.ts'
import { openLocalSocket } from './local-socket.ts'
import { createLocalAdminHandler } from './read-handlers.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-orders-'))
after(() => rmSync(scratch, { recursive: true }))

/** Creates fake admin commands that match fe80::1%eth0 to two peers and record their calls. */
function createRecordingCommands(): AdminCommands & Readonly<{ calls: [string, boolean][] }> {
  const calls: [string, boolean][] = []
  const debugBgp = (neighbor: string, enabled: boolean) => {
    calls.push([neighbor, enabled])
    return neighbor === 'fe80::1%eth0' ? ['tor-a', 'tor-b'] : []
  }
  return { calls, debugBgp }
}

const PATH = '/api/v1/debug/bgp/neighbor/'
const CASES: readonly (readonly [string, string, string, number | null, readonly [string, boolean][]])[] = [
  ['on', 'POST', `${PATH}fe80%3A%3A1%25eth0`, 200, [['fe80::1%eth0', true]]],
  ['off', 'DELETE', `${PATH}fe80::1%25eth0`, 200, [['fe80::1%eth0', false]]],
  ['an unknown peer returns 404', 'POST', `${PATH}10.0.0.9`, 404, [['10.0.0.9', true]]],
  ['an empty peer name returns 404', 'POST', PATH, 404, []],
  ['malformed percent-encoding returns 404', 'POST', `${PATH}%ff`, 404, []],
  ['PUT is not handled', 'PUT', `${PATH}10.0.0.9`, null, []],
  ['a method named after an Object.prototype property is not handled', 'constructor', `${PATH}10.0.0.9`, null, []],
  ['another path is not handled', 'POST', '/api/v1/peers', null, []],
]
for (const [name, method, path, status, calls] of CASES) {
  test(`handleAdminCommand for BGP debug logging: ${name}`, async () => {
    const commands = createRecordingCommands()
    assert.equal((await handleAdminCommand(commands, method, path))?.status ?? null, status)
    assert.deepEqual(commands.calls, calls)
  })
}

test('handleAdminCommand returns null while the daemon is still starting', () => {
  assert.equal(handleAdminCommand(null, 'POST', `${PATH}10.0.0.1`), null)
})

test('sendLocalCommand runs an admin command over the local socket and returns the response text', async () => {
  const commands = createRecordingCommands()
  const options = { component: `test-${process.pid}`, directory: { usable: true, path: scratch } as const }
  const sources = { metrics: new MetricRegistry(), adminHandlers: () => null }
  const socket = await openLocalSocket(
    { ...options, adminCommands: () => commands },
    createLocalAdminHandler(sources),
    createLog('none'),
  )
  const daemon = { component: options.component, runDirectory: scratch }
  const response = await sendLocalCommand(daemon, buildDebugBgpRequest('fe80::1%eth0', true))
  assert.equal(response, 'debug logging for BGP peer tor-a, tor-b is now enabled')
  await assert.rejects(
    sendLocalCommand(daemon, buildDebugBgpRequest('x\ny', false)),
    /there is no BGP peer "x\\ny" on this node/,
  )
  await assert.rejects(
    sendLocalCommand(daemon, { method: 'POST', path: '/api/v1/state' }),
    /method not allowed: use GET or HEAD/,
  )
  assert.deepEqual(commands.calls, [
    ['fe80::1%eth0', true],
    ['x\ny', false],
  ])
  await socket?.close()
})
