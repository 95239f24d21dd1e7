// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { metallb, pool } from '../../../test/model/objects.ts'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { AnnouncerHooks } from './announcers.ts'
import { Controller } from './controller.ts'
import type { SessionCount } from './sessions.ts'

const clock = { ...systemClock, after: (_delayMs: number, fire: () => void) => systemClock.after(0, fire) }
const tor = (myASN = 64500) => metallb('BGPPeer', 'tor', { myASN, peerASN: 64501, peerAddress: '192.0.2.1' })

/** Stubs for the parts of the speaker status watch that these tests do not use. */
const SILENT = {
  has: () => false,
  all: () => new Map(),
  sessionsDown: () => ({ all: [], isUnheard: false }),
  lost: () => {},
}

/** Starts a controller and returns a function that changes the session counts reported for the BGPPeer `tor`. */
async function rig({ standby = false } = {}) {
  const api = new MemoryObjects({ versioned: true })
  api.apply(pool('a', ['198.51.100.0/24']), tor())
  let counts = new Map<string, SessionCount>()
  let hooks: AnnouncerHooks | null = null
  const hear = (given: AnnouncerHooks) => {
    hooks = given
    return { ...SILENT, sessionCounts: () => counts, ready: Promise.resolve(), stop: () => {} }
  }
  const client = api.open()
  const common = { namespace: 'metallb-system', classes: [], fillDefaults: true, clock, log: createLog('none') }
  const announcements = { hear, diagnose: async () => null }
  const controller = new Controller({ ...common, source: client, sink: client, standby, announcements })
  await controller.start()
  /** Reports the given session counts and returns the resulting BGPPeer status writes. */
  const written = async (said: Readonly<Record<string, SessionCount>>) => {
    counts = new Map(Object.entries(said))
    hooks?.onSessions()
    await new Promise((resolve) => setTimeout(resolve, 20))
    await controller.settled()
    const writes = api.statusWrites.splice(0).filter(({ object }) => object.kind === 'BGPPeer')
    return writes.map(({ object, status }) => `${object.name} ${String(status['sessions'])}`)
  }
  return { api, controller, written }
}

test("Controller writes the number of established sessions to a BGPPeer's status when it changes", async () => {
  const { api, controller, written } = await rig()
  const before = controller.view.configuration.model
  for (const [said, writes] of [
    [{}, []], // MetalLB's speakers report no sessions.
    [{ tor: { up: 0, wanted: 3 }, deleted: { up: 0, wanted: 3 } }, ['tor 0/3']],
    [{ tor: { up: 0, wanted: 3 } }, []],
    [{ tor: { up: 2, wanted: 3 } }, ['tor 2/3']],
    [{}, ['tor 0/0']],
    [{}, []],
  ] as const) {
    assert.deepEqual(await written(said), writes)
  }
  assert.equal(controller.view.configuration.model, before, 'a status change alone must not reload the configuration')
  api.apply(tor(64502))
  assert.deepEqual(await written({}), [])
  assert.notEqual(controller.view.configuration.model, before)
  await controller.stop()
})

test('Controller does not write a BGPPeer status as a follower or when it is already up to date', async () => {
  const { api, controller, written } = await rig({ standby: true })
  const said = { tor: { up: 1, wanted: 1 } }
  api.put({ ...tor(), status: { sessions: '1/1' } })
  assert.deepEqual(await written({ tor: { up: 0, wanted: 1 } }), [])
  await controller.lead()
  assert.deepEqual(await written(said), [])
  assert.deepEqual(await written({ tor: { up: 0, wanted: 1 } }), ['tor 0/1'])
  await controller.stop()
})
