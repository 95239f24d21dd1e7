// SPDX-License-Identifier: Apache-2.0
/** Tests memberlist with serf under packet loss, partitions and partial connectivity. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { NetnsHost } from '../../framework/netns/netns-host.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { GOSSIP_KEY, GossipFixture, type MemberPair } from './gossip-fixture.ts'
import type { GossipMemberProcess } from './gossip-member.ts'
import type { SerfAgent } from './serf-agent.ts'

const SUSPECT_MS = 3000
const SLACK_MS = 6000
const RECOVERY_TIMEOUT_MS = 5000
const LOSS_MS = 20_000
/** Period in which every member is probed several times. */
const TRUSTED_MS = 9000
/** Long enough for a dead message to leave the broadcast queue: it is sent twice, in two gossip rounds of 100 ms. */
const BROADCAST_DRAIN_MS = 1500
/** A false dead message is refuted within a few gossip rounds, even if some are lost. */
const MAX_FALSE_DEATH_MS = 5000

/** Adds an nftables rule to a host's input hook. A drop on output would return an error to the sender. */
async function addInputRule(host: NetnsHost, rule: string): Promise<void> {
  await host.run(
    ['nft', '-f', '-'],
    `table inet faults { chain input { type filter hook input priority 0; ${rule}; }\n }`,
  )
}

async function removeRules(host: NetnsHost): Promise<void> {
  await host.run(['nft', 'delete', 'table', 'inet', 'faults'])
}

/** Returns the number of packets that matched the host's rule. */
async function readPacketCount(host: NetnsHost): Promise<number> {
  const listed = await host.run(['nft', 'list', 'table', 'inet', 'faults'])
  return Number(/counter packets (\d+)/.exec(listed)?.[1] ?? 0)
}

/** Drops all traffic between two hosts. */
async function partition(first: NetnsHost, other: NetnsHost): Promise<void> {
  await addInputRule(first, `ip saddr ${other.config.address} drop`)
  await addInputRule(other, `ip saddr ${first.config.address} drop`)
}

async function heal(...hosts: readonly NetnsHost[]): Promise<void> {
  for (const host of hosts) await removeRules(host)
}

async function waitForMutualState(
  { local, serf }: MemberPair,
  state: Readonly<{ ours: 'alive' | 'dead'; serf: 'alive' | 'failed' }>,
  timeoutMs: number,
): Promise<void> {
  await Promise.all([
    local.waitForState(serf.name, state.ours, timeoutMs),
    serf.waitForState(local.name, state.serf, timeoutMs),
  ])
}

/**
 * Polls every member for `durationMs`. Returns the members that an observer considered dead for too long, as "MEMBER of
 * OBSERVER".
 */
async function findPersistentDeaths(
  local: readonly GossipMemberProcess[],
  serfs: readonly SerfAgent[],
  durationMs: number,
): Promise<string[]> {
  const sinceMs = new Map<string, number>()
  const persistent = new Set<string>()
  const observe = (observer: string, name: string, isDead: boolean): void => {
    const key = `${name} of ${observer}`
    if (!isDead) sinceMs.delete(key)
    else if (!sinceMs.has(key)) sinceMs.set(key, performance.now())
    if (performance.now() - (sinceMs.get(key) ?? Infinity) > MAX_FALSE_DEATH_MS) persistent.add(key)
  }
  const endMs = performance.now() + durationMs
  while (performance.now() < endMs) {
    for (const observer of local) {
      for (const { name, state } of await observer.members()) observe(observer.name, name, state === 'dead')
    }
    for (const observer of serfs) {
      for (const { name, status } of await observer.members()) observe(observer.name, name, status === 'failed')
    }
    await sleep(500)
  }
  return [...persistent]
}

/**
 * Waits for a period in which no member is suspected. Without indirect pings, a suspicion would occur every other
 * second. With them, it occurs only if this machine stalls for most of a second, and the member then refutes it.
 */
async function waitUntilUnsuspected(name: string, { local, serf }: MemberPair): Promise<void> {
  const countSuspicions = (): number => local.changes.length + serf.findLogLines('Suspect').length
  let [count, sinceMs] = [countSuspicions(), performance.now()]
  const condition = async (): Promise<true | undefined> => {
    await sleep(100)
    const now = countSuspicions()
    if (now !== count) [count, sinceMs] = [now, performance.now()]
    return performance.now() - sinceMs >= TRUSTED_MS ? true : undefined
  }
  await pollUntil(condition, () => `${name} is suspected again and again. ${serf.program.describe()}`, 5 * TRUSTED_MS)
}

const fixture = await GossipFixture.build(24)

