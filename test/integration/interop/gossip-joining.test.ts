// SPDX-License-Identifier: Apache-2.0
/** Tests that local members and serf agents join each other and decode all of each other's messages. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { LAN_GOSSIP_CONFIG } from '../../../src/gossip/config.ts'
import { deriveMemberlistKeys } from '../../../src/gossip/crypto.ts'
import { MEMBERLIST_VERSIONS } from '../../../src/gossip/member.ts'
import type { GossipDropReason } from '../../../src/gossip/messages.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { GOSSIP_KEY, GossipFixture, LOCAL_GOSSIP_CONFIG, type MemberPair, SERF_VERSIONS } from './gossip-fixture.ts'
import { GOSSIP_PORT } from './serf-agent.ts'

/**
 * Timeout for an update spread by gossip, which is sent ten times a second. It is well below the 15 s between TCP
 * push/pull syncs.
 */
const GOSSIP_TIMEOUT_MS = 4000

type JoinCase = Readonly<{ isEncrypted: boolean; isCompressing: boolean; by: 'us' | 'serf' }>
const JOINS: readonly JoinCase[] = [true, false].flatMap((isEncrypted) =>
  [true, false].flatMap((isCompressing) => (['us', 'serf'] as const).map((by) => ({ isEncrypted, isCompressing, by }))),
)

const encodeText = (value: string): Uint8Array => new TextEncoder().encode(value)
/** Every byte value twice, which fills the 512 bytes of member metadata. */
const BINARY = Uint8Array.from({ length: 512 }, (_, index) => index % 256)

/** Asserts that neither side dropped a message or logged an error. */
async function assertUnderstood({ local, serf }: MemberPair): Promise<void> {
  const { drops } = await local.counters()
  assert.deepEqual(
    Object.entries(drops).filter(([, count]) => count > 0),
    [],
    "the local member decodes all of serf's messages",
  )
  assert.deepEqual(
    [...serf.findLogLines('[ERR]'), ...serf.findLogLines('[WARN] memberlist')],
    [],
    "serf decodes all of the local member's messages",
  )
}

type KeyMismatchCase = Readonly<{
  name: string
  key: Uint8Array | null
  serfKey: Uint8Array | undefined
  drop: GossipDropReason
}>
const KEY_MISMATCHES: readonly KeyMismatchCase[] = [
  { name: 'the encryption keys differ', key: GOSSIP_KEY.toReversed(), serfKey: GOSSIP_KEY, drop: 'notDecrypted' },
  { name: 'only the local member has a key', key: GOSSIP_KEY, serfKey: undefined, drop: 'notEncrypted' },
  { name: 'only serf has a key', key: null, serfKey: GOSSIP_KEY, drop: 'notDecrypted' },
]

function listNames(members: readonly Readonly<{ name: string }>[]): string[] {
  return members.map(({ name }) => name)
}

const fixture = await GossipFixture.build(48)

