// SPDX-License-Identifier: Apache-2.0
/**
 * Tests memberlist with serf under packet loss, partitions and partial connectivity. gossip-serf.test.ts runs this
 * file.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Host } from '../../lab/host.ts'
import { until } from '../../lab/wait.ts'
import type { OurMember } from './gossip-member.ts'
import { GossipScene, type Pair, SECRET } from './gossip-scene.ts'
import type { SerfAgent } from './serf-agent.ts'

const SUSPECT_MS = 3000
const SLACK_MS = 6000
const BUSY_MS = 5000
const LOSS_MS = 20_000
/** Period in which every member is probed several times. */
const TRUSTED_MS = 9000
/** Long enough for a dead message to leave the broadcast queue: it is sent twice, in two gossip rounds of 100 ms. */
const UNHEARD_MS = 1500
/** A false dead message is refuted within a few gossip rounds, even if some are lost. */
const LASTING_MS = 5000

/** Adds an nftables rule to a host's input hook. A drop on output would return an error to the sender. */
async function filter(host: Host, rule: string): Promise<void> {
  await host.run(
    ['nft', '-f', '-'],
    `table inet trouble { chain input { type filter hook input priority 0; ${rule}; }\n }`,
  )
}

async function unfilter(host: Host): Promise<void> {
  await host.run(['nft', 'delete', 'table', 'inet', 'trouble'])
}

/** Returns the number of packets that matched the host's rule. */
async function countedBy(host: Host): Promise<number> {
  const listed = await host.run(['nft', 'list', 'table', 'inet', 'trouble'])
  return Number(/counter packets (\d+)/.exec(listed)?.[1] ?? 0)
}

/** Drops all traffic between two hosts. */
async function cut(one: Host, other: Host): Promise<void> {
  await filter(one, `ip saddr ${other.plan.address} drop`)
  await filter(other, `ip saddr ${one.plan.address} drop`)
}

async function heal(...hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) await unfilter(host)
}

async function seeEachOther(
  { ours, serf }: Pair,
  state: Readonly<{ ours: 'alive' | 'dead'; serf: 'alive' | 'failed' }>,
  patienceMs: number,
): Promise<void> {
  await Promise.all([ours.sees(serf.name, state.ours, patienceMs), serf.sees(ours.name, state.serf, patienceMs)])
}

/**
 * Polls every member for `durationMs`. Returns the members that an observer considered dead for too long, as "MEMBER of
 * OBSERVER".
 */
async function lastingDeaths(
  ours: readonly OurMember[],
  serfs: readonly SerfAgent[],
  forMs: number,
): Promise<string[]> {
  const sinceMs = new Map<string, number>()
  const lasting = new Set<string>()
  const look = (observer: string, name: string, isDead: boolean): void => {
    const about = `${name} of ${observer}`
    if (!isDead) sinceMs.delete(about)
    else if (!sinceMs.has(about)) sinceMs.set(about, performance.now())
    if (performance.now() - (sinceMs.get(about) ?? Infinity) > LASTING_MS) lasting.add(about)
  }
  const endMs = performance.now() + forMs
  while (performance.now() < endMs) {
    for (const observer of ours) {
      for (const { name, state } of await observer.members()) look(observer.name, name, state === 'dead')
    }
    for (const observer of serfs) {
      for (const { name, status } of await observer.members()) look(observer.name, name, status === 'failed')
    }
    await sleep(500)
  }
  return [...lasting]
}

/**
 * Waits for a period in which no member is suspected. Without indirect pings, a suspicion would occur every other
 * second. With them, it occurs only if this machine stalls for most of a second, and the member then refutes it.
 */
async function trusted(name: string, { ours, serf }: Pair): Promise<void> {
  const suspicions = (): number => ours.changes.length + serf.said('Suspect').length
  let [count, sinceMs] = [suspicions(), performance.now()]
  const isSo = async (): Promise<true | undefined> => {
    await sleep(100)
    const now = suspicions()
    if (now !== count) [count, sinceMs] = [now, performance.now()]
    return performance.now() - sinceMs >= TRUSTED_MS ? true : undefined
  }
  await until(isSo, () => `${name} is suspected again and again. ${serf.program.describe()}`, 5 * TRUSTED_MS)
}

