// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildMetallbObject, buildPoolObject } from '../../test/framework/builders/model/kube-objects.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { waitTimerTicks } from '../../test/framework/fake/timer-ticks.ts'
import type { AnnouncementIndexHooks } from '../cluster-state/announcement-index.ts'
import type { BgpSessionCount } from '../cluster-state/bgp-session-index.ts'
import { systemClock } from '../lib/clock.ts'
import { createLog } from '../lib/log.ts'
import { Controller } from './controller.ts'

const clock = { ...systemClock, after: (_delayMs: number, fire: () => void) => systemClock.after(0, fire) }
const buildPeer = (myASN = 64500) =>
  buildMetallbObject('BGPPeer', 'tor', { myASN, peerASN: 64501, peerAddress: '192.0.2.1' })

/** Stubs for the parts of the speaker status watch that these tests do not use. */
const EMPTY_WATCH = {
  isAnnounced: () => false,
  getDownSessions: () => ({ all: [], hasOnlyInactiveStatuses: false }),
  setLostNodes: () => {},
}

/** Starts a controller and returns a function that changes the session counts reported for the BGPPeer `tor`. */
async function createFixture({ standby = false } = {}) {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(buildPoolObject('a', ['198.51.100.0/24']), buildPeer())
  let counts = new Map<string, BgpSessionCount>()
  let hooks: AnnouncementIndexHooks | null = null
  const startWatch = (watchHooks: AnnouncementIndexHooks) => {
    hooks = watchHooks
    return { ...EMPTY_WATCH, getSessionCounts: () => counts, ready: Promise.resolve(), stop: () => {} }
  }
  const client = api.createClient()
  const common = { namespace: 'metallb-system', classes: [], fillDefaults: true, clock, log: createLog('none') }
  const announcements = { startWatch, diagnose: async () => null }
  const controller = new Controller({ ...common, source: client, sink: client, standby, announcements })
  await controller.start()
  /** Reports the given session counts and returns the resulting BGPPeer status writes. */
  const reportSessions = async (reported: Readonly<Record<string, BgpSessionCount>>) => {
    counts = new Map(Object.entries(reported))
    hooks?.onSessionsChanged()
    await waitTimerTicks(20)
    await controller.idle()
    const writes = api.statusWrites.splice(0).filter(({ object }) => object.kind === 'BGPPeer')
    return writes.map(({ object, status }) => `${object.name} ${String(status['sessions'])}`)
  }
  return { api, controller, reportSessions }
}

test("Controller writes the number of established sessions to a BGPPeer's status when it changes", async () => {
  const { api, controller, reportSessions } = await createFixture()
  const before = controller.view.configuration.model
  for (const { reported, writes } of [
    { reported: {}, writes: [] }, // MetalLB's speakers report no sessions.
    { reported: { tor: { up: 0, configured: 3 }, deleted: { up: 0, configured: 3 } }, writes: ['tor 0/3'] },
    { reported: { tor: { up: 0, configured: 3 } }, writes: [] },
    { reported: { tor: { up: 2, configured: 3 } }, writes: ['tor 2/3'] },
    { reported: {}, writes: ['tor 0/0'] },
    { reported: {}, writes: [] },
  ] as const) {
    assert.deepEqual(await reportSessions(reported), writes)
  }
  assert.equal(controller.view.configuration.model, before, 'a status change alone must not reload the configuration')
  api.apply(buildPeer(64502))
  assert.deepEqual(await reportSessions({}), [])
  assert.notEqual(controller.view.configuration.model, before)
  await controller.stop()
})

test('Controller does not write a BGPPeer status as a follower or when it is already up to date', async () => {
  const { api, controller, reportSessions } = await createFixture({ standby: true })
  const reported = { tor: { up: 1, configured: 1 } }
  api.put({ ...buildPeer(), status: { sessions: '1/1' } })
  assert.deepEqual(await reportSessions({ tor: { up: 0, configured: 1 } }), [])
  await controller.startLeading()
  assert.deepEqual(await reportSessions(reported), [])
  assert.deepEqual(await reportSessions({ tor: { up: 0, configured: 1 } }), ['tor 0/1'])
  await controller.stop()
})