await suite("metallb-ts members and serf agents join each other's memberlist", { concurrency: 3 }, () => {
  for (const { isEncrypted, isCompressing, by } of JOINS) {
    const transport = `${isEncrypted ? '' : 'not '}encrypted, ${isCompressing ? '' : 'not '}compressed`
    test(`a memberlist join with serf that is initiated by ${by} succeeds, and metadata updates spread over UDP (${transport})`, async (t) => {
      const cluster = fixture.createCluster(t)
      const key = isEncrypted ? GOSSIP_KEY : null
      const config = { ...LOCAL_GOSSIP_CONFIG, enableCompression: isCompressing }
      const [local, serf] = await Promise.all([
        cluster.startMember({ key, config, meta: encodeText('first words') }),
        cluster.startSerf({ key: key ?? undefined, isCompressing, tags: { kind: 'router' } }),
      ])
      if (by === 'us') assert.equal(await local.join(serf.host), 1)
      else assert.equal(await serf.join(local.host), true)
      await local.waitForState(serf.name, 'alive', GOSSIP_TIMEOUT_MS)
      await serf.waitForState(local.name, 'alive', GOSSIP_TIMEOUT_MS)
      await local.waitForSerfTag(serf.name, 'router')
      await serf.waitForRole(local.name, 'first words')
      await local.setMeta(encodeText('second words'))
      await serf.waitForRole(local.name, 'second words')
      await serf.setTag('kind', 'switch')
      await local.waitForSerfTag(serf.name, 'switch')
      await assertUnderstood({ local, serf })
    })
  }

  for (const by of ['us', 'serf']) {
    test(`a join that is initiated by ${by} succeeds if serf has the key of MetalLB 0.16.2, and updates spread over UDP`, async (t) => {
      const cluster = fixture.createCluster(t)
      const secret = encodeText('A1b2C3d4E5f6G7h8I9j0Kw')
      const key = deriveMemberlistKeys(secret).hashed
      const [local, serf] = await Promise.all([cluster.startMember({ secret }), cluster.startSerf({ key })])

      if (by === 'us') assert.equal(await local.join(serf.host), 1)
      else assert.equal(await serf.join(local.host), true)
      await serf.waitForState(local.name, 'alive', GOSSIP_TIMEOUT_MS)

      await local.setMeta(encodeText('new words'))
      await serf.waitForRole(local.name, 'new words')
      await serf.setTag('kind', 'switch')
      await local.waitForSerfTag(serf.name, 'switch')

      // Only our first request has the other key.
      assert.equal(serf.findLogLines('[ERR]').length, by === 'us' ? 1 : 0)
      assert.equal((await local.counters()).drops.notDecrypted, 0)
    })
  }

  test('a metallb-ts memberlist member joins a serf agent over IPv6', async (t) => {
    const cluster = fixture.createCluster(t)
    const hosts = [fixture.allocateHost(), fixture.allocateHost()] as const
    const addresses = ['fd00::1', 'fd00::2'] as const
    for (const [index, host] of hosts.entries()) {
      await host.run(['ip', 'address', 'add', `${addresses[index]}/64`, 'dev', 'eth0', 'nodad'])
    }
    const local = await cluster.startMember(
      { key: GOSSIP_KEY, bind: { address: addresses[0], port: GOSSIP_PORT } },
      hosts[0],
    )
    const serf = await cluster.startSerf({ key: GOSSIP_KEY, address: addresses[1] }, hosts[1])
    assert.equal(await local.joinAddresses(addresses[1]), 1)
    const { address } = await local.waitForState(serf.name, 'alive', GOSSIP_TIMEOUT_MS)
    const { addr } = await serf.waitForState(local.name, 'alive', GOSSIP_TIMEOUT_MS)
    assert.deepEqual([address, addr], ['fd00::2', `[fd00::1]:${GOSSIP_PORT}`])
    await assertUnderstood({ local, serf })
  })

  test('512 bytes of binary metadata pass through serf unchanged', async (t) => {
    const cluster = fixture.createCluster(t)
    const [first, second, serf] = await Promise.all([
      cluster.startMember(),
      cluster.startMember({ meta: BINARY }),
      cluster.startSerf(),
    ])

    assert.equal(await second.join(serf.host), 1)
    assert.equal(await first.join(serf.host), 1)
    assert.deepEqual(
      Buffer.from((await first.waitForState(second.name, 'alive', GOSSIP_TIMEOUT_MS)).meta),
      Buffer.from(BINARY),
    )

    await second.setMeta(BINARY.toReversed())
    await pollUntil(
      async () => ((await first.getMember(second.name))?.meta[0] === 255 ? true : undefined),
      () => 'changed metadata should arrive by gossip',
      GOSSIP_TIMEOUT_MS,
    )
    assert.deepEqual(Buffer.from((await first.getMember(second.name))?.meta ?? []), Buffer.from(BINARY.toReversed()))

    // The metadata starts like serf's tag encoding but is not valid. serf only logs an error.
    assert.equal((await serf.getMember(second.name))?.status, 'alive')
    assert.deepEqual(
      serf.findLogLines('[ERR]').filter((line) => !line.includes('Failed to decode tags')),
      [],
    )
  })

  for (const { name, key, serfKey, drop } of KEY_MISMATCHES) {
    test(`joining a memberlist with serf fails both ways and undecodable messages are counted if ${name}`, async (t) => {
      const cluster = fixture.createCluster(t)
      const [local, serf] = await Promise.all([cluster.startMember({ key }), cluster.startSerf({ key: serfKey })])
      assert.equal(await local.join(serf.host), 0)
      assert.equal(await serf.join(local.host), false)
      assert.deepEqual(listNames(await local.members()), [local.name])
      assert.deepEqual(listNames(await serf.members()), [serf.name])
      const dropped = Object.entries((await local.counters()).drops).filter(([, count]) => count > 0)
      assert.deepEqual(Object.keys(Object.fromEntries(dropped)), [drop])
    })
  }

  test('a member with delegate protocol version 0, as in MetalLB, cannot join serf or be joined by it', async (t) => {
    const cluster = fixture.createCluster(t)
    const [local, serf] = await Promise.all([
      cluster.startMember({ versions: MEMBERLIST_VERSIONS }),
      cluster.startSerf(),
    ])
    await local.join(serf.host)
    await serf.join(local.host)
    assert.deepEqual(listNames(await local.members()), [local.name])
    assert.deepEqual(listNames(await serf.members()), [serf.name])
    assert.match(serf.findLogLines('[ERR]').join(), /delegate protocol version \(0\) is incompatible/)
  })

  test('serf decodes and relays a push/pull state of 200 members', async (t) => {
    const cluster = fixture.createCluster(t)
    const host = fixture.allocateHost()
    const known = Array.from({ length: 200 }, (_, index) => ({
      name: `pretended-${index}`,
      address: Uint8Array.from(host.config.address.split('.').map(Number)),
      port: 10_000 + index,
      meta: BINARY.subarray(0, 200),
      versions: SERF_VERSIONS,
      incarnation: 1,
    }))

    // These members do not exist and would soon be declared dead. So the member that knows them starts last and has a
    // long suspicion timeout.
    const config = { ...LOCAL_GOSSIP_CONFIG, tcpTimeoutMs: LAN_GOSSIP_CONFIG.tcpTimeoutMs, suspicionMult: 30 }
    const [second, serf] = await Promise.all([cluster.startMember({ config }), cluster.startSerf({ profile: 'lan' })])
    const local = await cluster.startMember({ known, config }, host)

    assert.equal(await local.join(serf.host), 1)
    // serf sends its own state before it merges the received one, so the join returns while it is still merging.
    await pollUntil(
      async () => (await serf.members()).length === 202 || undefined,
      () => 'serf did not list all 202 members',
      GOSSIP_TIMEOUT_MS,
    )

    assert.equal(await second.join(serf.host), 1)
    assert.equal((await second.members()).length, 203)
    const fakeMember = await second.getMember('pretended-199')
    assert.deepEqual(Buffer.from(fakeMember?.meta ?? []), Buffer.from(BINARY.subarray(0, 200)))

    // serf logs failed pings and push/pull syncs for the fake members, which is expected.
    const errors = serf.findLogLines('[ERR]').filter((line) => !/fallback (?:TCP )?ping|with pretended-/.test(line))
    assert.deepEqual(errors, [])
  })
})
