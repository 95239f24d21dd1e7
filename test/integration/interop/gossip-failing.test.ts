// SPDX-License-Identifier: Apache-2.0
/**
 * Tests failure detection against serf: members that crash, hang and return.
 *
 * With two members, a crash is suspected at the end of the first probe that starts after it, which takes one to two
 * intervals. No third member can confirm the suspicion, so the suspicion timeout is `suspicionMult × max(1,
 * log10(members)) × probeIntervalMs`: 3 s with serf's `local` profile and 4 s with `lan`.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { LAN_GOSSIP_CONFIG } from '../../../src/gossip/config.ts'
import { GOSSIP_KEY, GossipFixture, LOCAL_GOSSIP_CONFIG, type MemberPair, measureDurationMs } from './gossip-fixture.ts'

/**
 * Allows for two probe intervals, which Lifeguard's health score stretches when a member misses acks on a loaded
 * machine.
 */
const SLACK_MS = 6000
/** Timeout for a state change that a member broadcasts about itself. */
const BROADCAST_TIMEOUT_MS = 2500
const RECOVERY_TIMEOUT_MS = 5000

const PROFILES = [
  { profile: 'local', config: LOCAL_GOSSIP_CONFIG, key: GOSSIP_KEY, suspectMs: 3000 },
  { profile: 'lan', config: LAN_GOSSIP_CONFIG, key: undefined, suspectMs: 4000 },
] as const

type TerminationCase = Readonly<{
  name: string
  terminate: (pair: MemberPair) => Promise<void>
  waitForDetection: (pair: MemberPair, timeoutMs: number) => Promise<unknown>
}>
const waitForLocalDetection: TerminationCase['waitForDetection'] = ({ local, serf }, timeoutMs) =>
  local.waitForState(serf.name, 'dead', timeoutMs)
const waitForSerfDetection: TerminationCase['waitForDetection'] = ({ local, serf }, timeoutMs) =>
  serf.waitForState(local.name, 'failed', timeoutMs)
const TERMINATIONS: readonly TerminationCase[] = [
  { name: 'a killed serf agent', terminate: ({ serf }) => serf.kill(), waitForDetection: waitForLocalDetection },
  { name: 'a killed local member', terminate: ({ local }) => local.kill(), waitForDetection: waitForSerfDetection },
  {
    name: 'a local member that closes its sockets',
    terminate: ({ local }) => local.close(),
    waitForDetection: waitForSerfDetection,
  },
]

const RESTARTS = [
  { when: 'before its failure is detected', isLeaving: false, isNoticed: false },
  { when: 'after being declared dead', isLeaving: false, isNoticed: true },
  { when: 'after leaving', isLeaving: true, isNoticed: true },
]

const fixture = await GossipFixture.build(40)

