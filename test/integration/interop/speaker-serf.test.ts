// SPDX-License-Identifier: Apache-2.0
/** Tests a speaker in a memberlist with a serf agent, observed through --memberlist-debug. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { createFailoverFixture } from '../netns/failover-setup.ts'
import { SERF_COMPATIBLE_LAUNCHER, SerfMemberProcess } from '../netns/serf-member.ts'
import { measureDurationMs } from './gossip-fixture.ts'

const METALLB = join(import.meta.dirname, '../../../bin/metallb')
const [SPEAKER_NODE, SERF_NODE] = ['node-1', 'node-2'] as const
/**
 * The suspicion timeout is `4 × max(1, log10(2)) × 1 s`. The upper bound adds at most two probes and slack for a loaded
 * machine.
 */
const SUSPECT_MS = 4000
const DEAD_TIMEOUT_MS = 10_000

const INVALID_ADVERTISEMENT = {
  apiVersion: 'metallb.io/v1beta1',
  kind: 'L2Advertisement',
  metadata: { name: 'wrong', namespace: 'metallb-system' },
  spec: { nodeSelectors: [{ matchExpressions: [{ key: 'zone', operator: 'Near' }] }] },
}

type MemberlistDebugOutput = Readonly<{ members: ReadonlyMap<string, string>; leaders: ReadonlyMap<string, string> }>

/** Parses the output of --memberlist-debug into each member's state and kind, and each address's leader. */
async function readMemberlistDebug(fixture: FailoverFixture): Promise<MemberlistDebugOutput> {
  const runDirectory = join(dirname(fixture.manifests), `run-${SPEAKER_NODE}`)
  const text = await fixture
    .host(SPEAKER_NODE)
    .run([METALLB, 'speaker', '--memberlist-debug', '--run-dir', runDirectory])
  const parseSection = (title: string): string[][] => {
    const section = text.split('\n\n').find((part) => part.startsWith(title)) ?? ''
    return section
      .trimEnd()
      .split('\n')
      .slice(2)
      .map((line) => line.trim().split(/\s+/))
  }
  return {
    members: new Map(parseSection('MEMBERS').map(([name = '', , state, ...more]) => [name, `${state} ${more.at(-1)}`])),
    leaders: new Map(parseSection('LEADERS').map(([address = '', , leader = '']) => [address, leader])),
  }
}

test('a speaker becomes visible to serf once ready, shares the election with it, and takes over when it is declared dead', async () => {
  const nodes = [SPEAKER_NODE, SERF_NODE]
  const fixture = await createFailoverFixture({ nodes, launcher: SERF_COMPATIBLE_LAUNCHER })
  const serf = new SerfMemberProcess(fixture, SERF_NODE)
  await serf.program.waitForLog('agent: Serf agent starting')
  // This error keeps the speaker from becoming ready. It learns the members but must stay invisible to them until it
  // can announce.
  const invalidPath = join(fixture.manifests, 'wrong.json')
  writeFileSync(invalidPath, JSON.stringify(INVALID_ADVERTISEMENT))
  const speaker = fixture.launch(SPEAKER_NODE)
  await speaker.waitForLog('not ready: configuration', 60_000)
  assert.equal((await readMemberlistDebug(fixture)).members.get(SERF_NODE), 'alive memberlist')
  assert.doesNotMatch(serf.program.log, new RegExp(`EventMemberJoin: ${SPEAKER_NODE}`))
  rmSync(invalidPath)
  await speaker.waitForLog('"msg":"ready"')
  await serf.program.waitForLog(`EventMemberJoin: ${SPEAKER_NODE}`)
  await serf.waitForStatus(SPEAKER_NODE, 'alive', 5000)
  const { members, leaders } = await readMemberlistDebug(fixture)
  assert.equal(members.get(SERF_NODE), 'alive memberlist')
  const elected = fixture.addresses.map((ip) => [ip, rankL2Candidates({ candidates: nodes, ads: [], ip })[0]] as const)
  assert.deepEqual(leaders, new Map(elected))
  assert.deepEqual(new Set(leaders.values()), new Set(nodes), 'each member leads some addresses')

  serf.program.signal('SIGKILL')
  let latest: MemberlistDebugOutput = { members, leaders }
  const checkSpeakerLeadsAll = async (): Promise<true | undefined> => {
    await sleep(250)
    latest = await readMemberlistDebug(fixture)
    return [...latest.leaders.values()].every((leader) => leader === SPEAKER_NODE) ? true : undefined
  }
  const elapsedMs = await measureDurationMs(
    pollUntil(checkSpeakerLeadsAll, () => `serf still leads: ${JSON.stringify([...latest.leaders])}`, DEAD_TIMEOUT_MS),
  )
  assert.ok(elapsedMs >= SUSPECT_MS, `${elapsedMs} ms`)
  assert.equal(latest.members.get(SERF_NODE), 'dead memberlist')
})
