// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dialTcp } from './bgp-tcp-dial.ts'

test('dialTcp names a firewall and the password as the causes of a timeout', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] })

  // The time passes before the event loop can deliver the kernel's answer.
  const connection = dialTcp({ to: { address: '127.0.0.1', port: 9 }, timeoutMs: 1000 })
  context.mock.timers.tick(1000)

  await assert.rejects(connection, {
    message:
      'cannot connect to 127.0.0.1 port 9: no answer within 1000 ms. The cause may be a firewall, or a password that only the router has. Open the port, and compare the passwords',
  })
})
