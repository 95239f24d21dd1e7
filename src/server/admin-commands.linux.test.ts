// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { createLog } from '../lib/log.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { type AdminCommands, buildDebugBgpRequest, handleAdminCommand } from './admin-commands.ts'
import { sendLocalCommand } from './admin-socket-client.ts'
import { openAdminSocket } from './admin-socket-server.ts'
import { createLocalAdminHandler } from './metrics-and-admin-handlers.ts'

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
const CASES: readonly Readonly<{
  name: string
  method: string
  path: string
  status: number | null
  calls: readonly [string, boolean][]
}>[] = [
  { name: 'on', method: 'POST', path: `${PATH}fe80%3A%3A1%25eth0`, status: 200, calls: [['fe80::1%eth0', true]] },
  { name: 'off', method: 'DELETE', path: `${PATH}fe80::1%25eth0`, status: 200, calls: [['fe80::1%eth0', false]] },
  {
    name: 'an unknown peer returns 404',
    method: 'POST',
    path: `${PATH}10.0.0.9`,
    status: 404,
    calls: [['10.0.0.9', true]],
  },
  { name: 'an empty peer name returns 404', method: 'POST', path: PATH, status: 404, calls: [] },
  { name: 'malformed percent-encoding returns 404', method: 'POST', path: `${PATH}%ff`, status: 404, calls: [] },
  { name: 'PUT is not handled', method: 'PUT', path: `${PATH}10.0.0.9`, status: null, calls: [] },
  {
    name: 'a method named after an Object.prototype property is not handled',
    method: 'constructor',
    path: `${PATH}10.0.0.9`,
    status: null,
    calls: [],
  },
  { name: 'another path is not handled', method: 'POST', path: '/api/v1/peers', status: null, calls: [] },
]
for (const { name, method, path, status, calls } of CASES) {
  test(`handleAdminCommand handles the commands that control BGP debug logging: ${name}`, () => {
    const commands = createRecordingCommands()
    assert.equal(handleAdminCommand(commands, method, path)?.status ?? null, status)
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
  const socket = await openAdminSocket(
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
