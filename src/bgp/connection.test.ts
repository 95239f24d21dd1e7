// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { BgpConnectionSet } from './connection.ts'
import { BgpSessionCounters } from './session-counters.ts'

test('BgpConnectionSet reports a connection that the peer has closed', () => {
  const events: unknown[] = []
  const connections = new BgpConnectionSet({
    clock: new SimClock(),
    counters: new BgpSessionCounters(),
    dispatch: (event) => events.push(event),
  })
  let closeFromPeer: (() => void) | undefined
  connections.add(1, {
    remote: { address: '192.0.2.1', port: 179 },
    bufferedBytes: 0,
    listen: (listener) => {
      closeFromPeer = () => listener.onEnd?.()
    },
    write: () => true,
    end: () => {},
    destroy: () => {},
  })

  closeFromPeer?.()

  assert.deepEqual(events, [{ type: 'closed', id: 1, reason: 'the peer has closed the connection' }])
})
