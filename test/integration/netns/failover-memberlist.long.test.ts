// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how memberlist membership determines the layer 2 owner: the election order, a third-party member, and
 * encryption keys.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deriveMemberlistKeys } from '../../../src/gossip/crypto.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { FAST_DETECTOR_FLAG } from '../../framework/netns/failover-fixture.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { createFailoverFixture, createSecretDirectory, startArpProber } from './failover-setup.ts'
import { SERF_COMPATIBLE_LAUNCHER, SerfMemberProcess } from './serf-member.ts'

const SECRET = 'a-secret-of-22-letters'

type ElectionCase = Readonly<{ name: string; ip: string; preferred?: string; order: readonly string[] }>

/** Test vectors of the election. The preferred node is selected by a Node label. */
const ELECTION_CASES: readonly ElectionCase[] = [
  { name: 'hash order', ip: '10.0.0.1', order: ['node-b', 'node-a', 'node-c'] },
  { name: 'hash order of another address', ip: '10.0.0.2', order: ['node-b', 'node-c', 'node-a'] },
  { name: 'preferred', ip: '10.20.30.1', preferred: 'edge-a', order: ['edge-a', 'edge-b', 'worker-a', 'worker-b'] },
]

for (const { name, ip, preferred, order } of ELECTION_CASES) {
  test(`after each crash, the next node in the election order takes over (${name})`, async () => {
    const nodes = order.toSorted()
    const fixture = await createFailoverFixture({
      nodes,
      addresses: [ip],
      ...(preferred !== undefined && { preferred }),
    })
    await fixture.startAll()
    const prober = await startArpProber(fixture, [ip])
    for (const node of order) {
      await prober.waitForSoleOwner(fixture.getMac(node))
      await sleep(1000) // By then the other speakers have their BFD mesh sessions up.
      fixture.speaker(node).signal('SIGKILL')
    }
  })
}

for (const secret of ['', SECRET]) {
  const encryption = secret === '' ? 'unencrypted' : 'encrypted'
  test(`a serf agent takes part in the Layer 2 election like a speaker, and each side detects the other's failure (${encryption})`, async () => {
    const fixture = await createFailoverFixture({ launcher: SERF_COMPATIBLE_LAUNCHER })
    const serf = new SerfMemberProcess(
      fixture,
      'node-3',
      secret === '' ? undefined : deriveMemberlistKeys(Buffer.from(secret)).padded,
    )
    await serf.program.waitForLog('agent: Serf agent starting')
    const plan = secret === '' ? {} : { secret: createSecretDirectory(secret) }
    await Promise.all(['node-1', 'node-2'].map((node) => fixture.start(node, { ...plan, flags: [FAST_DETECTOR_FLAG] })))
    await serf.waitForStatus('node-1', 'alive', 5000)
    await serf.waitForStatus('node-2', 'alive', 5000)
    const speakerSide = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1', 'node-2'], 2))
    const serfSide = await startArpProber(fixture, fixture.findAddressesByRanking(['node-3', 'node-2'], 2), 'visitor')
    await speakerSide.waitForSoleOwner(fixture.getMac('node-1'))
    const joinedMs = monotonicMs()
    await sleep(1000)
    for (const ip of serfSide.ips) {
      assert.deepEqual(serfSide.record.listClaims(ip, joinedMs), [], 'serf owns the address, so no node replies for it')
    }

    const crashedMs = monotonicMs()
    fixture.speaker('node-1').signal('SIGKILL')
    const elapsedMs = (await speakerSide.waitForTakeover(fixture.getMac('node-1'), crashedMs)) - crashedMs
    assert.ok(elapsedMs <= 2000, `${elapsedMs} ms`)
    await serf.waitForStatus('node-1', 'failed', 3000)

    serf.program.signal('SIGKILL')
    await serfSide.waitForSoleOwner(fixture.getMac('node-2'))
  })
}

test('a speaker with a different gossip key forms a memberlist of its own', async () => {
  const fixture = await createFailoverFixture()
  const [speakerSide, another] = [createSecretDirectory(SECRET), createSecretDirectory('another-secret')]
  await Promise.all([
    fixture.start('node-1', { secret: speakerSide }),
    fixture.start('node-2', { secret: speakerSide }),
    fixture.start('node-3', { secret: another }),
  ])

  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-3', 'node-2', 'node-1'], 3))
  await sleep(2500)
  const fromMs = monotonicMs()
  await sleep(500)
  await prober.flush()

  for (const ip of prober.ips) {
    const owners = prober.record.listClaimants(ip, { fromMs, toMs: monotonicMs() })
    assert.deepEqual(
      [...owners].toSorted(),
      [fixture.getMac('node-2'), fixture.getMac('node-3')],
      'the winner of each memberlist announces the address',
    )
  }
})