await suite("metallb-ts members and serf agents detect each other's failures", { concurrency: 5 }, () => {
  for (const { profile, config, key, suspectMs } of PROFILES) {
    for (const { name, terminate, waitForDetection } of TERMINATIONS) {
      test(`in a memberlist with serf, ${name} is declared dead only after ${suspectMs} ms of suspicion (profile ${profile}${key ? ', encrypted' : ''})`, async (t) => {
        const pair = await fixture
          .createCluster(t)
          .startPair({ local: { config, key: key ?? null }, serf: { profile, key } })
        const elapsedMs = await measureDurationMs(
          terminate(pair).then(() => waitForDetection(pair, suspectMs + SLACK_MS)),
        )
        assert.ok(elapsedMs >= suspectMs, `${elapsedMs} ms`)
      })
    }
  }

  test('a serf agent that leaves is marked as left immediately', async (t) => {
    const { local, serf } = await fixture.createCluster(t).startPair()
    await serf.leave()
    await local.waitForState(serf.name, 'left', BROADCAST_TIMEOUT_MS)
  })

  test('serf sees the metallb-ts member leave without suspicion, and marks it failed because it sent no serf leave intent', async (t) => {
    const { local, serf } = await fixture.createCluster(t).startPair()
    await local.leave()
    await serf.waitForState(local.name, 'failed', BROADCAST_TIMEOUT_MS)
    assert.deepEqual(serf.findLogLines('Suspect'), [])
  })

  test("a second member's confirmation shortens the suspicion timeout of a crashed member", async (t) => {
    const cluster = fixture.createCluster(t)
    const [{ local, serf }, third] = [await cluster.startPair(), await cluster.startMember()]
    assert.equal(await third.join(serf.host, local.host), 2)
    await third.kill()
    const elapsedMs = await measureDurationMs(
      Promise.all([local.waitForState(third.name, 'dead', 12_000), serf.waitForState(third.name, 'failed', 12_000)]),
    )
    // Without the confirmation, each member would wait six times the 3 s.
    assert.ok(elapsedMs >= 3000, `${elapsedMs} ms`)
  })

  test("a paused metallb-ts memberlist member refutes serf's suspicion and is never declared dead", async (t) => {
    const { local, serf } = await fixture.createCluster(t).startPair()
    const before = await local.getMember(local.name)
    await local.freeze()
    await serf.waitForLog(`Suspect ${local.name} has failed`, RECOVERY_TIMEOUT_MS)
    local.signal('SIGCONT')
    await sleep(4000)
    const after = await local.getMember(local.name)
    assert.ok((after?.incarnation ?? 0) > (before?.incarnation ?? 0))
    assert.equal((await serf.getMember(local.name))?.status, 'alive')
    assert.deepEqual(serf.findLogLines('EventMemberFailed'), [])
  })

  test('a metallb-ts member of a serf memberlist that was paused until declared dead rejoins with a higher incarnation', async (t) => {
    const { local, serf } = await fixture.createCluster(t).startPair()
    const before = await local.getMember(local.name)
    await local.freeze()
    await serf.waitForState(local.name, 'failed', 3000 + SLACK_MS)
    await sleep(1000)
    local.signal('SIGCONT')
    await serf.waitForState(local.name, 'alive', RECOVERY_TIMEOUT_MS)
    const after = await local.getMember(local.name)
    assert.ok((after?.incarnation ?? 0) > (before?.incarnation ?? 0))
    assert.deepEqual(
      local.changes.filter(({ member }) => member.state === 'dead'),
      [],
      'the resumed member declares no other member dead',
    )
  })

  test('a serf agent that was paused until it was declared dead is accepted into the memberlist again', async (t) => {
    const { local, serf } = await fixture.createCluster(t).startPair()
    const before = await local.getMember(serf.name)
    serf.program.signal('SIGSTOP')
    await local.waitForState(serf.name, 'dead', 3000 + SLACK_MS)
    serf.program.signal('SIGCONT')
    const after = await local.waitForState(serf.name, 'alive', RECOVERY_TIMEOUT_MS)
    assert.ok(after.incarnation > (before?.incarnation ?? 0))
  })

  for (const { when, isLeaving, isNoticed } of RESTARTS) {
    test(`a serf agent that restarts ${when} rejoins with its new tags`, async (t) => {
      const cluster = fixture.createCluster(t)
      const { local, serf } = await cluster.startPair()
      if (isLeaving) await serf.leave()
      await serf.kill()
      if (isNoticed) await local.waitForState(serf.name, isLeaving ? 'left' : 'dead', 3000 + SLACK_MS)
      const restarted = await cluster.startSerf({ tags: { life: 'second' } }, serf.host)
      assert.equal(await restarted.join(local.host), true)
      await local.waitForState(serf.name, 'alive', RECOVERY_TIMEOUT_MS)
      await local.waitForSerfTag(serf.name, 'second')
      await restarted.waitForState(local.name, 'alive', RECOVERY_TIMEOUT_MS)
    })

    test(`a metallb-ts member of a serf memberlist that restarts ${when} rejoins with its new metadata`, async (t) => {
      const cluster = fixture.createCluster(t)
      const { local, serf } = await cluster.startPair()
      if (isLeaving) await local.leave()
      await local.kill()
      if (isNoticed) await serf.waitForState(local.name, 'failed', 3000 + SLACK_MS)
      const restarted = await cluster.startMember({ meta: new TextEncoder().encode('second life') }, local.host)
      assert.equal(await restarted.join(serf.host), 1)
      await serf.waitForState(local.name, 'alive', RECOVERY_TIMEOUT_MS)
      await serf.waitForRole(local.name, 'second life')
    })
  }
})
