// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dialTcp } from './bgp-tcp-dial.ts'

test('dialTcp names a firewall and the passwords as causes of a timeout', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })

  // The time runs out before the event loop can deliver the kernel's answer.
  const dialing = dialTcp({ to: { address: '127.0.0.1', port: 179 }, timeoutMs: 5000 })
  t.mock.timers.tick(5000)

  await assert.rejects(dialing, {
    message:
      'cannot connect to 127.0.0.1 port 179: no answer within 5000 ms. The cause may be a firewall, or a password that only the router has. Open the port, and compare the passwords',
  })
})
