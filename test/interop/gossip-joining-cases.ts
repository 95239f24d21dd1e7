// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that local members and serf agents join each other and decode all of each other's messages. gossip-serf.test.ts
 * runs this file.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { until } from '../../lab/wait.ts'
import { LAN } from '../../src/gossip/config.ts'
import { MEMBERLIST_VERSIONS } from '../../src/gossip/member.ts'
import type { GossipDrop } from '../../src/gossip/messages.ts'
import { GossipScene, LOCAL, type Pair, SECRET, SERF_VERSIONS } from './gossip-scene.ts'
import { RING_PORT } from './serf-agent.ts'

/**
 * Timeout for an update spread by gossip, which is sent ten times a second. It is well below the 15 s between TCP
 * push/pull syncs.
 */
const GOSSIP_MS = 4000

type Join = Readonly<{ isEncrypted: boolean; isCompressing: boolean; by: 'us' | 'serf' }>
const JOINS: readonly Join[] = [true, false].flatMap((isEncrypted) =>
  [true, false].flatMap((isCompressing) => (['us', 'serf'] as const).map((by) => ({ isEncrypted, isCompressing, by }))),
)

const text = (words: string): Uint8Array => new TextEncoder().encode(words)
/** Every byte value twice, which fills the 512 bytes of member metadata. */
const BINARY = Uint8Array.from({ length: 512 }, (_, index) => index % 256)

/** Asserts that neither side dropped a message or logged an error. */
async function assertUnderstood({ ours, serf }: Pair): Promise<void> {
  const { drops } = await ours.counters()
  assert.deepEqual(
    Object.entries(drops).filter(([, count]) => count > 0),
    [],
    "the local member decodes all of serf's messages",
  )
  assert.deepEqual(
    [...serf.said('[ERR]'), ...serf.said('[WARN] memberlist')],
    [],
    "serf decodes all of the local member's messages",
  )
}

type Keys = readonly [string, Uint8Array | null, Uint8Array | undefined, GossipDrop]
const KEYS: readonly Keys[] = [
  ['the encryption keys differ', SECRET.toReversed(), SECRET, 'notDecrypted'],
  ['only the local member has a key', SECRET, undefined, 'notEncrypted'],
  ['only serf has a key', null, SECRET, 'notDecrypted'],
]

function namesOf(members: readonly Readonly<{ name: string }>[]): string[] {
  return members.map(({ name }) => name)
}

const scene = await GossipScene.build(48)

