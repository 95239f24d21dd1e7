// SPDX-License-Identifier: Apache-2.0
/** Tests the order in which a speaker shuts its parts down, with the wiring that the daemon uses. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { L2Responder } from '../../src/l2/responder.ts'
import { HealthCheckRunner } from '../../src/speaker/health-checks/runner.ts'
import { MemberlistLink } from '../../src/speaker/membership/memberlist-link.ts'
import { SilentLinkDetector } from '../../src/speaker/membership/silent-link.ts'
import { SpeakerList } from '../../src/speaker/membership/speaker-list.ts'
import { MoveRecorder } from '../../src/speaker/move-recorder.ts'
import { BootDelay } from '../../src/speaker/standing/boot-delay.ts'
import { Layer2DrainSequencer } from '../../src/speaker/standing/drain.ts'
import { FailbackController } from '../../src/speaker/standing/failback.ts'
import { LastResortTracker } from '../../src/speaker/standing/last-resort-tracker.ts'
import { RejoinHold } from '../../src/speaker/standing/rejoin-hold.ts'
import { SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

/** The parts that only cancel their own background work. They do so in one synchronous step, in any order. */
const BACKGROUND_PARTS = [
  BootDelay,
  FailbackController,
  HealthCheckRunner,
  LastResortTracker,
  Layer2DrainSequencer,
  SilentLinkDetector,
]

/** Starts a speaker that has all optional parts, and returns the steps of its shutdown. */
async function recordShutdown(t: TestContext, { hasSuccessor }: { hasSuccessor: boolean }) {
  const cluster = new SimSpeakerCluster({ nodes: 1, services: 2 })
  await cluster.start([
    { electionOptions: { failback: 'manual', bootDelay: { bootTimeMs: cluster.clock.wallMs(), onEnd() {} } } },
  ])
  await cluster.advance(5000)

  const steps: string[] = []
  const record = (part: Function, method: string) => {
    const original = part.prototype[method]
    t.mock.method(part.prototype, method, function (this: unknown, ...args: unknown[]) {
      steps.push([`${part.name}.${method}`, ...(method === 'setHold' ? args : [])].join(' '))
      return original.apply(this, args)
    })
  }
  for (const part of [...BACKGROUND_PARTS, L2Responder, MemberlistLink, MoveRecorder, SpeakerList]) {
    record(part, 'close')
  }
  record(L2Responder, 'setHold')
  record(SpeakerList, 'leave')
  record(RejoinHold, 'end')

  const stopped = cluster.getNode(0).speaker.stop({ hasSuccessor })
  await cluster.advance(60_000)
  await stopped

  return { steps, pendingTimers: cluster.clock.pendingTimerCount }
}

const CLOSE_MEMBERSHIP = [
  'RejoinHold.end',
  'L2Responder.setHold rejoin false',
  'MemberlistLink.close',
  'SpeakerList.close',
]
const STOP_PLANNING = ['MoveRecorder.close', 'L2Responder.setHold shutdown true']
const CLOSE_RESPONDER = ['L2Responder.close', 'L2Responder.setHold shutdown true']
const CASES = [
  {
    name: 'replies until it has left the memberlist',
    hasSuccessor: false,
    expected: [...STOP_PLANNING, 'SpeakerList.leave', ...CLOSE_RESPONDER, ...CLOSE_MEMBERSHIP],
  },
  {
    name: 'with a successor does not leave, and replies after it has closed the memberlist',
    hasSuccessor: true,
    expected: [...STOP_PLANNING, ...CLOSE_MEMBERSHIP, ...CLOSE_RESPONDER],
  },
]
for (const { name, hasSuccessor, expected } of CASES) {
  test(`a speaker that shuts down ${name}`, async (t) => {
    const { steps, pendingTimers } = await recordShutdown(t, { hasSuccessor })

    const background = BACKGROUND_PARTS.map((part) => `${part.name}.close`)
    assert.deepEqual(
      steps.filter((step) => !background.includes(step)),
      expected,
    )

    const beforeMemberlist = steps.slice(0, steps.indexOf('SpeakerList.close'))
    assert.deepEqual(beforeMemberlist.filter((step) => background.includes(step)).toSorted(), background)
    assert.equal(pendingTimers, 0)
  })
}