await suite('a memberlist shared with serf agents under packet loss and partitions', { concurrency: true }, () => {
  test('no memberlist member stays dead under 30 % UDP packet loss for 20 s', async (t) => {
    const cluster = fixture.createCluster(t)
    const local = await Promise.all([
      cluster.startMember({ key: GOSSIP_KEY }),
      cluster.startMember({ key: GOSSIP_KEY }),
    ])
    const serfs = await Promise.all([cluster.startSerf({ key: GOSSIP_KEY }), cluster.startSerf({ key: GOSSIP_KEY })])
    const all = [...local, ...serfs]

    // Join every pair directly: this profile sends each broadcast only twice and may miss one of four members.
    for (const [index, member] of all.entries()) {
      for (const other of all.slice(0, index)) assert.equal(Number(await member.join(other.host)), 1)
    }

    const areAllAlive = async (): Promise<true | undefined> => {
      const states = [
        ...(await Promise.all(local.map((member) => member.members()))).flat().map(({ state }) => state),
        ...(await Promise.all(serfs.map((member) => member.members()))).flat().map(({ status }) => status),
      ]
      return states.length === all.length ** 2 && states.every((state) => state === 'alive') ? true : undefined
    }
    await pollUntil(areAllAlive, () => 'all should find each other', RECOVERY_TIMEOUT_MS)

    for (const { host } of all) await addInputRule(host, 'udp dport 7946 numgen random mod 100 < 30 counter drop')
    assert.deepEqual(await findPersistentDeaths(local, serfs, LOSS_MS), [])
    for (const { host } of all) assert.ok((await readPacketCount(host)) > 0, 'no packet was dropped')

    await heal(...all.map(({ host }) => host))
    await pollUntil(areAllAlive, () => 'all should be alive in the end', RECOVERY_TIMEOUT_MS)
  })

  test('partitioned members declare each other dead and recover after an explicit rejoin', async (t) => {
    const pair = await fixture.createCluster(t).startPair()
    const { local, serf } = pair
    await partition(local.host, serf.host)
    await waitForMutualState(pair, { ours: 'dead', serf: 'failed' }, SUSPECT_MS + SLACK_MS)
    await sleep(BROADCAST_DRAIN_MS)
    await heal(local.host, serf.host)
    // Neither memberlist nor this implementation reconnects to dead members. That is the caller's job.
    await sleep(BROADCAST_DRAIN_MS)
    await waitForMutualState(pair, { ours: 'dead', serf: 'failed' }, 0)
    assert.equal(await local.join(serf.host), 1)
    await waitForMutualState(pair, { ours: 'alive', serf: 'alive' }, RECOVERY_TIMEOUT_MS)
  })

  test('serf learns from a ping that it was declared dead, and refutes it', async (t) => {
    const { local, serf } = await fixture.createCluster(t).startPair()
    await partition(local.host, serf.host)
    await local.declareDead(serf.name)
    await sleep(BROADCAST_DRAIN_MS)
    await waitForMutualState({ local, serf }, { ours: 'dead', serf: 'alive' }, 0)
    await heal(local.host, serf.host)
    await local.waitForState(serf.name, 'alive', RECOVERY_TIMEOUT_MS)
    assert.equal((await serf.getMember(local.name))?.status, 'alive')
  })

  test("serf's reconnect finds the metallb-ts member after a partition heals", async (t) => {
    const pair = await fixture.createCluster(t).startPair({ serf: { reconnectEveryS: 1 } })
    await partition(pair.local.host, pair.serf.host)
    await waitForMutualState(pair, { ours: 'dead', serf: 'failed' }, SUSPECT_MS + SLACK_MS)
    await heal(pair.local.host, pair.serf.host)
    await waitForMutualState(pair, { ours: 'alive', serf: 'alive' }, RECOVERY_TIMEOUT_MS)
  })

  for (const partitioned of ['serf', 'we'] as const) {
    test(`indirect pings keep a member alive that ${partitioned === 'we' ? 'the local member does' : 'serf does'} not reach directly`, async (t) => {
      const cluster = fixture.createCluster(t)
      const { local, serf } = await cluster.startPair()
      const third = await cluster.startMember()
      assert.equal(await third.join(serf.host, local.host), 2)
      const observer = partitioned === 'we' ? local : serf
      await partition(observer.host, third.host)
      await waitUntilUnsuspected(third.name, { local, serf })
      assert.deepEqual(
        local.changes.filter(({ member: { state } }) => state === 'dead'),
        [],
      )
      assert.equal((await serf.getMember(third.name))?.status, 'alive')
    })
  }
})
