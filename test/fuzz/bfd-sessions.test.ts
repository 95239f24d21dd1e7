// SPDX-License-Identifier: Apache-2.0
/**
 * Feeds mutated packets, detection timeouts and profile changes to the BFD sessions with BGP peers. FUZZ_RUNS extends
 * the run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONTROL_PACKET_BYTES, encodeControlPacket } from '../../src/bfd/codec.ts'
import { type BfdProfileTimers, type BfdSessionConfig, BfdSessionManager } from '../../src/bfd/session-manager.ts'
import { createLog } from '../../src/lib/log.ts'
import { SimClock } from '../framework/fake/clock.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'
import {
  assertValidSessionConfig,
  buildBfdCorpus,
  FUZZ_RUNS,
  mutateBfdPacket,
  RecordingBfdFastPath,
} from './bfd-fixture.ts'

const PROFILE = { transmitMs: 100, receiveMs: 100, detectMult: 4, echoMs: null, passive: false, minTtl: 1 }
const PROFILES: readonly BfdProfileTimers[] = [
  PROFILE,
  { ...PROFILE, transmitMs: 60_000, receiveMs: 60_000 },
  { ...PROFILE, echoMs: 50 },
  { ...PROFILE, passive: true },
]
const buildSessionConfig = (timers: BfdProfileTimers): BfdSessionConfig => ({
  name: 'p',
  address: '192.0.2.2',
  local: '192.0.2.1',
  link: 'eth0',
  device: null,
  profile: 'p',
  timers,
})

type SessionFixture = Readonly<{
  fastPath: RecordingBfdFastPath
  sessions: BfdSessionManager
  downReasons: Map<string, number>
  ups(): number
}>

function createFixture(): SessionFixture {
  const fastPath = new RecordingBfdFastPath()
  const downReasons = new Map<string, number>()
  let ups = 0
  const sessions = new BfdSessionManager({
    fastPath,
    clock: new SimClock(),
    random: createSeededRandom(1),
    log: createLog('none'),
    onUp: () => ups++,
    onDown: (_names, _reason, { diag }) => downReasons.set(diag, (downReasons.get(diag) ?? 0) + 1),
  })
  return { fastPath, sessions, downReasons, ups: () => ups }
}

/** Asserts that the fast path's configuration stays within the limits that both ends allow, whatever the peer sends. */
function assertInvariants({ fastPath, sessions, downReasons, ups }: SessionFixture, timers: BfdProfileTimers): void {
  const [view] = [...sessions.listStatuses()]
  assert.ok(view)
  const { state, remoteDiscriminator, upEvents, downEvents } = view
  if (timers.passive && remoteDiscriminator === 0) {
    assert.deepEqual([fastPath.sessionConfig?.packet.length, fastPath.sessionConfig?.intervalUs], [0, 0])
  } else {
    assertValidSessionConfig(fastPath.sessionConfig)
    assert.ok(
      state === 'Up' || fastPath.sessionConfig.intervalUs === 0 || fastPath.sessionConfig.intervalUs >= 1_000_000,
    )
  }
  assert.ok(fastPath.echo === null || (state === 'Up' && timers.echoMs !== null && fastPath.echo.intervalUs >= 50_000))
  assert.deepEqual([ups(), ups() - downEvents], [upEvents, state === 'Up' ? 1 : 0])
  assert.ok(
    downReasons.values().reduce((sum, count) => sum + count, 0) <= downEvents,
    'a peer was reported down without having been up',
  )
}

test(`a BFD session keeps its invariants through ${FUZZ_RUNS} mutated packets, detection timeouts and profile changes`, () => {
  const fixture = createFixture()
  const { fastPath, sessions, downReasons } = fixture
  let timers: BfdProfileTimers = PROFILE
  sessions.configure([buildSessionConfig(timers)])

  const random = createSeededRandom(5881)
  const packets = [...buildBfdCorpus(fastPath.discriminator), ...buildBfdCorpus(0)]
  const validPackets = [
    ...packets,
    ...packets.map((packet) => ({ ...packet, requiredMinEchoRxUs: 1, demand: true })),
  ].map(encodeControlPacket)
  const from = { address: '192.0.2.2', port: 49_152 }

  for (let run = 0; run < FUZZ_RUNS; run++) {
    const chance = random()
    if (chance < 0.03) fastPath.listener?.onDetectionTimeout(2)
    else if (chance < 0.06 && fastPath.echo) fastPath.listener?.onEchoTimeout?.(2)
    else if (chance < 0.1) fastPath.echoIn++
    else if (chance < 0.12) {
      timers = PROFILES[Math.floor(random() * PROFILES.length)] ?? PROFILE
      sessions.configure([buildSessionConfig(timers)])
    }

    const bytes = mutateBfdPacket(validPackets[Math.floor(random() * validPackets.length)] ?? new Uint8Array(), random)
    if (bytes.length >= CONTROL_PACKET_BYTES && Buffer.from(bytes).readUInt32BE(8) === fastPath.discriminator) {
      fastPath.controlIn++
    }
    fastPath.listener?.onPacket({ socket: 1, session: 2, from, ttl: 255, bytes })
    assertInvariants(fixture, timers)
  }

  assert.deepEqual(
    [...downReasons.keys()].toSorted(),
    ['echoFailed', 'neighborDown', 'timeExpired'],
    'every down reason must occur at least once',
  )
  sessions.close()
})