await suite('joining a memberlist with serf', { concurrency: 3 }, () => {
  for (const { isEncrypted, isCompressing, by } of JOINS) {
    const how = `${isEncrypted ? '' : 'not '}encrypted, ${isCompressing ? '' : 'not '}compressed`
    test(`a join initiated by ${by} succeeds and metadata updates spread over UDP (${how})`, async (t) => {
      const ring = scene.ring(t)
      const key = isEncrypted ? SECRET : null
      const config = { ...LOCAL, enableCompression: isCompressing }
      const [ours, serf] = await Promise.all([
        ring.ours({ key, config, meta: text('first words') }),
        ring.serf({ key: key ?? undefined, isCompressing, tags: { kind: 'router' } }),
      ])
      if (by === 'us') assert.equal(await ours.join(serf.host), 1)
      else assert.equal(await serf.join(ours.host), true)
      await ours.sees(serf.name, 'alive', GOSSIP_MS)
      await serf.sees(ours.name, 'alive', GOSSIP_MS)
      await ours.hearsTag(serf.name, 'router')
      await serf.showsRole(ours.name, 'first words')
      await ours.setMeta(text('second words'))
      await serf.showsRole(ours.name, 'second words')
      await serf.setTag('kind', 'switch')
      await ours.hearsTag(serf.name, 'switch')
      await assertUnderstood({ ours, serf })
    })
  }

  test('a local member joins a serf agent over IPv6', async (t) => {
    const ring = scene.ring(t)
    const hosts = [scene.host(), scene.host()] as const
    const addresses = ['fd00::1', 'fd00::2'] as const
    for (const [index, host] of hosts.entries())
      await host.run(['ip', 'address', 'add', `${addresses[index]}/64`, 'dev', 'eth0', 'nodad'])
    const ours = await ring.ours({ key: SECRET, bind: { address: addresses[0], port: RING_PORT } }, hosts[0])
    const serf = await ring.serf({ key: SECRET, address: addresses[1] }, hosts[1])
    assert.equal(await ours.joinAt(addresses[1]), 1)
    const { address } = await ours.sees(serf.name, 'alive', GOSSIP_MS)
    const { addr } = await serf.sees(ours.name, 'alive', GOSSIP_MS)
    assert.deepEqual([address, addr], ['fd00::2', `[fd00::1]:${RING_PORT}`])
    await assertUnderstood({ ours, serf })
  })

  test('512 bytes of binary metadata pass through serf unchanged', async (t) => {
    const ring = scene.ring(t)
    const [first, second, serf] = await Promise.all([ring.ours(), ring.ours({ meta: BINARY }), ring.serf()])
    assert.equal(await second.join(serf.host), 1)
    assert.equal(await first.join(serf.host), 1)
    assert.deepEqual(Buffer.from((await first.sees(second.name, 'alive', GOSSIP_MS)).meta), Buffer.from(BINARY))
    await second.setMeta(BINARY.toReversed())
    await until(
      async () => ((await first.member(second.name))?.meta[0] === 255 ? true : undefined),
      () => 'changed metadata should arrive by gossip',
      GOSSIP_MS,
    )
    assert.deepEqual(Buffer.from((await first.member(second.name))?.meta ?? []), Buffer.from(BINARY.toReversed()))
    // The metadata starts like serf's tag encoding but is not valid. serf only logs an error.
    assert.equal((await serf.member(second.name))?.status, 'alive')
    assert.deepEqual(
      serf.said('[ERR]').filter((line) => !line.includes('Failed to decode tags')),
      [],
    )
  })

  for (const [name, key, theirs, drop] of KEYS) {
    test(`joining fails both ways and undecodable messages are counted if ${name}`, async (t) => {
      const ring = scene.ring(t)
      const [ours, serf] = await Promise.all([ring.ours({ key }), ring.serf({ key: theirs })])
      assert.equal(await ours.join(serf.host), 0)
      assert.equal(await serf.join(ours.host), false)
      assert.deepEqual(namesOf(await ours.members()), [ours.name])
      assert.deepEqual(namesOf(await serf.members()), [serf.name])
      const dropped = Object.entries((await ours.counters()).drops).filter(([, count]) => count > 0)
      assert.deepEqual(Object.keys(Object.fromEntries(dropped)), [drop])
    })
  }

  test('a member with delegate protocol version 0, as in MetalLB, cannot join serf or be joined by it', async (t) => {
    const ring = scene.ring(t)
    const [ours, serf] = await Promise.all([ring.ours({ versions: MEMBERLIST_VERSIONS }), ring.serf()])
    await ours.join(serf.host)
    await serf.join(ours.host)
    assert.deepEqual(namesOf(await ours.members()), [ours.name])
    assert.deepEqual(namesOf(await serf.members()), [serf.name])
    assert.match(serf.said('[ERR]').join(), /delegate protocol version \(0\) is incompatible/)
  })

  test('serf decodes and relays a push/pull state of 200 members', async (t) => {
    const ring = scene.ring(t)
    const host = scene.host()
    const known = Array.from({ length: 200 }, (_, index) => ({
      name: `pretended-${index}`,
      address: Uint8Array.from(host.plan.address.split('.').map(Number)),
      port: 10_000 + index,
      meta: BINARY.subarray(0, 200),
      versions: SERF_VERSIONS,
      incarnation: 1,
    }))
    // These members do not exist and would soon be declared dead. So the member that knows them starts last and has a
    // long suspicion timeout.
    const config = { ...LOCAL, tcpTimeoutMs: LAN.tcpTimeoutMs, suspicionMult: 30 }
    const [second, serf] = await Promise.all([ring.ours({ config }), ring.serf({ profile: 'lan' })])
    const ours = await ring.ours({ known, config }, host)
    assert.equal(await ours.join(serf.host), 1)
    assert.equal((await serf.members()).length, 202)
    assert.equal(await second.join(serf.host), 1)
    assert.equal((await second.members()).length, 203)
    const pretended = await second.member('pretended-199')
    assert.deepEqual(Buffer.from(pretended?.meta ?? []), Buffer.from(BINARY.subarray(0, 200)))
    // serf logs failed pings and push/pull syncs for the fake members, which is expected.
    const complaints = serf.said('[ERR]').filter((line) => !/fallback (?:TCP )?ping|with pretended-/.test(line))
    assert.deepEqual(complaints, [])
  })
})