const scene = await GossipScene.build(24)

await suite('memberlist with serf on a faulty network', { concurrency: true }, () => {
  test('no member stays dead under 30 % UDP packet loss for 20 s', async (t) => {
    const ring = scene.ring(t)
    const ours = await Promise.all([ring.ours({ key: SECRET }), ring.ours({ key: SECRET })])
    const serfs = await Promise.all([ring.serf({ key: SECRET }), ring.serf({ key: SECRET })])
    const all = [...ours, ...serfs]
    // Join every pair directly: this profile sends each broadcast only twice and may miss one of four members.
    for (const [index, member] of all.entries()) {
      for (const other of all.slice(0, index)) assert.equal(Number(await member.join(other.host)), 1)
    }
    const everybodyIsAlive = async (): Promise<true | undefined> => {
      const states = [
        ...(await Promise.all(ours.map((member) => member.members()))).flat().map(({ state }) => state),
        ...(await Promise.all(serfs.map((member) => member.members()))).flat().map(({ status }) => status),
      ]
      return states.length === all.length ** 2 && states.every((state) => state === 'alive') ? true : undefined
    }
    await until(everybodyIsAlive, () => 'all should find each other', BUSY_MS)
    for (const { host } of all) await filter(host, 'udp dport 7946 numgen random mod 100 < 30 counter drop')
    assert.deepEqual(await lastingDeaths(ours, serfs, LOSS_MS), [])
    for (const { host } of all) assert.ok((await countedBy(host)) > 0, 'no packet was dropped')
    await heal(...all.map(({ host }) => host))
    await until(everybodyIsAlive, () => 'all should be alive in the end', BUSY_MS)
  })

  test('partitioned members declare each other dead and recover after an explicit rejoin', async (t) => {
    const pair = await scene.ring(t).pair()
    const { ours, serf } = pair
    await cut(ours.host, serf.host)
    await seeEachOther(pair, { ours: 'dead', serf: 'failed' }, SUSPECT_MS + SLACK_MS)
    await sleep(UNHEARD_MS)
    await heal(ours.host, serf.host)
    // Neither memberlist nor this implementation reconnects to dead members. That is the caller's job.
    await sleep(UNHEARD_MS)
    await seeEachOther(pair, { ours: 'dead', serf: 'failed' }, 0)
    assert.equal(await ours.join(serf.host), 1)
    await seeEachOther(pair, { ours: 'alive', serf: 'alive' }, BUSY_MS)
  })

  test('serf learns from a ping that it was declared dead, and refutes it', async (t) => {
    const { ours, serf } = await scene.ring(t).pair()
    await cut(ours.host, serf.host)
    await ours.declareDead(serf.name)
    await sleep(UNHEARD_MS)
    await seeEachOther({ ours, serf }, { ours: 'dead', serf: 'alive' }, 0)
    await heal(ours.host, serf.host)
    await ours.sees(serf.name, 'alive', BUSY_MS)
    assert.equal((await serf.member(ours.name))?.status, 'alive')
  })

  test("serf's reconnect finds the local member after a partition heals", async (t) => {
    const pair = await scene.ring(t).pair({ serf: { reconnectEveryS: 1 } })
    await cut(pair.ours.host, pair.serf.host)
    await seeEachOther(pair, { ours: 'dead', serf: 'failed' }, SUSPECT_MS + SLACK_MS)
    await heal(pair.ours.host, pair.serf.host)
    await seeEachOther(pair, { ours: 'alive', serf: 'alive' }, BUSY_MS)
  })

  for (const blinded of ['serf', 'we'] as const) {
    test(`indirect pings keep a member alive that ${blinded === 'we' ? 'the local member does' : 'serf does'} not reach directly`, async (t) => {
      const ring = scene.ring(t)
      const { ours, serf } = await ring.pair()
      const third = await ring.ours()
      assert.equal(await third.join(serf.host, ours.host), 2)
      const observer = blinded === 'we' ? ours : serf
      await cut(observer.host, third.host)
      await trusted(third.name, { ours, serf })
      assert.deepEqual(
        ours.changes.filter(({ member: { state } }) => state === 'dead'),
        [],
      )
      assert.equal((await serf.member(third.name))?.status, 'alive')
    })
  }
})
