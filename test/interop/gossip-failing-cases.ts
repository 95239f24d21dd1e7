// SPDX-License-Identifier: Apache-2.0
/**
 * Tests failure detection against serf: members that crash, hang and return. gossip-serf.test.ts runs this file.
 *
 * With two members, a crash is suspected at the end of the first probe that starts after it, which takes one to two
 * intervals. No third member can confirm the suspicion, so the suspicion timeout is `suspicionMult × max(1,
 * log10(members)) × probeIntervalMs`: 3 s with serf's `local` profile and 4 s with `lan`.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { LAN } from '../../src/gossip/config.ts'
import { GossipScene, LOCAL, type Pair, SECRET, took } from './gossip-scene.ts'

/**
 * Allows for two probe intervals, which Lifeguard's health score stretches when a member misses acks on a loaded
 * machine.
 */
const SLACK_MS = 6000
/** Timeout for a state change that a member broadcasts about itself. */
const TOLD_MS = 2500
const BUSY_MS = 5000

const PROFILES = [
  { profile: 'local', config: LOCAL, key: SECRET, suspectMs: 3000 },
  { profile: 'lan', config: LAN, key: undefined, suspectMs: 4000 },
] as const

type End = Readonly<{
  name: string
  end: (pair: Pair) => Promise<void>
  seenBy: (pair: Pair, patienceMs: number) => Promise<unknown>
}>
const seenByUs: End['seenBy'] = ({ ours, serf }, patienceMs) => ours.sees(serf.name, 'dead', patienceMs)
const seenBySerf: End['seenBy'] = ({ ours, serf }, patienceMs) => serf.sees(ours.name, 'failed', patienceMs)
const ENDS: readonly End[] = [
  { name: 'a killed serf agent', end: ({ serf }) => serf.kill(), seenBy: seenByUs },
  { name: 'a killed local member', end: ({ ours }) => ours.kill(), seenBy: seenBySerf },
  { name: 'a local member that closes its sockets', end: ({ ours }) => ours.close(), seenBy: seenBySerf },
]

const RESTARTS = [
  { when: 'before its failure is detected', isLeaving: false, isNoticed: false },
  { when: 'after being declared dead', isLeaving: false, isNoticed: true },
  { when: 'after leaving', isLeaving: true, isNoticed: true },
]

const scene = await GossipScene.build(40)

await suite('memberlist failure detection with serf', { concurrency: 5 }, () => {
  for (const { profile, config, key, suspectMs } of PROFILES) {
    for (const { name, end, seenBy } of ENDS) {
      test(`${name} is declared dead only after ${suspectMs} ms of suspicion (profile ${profile}${key ? ', encrypted' : ''})`, async (t) => {
        const pair = await scene.ring(t).pair({ ours: { config, key: key ?? null }, serf: { profile, key } })
        const tookMs = await took(end(pair).then(() => seenBy(pair, suspectMs + SLACK_MS)))
        assert.ok(tookMs >= suspectMs, `${tookMs} ms`)
      })
    }
  }

  test('a serf agent that leaves is marked as left immediately', async (t) => {
    const { ours, serf } = await scene.ring(t).pair()
    await serf.leave()
    await ours.sees(serf.name, 'left', TOLD_MS)
  })

  test('serf sees the local member leave without suspicion, and marks it failed because it sent no serf leave intent', async (t) => {
    const { ours, serf } = await scene.ring(t).pair()
    await ours.leave()
    await serf.sees(ours.name, 'failed', TOLD_MS)
    assert.deepEqual(serf.said('Suspect'), [])
  })

  test("a second member's confirmation shortens the suspicion timeout of a crashed member", async (t) => {
    const ring = scene.ring(t)
    const [{ ours, serf }, third] = [await ring.pair(), await ring.ours()]
    assert.equal(await third.join(serf.host, ours.host), 2)
    await third.kill()
    const tookMs = await took(
      Promise.all([ours.sees(third.name, 'dead', 12_000), serf.sees(third.name, 'failed', 12_000)]),
    )
    // Without the confirmation, each member would wait six times the 3 s.
    assert.ok(tookMs >= 3000, `${tookMs} ms`)
  })

  test("a paused local member refutes serf's suspicion and is never declared dead", async (t) => {
    const { ours, serf } = await scene.ring(t).pair()
    const before = await ours.member(ours.name)
    await ours.freeze()
    await serf.saysThat(`Suspect ${ours.name} has failed`, BUSY_MS)
    ours.signal('SIGCONT')
    await sleep(4000)
    const after = await ours.member(ours.name)
    assert.ok((after?.incarnation ?? 0) > (before?.incarnation ?? 0))
    assert.equal((await serf.member(ours.name))?.status, 'alive')
    assert.deepEqual(serf.said('EventMemberFailed'), [])
  })

  test('a local member that was paused until declared dead rejoins with a higher incarnation', async (t) => {
    const { ours, serf } = await scene.ring(t).pair()
    const before = await ours.member(ours.name)
    await ours.freeze()
    await serf.sees(ours.name, 'failed', 3000 + SLACK_MS)
    await sleep(1000)
    ours.signal('SIGCONT')
    await serf.sees(ours.name, 'alive', BUSY_MS)
    const after = await ours.member(ours.name)
    assert.ok((after?.incarnation ?? 0) > (before?.incarnation ?? 0))
    assert.deepEqual(
      ours.changes.filter(({ member }) => member.state === 'dead'),
      [],
      'the resumed member declares no other member dead',
    )
  })

  test('a serf agent that was paused until declared dead is accepted again', async (t) => {
    const { ours, serf } = await scene.ring(t).pair()
    const before = await ours.member(serf.name)
    serf.program.signal('SIGSTOP')
    await ours.sees(serf.name, 'dead', 3000 + SLACK_MS)
    serf.program.signal('SIGCONT')
    const after = await ours.sees(serf.name, 'alive', BUSY_MS)
    assert.ok(after.incarnation > (before?.incarnation ?? 0))
  })

  for (const { when, isLeaving, isNoticed } of RESTARTS) {
    test(`a serf agent that restarts ${when} rejoins with its new tags`, async (t) => {
      const ring = scene.ring(t)
      const { ours, serf } = await ring.pair()
      if (isLeaving) await serf.leave()
      await serf.kill()
      if (isNoticed) await ours.sees(serf.name, isLeaving ? 'left' : 'dead', 3000 + SLACK_MS)
      const anew = await ring.serf({ tags: { life: 'second' } }, serf.host)
      assert.equal(await anew.join(ours.host), true)
      await ours.sees(serf.name, 'alive', BUSY_MS)
      await ours.hearsTag(serf.name, 'second')
      await anew.sees(ours.name, 'alive', BUSY_MS)
    })

    test(`a local member that restarts ${when} rejoins with its new metadata`, async (t) => {
      const ring = scene.ring(t)
      const { ours, serf } = await ring.pair()
      if (isLeaving) await ours.leave()
      await ours.kill()
      if (isNoticed) await serf.sees(ours.name, 'failed', 3000 + SLACK_MS)
      const anew = await ring.ours({ meta: new TextEncoder().encode('second life') }, ours.host)
      assert.equal(await anew.join(serf.host), 1)
      await serf.sees(ours.name, 'alive', BUSY_MS)
      await serf.showsRole(ours.name, 'second life')
    })
  }
})
