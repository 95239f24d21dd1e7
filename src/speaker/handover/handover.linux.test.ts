// SPDX-License-Identifier: Apache-2.0
/** Tests the two sides of a handover against each other, over real sockets on loopback. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { waitUntil } from '../../../test/framework/netns/poll.ts'
import type { DaemonContext } from '../../daemon/lifecycle.ts'
import type { ObjectSource } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { ReadinessChecks } from '../../server/readiness.ts'
import { prepareRunDirectory } from '../../server/run-directory.ts'
import { formatMemberTables } from '../membership/memberlist-debug.ts'
import { Handover, replyForSuccessor } from './handover.ts'
import type { RolloutState } from './rollout.ts'

const ADDRESS = '127.0.0.1'

async function findFreePort(): Promise<number> {
  const server = createServer().listen(0, ADDRESS)
  await once(server, 'listening')
  const address = server.address()
  assert(address && typeof address === 'object')
  await once(server.close(), 'close')
  return address.port
}

/** Creates the handover of one Pod. `state` is what its API server answers, and `restart` starts a new container. */
function createPod(t: TestContext, port: number, state: RolloutState | null) {
  const path = mkdtempSync(join(tmpdir(), 'handover-'))
  const stopped = Promise.withResolvers<void>()
  const exposed: DaemonContext['exposed'] = { adminHandlers: null, adminCommands: null, liveApi: null, api: null }
  const daemon = {
    clock: new SimClock(),
    directory: prepareRunDirectory(path),
    exposed,
    readiness: new ReadinessChecks(),
    log: createLog('error', () => {}),
    stopped: stopped.promise,
  }
  const restart = () => new Handover({ address: ADDRESS, port }, daemon)
  const handover = restart()
  t.after(() => {
    stopped.resolve()
    void handover.release()
    rmSync(path, { recursive: true })
  })

  const listed = Promise.withResolvers<void>()
  const source: ObjectSource = {
    start: () => listed.promise,
    refresh: async () => {},
    locate: (problem) => problem,
    stop: async () => {},
  }
  const pod = { ...daemon, handover, restart, source, state, reads: 0, hasTakenOver: false }
  const readRollout = async () => {
    pod.reads++
    return pod.state
  }

  return Object.assign(pod, {
    finishList: listed.resolve,
    stop: stopped.resolve,
    readRollout,
    /** Does what the startup probe's command does with the response, as it arrives in JSON. */
    hasStarted() {
      const response = JSON.stringify(exposed.adminHandlers?.members())
      return response !== undefined && typeof formatMemberTables(JSON.parse(response)) === 'string'
    },
    async standBy() {
      const result = await handover.standBy(source, readRollout)
      pod.hasTakenOver = result !== null
    },
  })
}

test('a standby passes its startup probe only after its list, and while no replaced speaker fails', async (t) => {
  const pod = createPod(t, await findFreePort(), 'working')
  void pod.standBy()
  await pod.clock.advance(5000)
  assert.equal(pod.hasStarted(), false)

  pod.state = 'failing'
  pod.finishList()
  await pod.clock.advance(60_000)
  assert.equal(pod.hasStarted(), false)

  pod.state = 'working'
  await pod.clock.advance(1000)
  assert.deepEqual([pod.hasStarted(), pod.hasTakenOver], [true, false])
})

test('a standby waits 45 s for a replaced speaker that has not reported, and takes over when its predecessor ends', async (t) => {
  const pod = createPod(t, await findFreePort(), 'unverified')
  pod.finishList()
  void pod.standBy()
  await pod.clock.advance(44_000)
  assert.equal(pod.hasStarted(), false)
  await pod.clock.advance(4000)
  assert.deepEqual([pod.hasStarted(), pod.hasTakenOver], [true, false])

  pod.state = 'alone'
  await pod.clock.advance(1000)
  assert.equal(pod.hasTakenOver, true)
})

test('a speaker confirms and releases its standby, which needs no API server for that', async (t) => {
  const port = await findFreePort()
  const [old, next] = [createPod(t, port, 'alone'), createPod(t, port, null)]
  old.handover.listen()
  assert.equal(await old.handover.confirmSuccessor(), false)

  next.state = 'working'
  next.finishList()
  const standingBy = next.standBy()
  await waitUntil(() => old.handover.confirmSuccessor())
  assert.equal(next.hasTakenOver, false)

  next.state = null
  void old.handover.release()
  await standingBy
  assert.deepEqual([next.handover.hasTakenOver, old.handover.hasTakenOver], [true, false])
})

test('a speaker leaves as usual if its standby is too slow to answer', async (t) => {
  const port = await findFreePort()
  const old = createPod(t, port, 'alone')
  old.handover.listen()
  const silent = connect(port, ADDRESS)
  t.after(() => silent.destroy())

  // The speaker asks only once it has accepted the connection.
  let confirming = Promise.resolve(true)
  await waitUntil(async () => {
    confirming = old.handover.confirmSuccessor()
    return await Promise.race([confirming.then(() => false), sleep(5, true)])
  })
  await old.clock.advance(1000)
  assert.equal(await confirming, false)
})

test('a stopped speaker still replies 4 s after a release that a slow API server has delayed by 3 s', async () => {
  const clock = new SimClock()
  const responder = { replyMs: 0, isClosed: false }

  replyForSuccessor({ heartbeat: (ms) => (responder.replyMs = ms), close: () => (responder.isClosed = true) }, clock)
  await clock.advance(7000)

  assert.ok(responder.replyMs >= 7000 && !responder.isClosed)
})

test('a standby that is stopped does not take over', async (t) => {
  const pod = createPod(t, await findFreePort(), 'working')
  pod.finishList()
  const standingBy = pod.standBy()
  await pod.clock.advance(1000)
  pod.stop()
  await standingBy
  assert.equal(pod.hasTakenOver, false)
})

test('without an API server, a new speaker starts if the port is free, and a restarted one sends no request', async (t) => {
  const pod = createPod(t, await findFreePort(), null)
  await pod.standBy()
  assert.deepEqual([pod.hasTakenOver, pod.reads], [true, 1])

  pod.handover.listen()
  assert.equal(await pod.restart().standBy(pod.source, pod.readRollout), pod.source)
  assert.equal(pod.reads, 1)
})
