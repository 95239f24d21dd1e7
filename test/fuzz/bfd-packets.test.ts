// SPDX-License-Identifier: Apache-2.0
/** Feeds seeded mutations of valid BFD packets to the codec and to a BFD mesh session. FUZZ_RUNS extends the run. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  CONTROL_PACKET_BYTES,
  decodeControlPacket,
  encodeControlPacket,
  MALFORMED_PACKET_REASONS,
} from '../../src/bfd/codec.ts'
import { BfdMeshSessions } from '../../src/bfd/mesh-sessions.ts'
import { createLog } from '../../src/lib/log.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'
import {
  assertValidSessionConfig,
  buildBfdCorpus,
  FUZZ_RUNS,
  mutateBfdPacket,
  RecordingBfdFastPath,
} from './bfd-fixture.ts'

test(`the BFD decoder returns a packet that round-trips or a named error for each of ${FUZZ_RUNS} mutated packets`, () => {
  const random = createSeededRandom(5880)
  const packets = [...buildBfdCorpus(7), ...buildBfdCorpus(0)].map(encodeControlPacket)
  const outcomeCounts = new Map<string, number>()

  for (let run = 0; run < FUZZ_RUNS; run++) {
    const bytes = mutateBfdPacket(packets[run % packets.length] ?? new Uint8Array(), random)
    const packet = decodeControlPacket(bytes)
    const outcome = 'malformed' in packet ? packet.malformed : 'packet'
    outcomeCounts.set(outcome, (outcomeCounts.get(outcome) ?? 0) + 1)
    if ('malformed' in packet) continue

    assert.ok(bytes.length >= CONTROL_PACKET_BYTES && packet.detectMult > 0 && packet.myId > 0)
    assert.deepEqual(
      decodeControlPacket(encodeControlPacket(packet)),
      packet.diag === 'reserved' ? { ...packet, diag: 'none' } : packet,
    )
  }

  assert.deepEqual(
    [...MALFORMED_PACKET_REASONS, 'packet'].filter((outcome) => !outcomeCounts.has(outcome)),
    [],
    'every outcome must occur at least once',
  )
})

/** The fast path delivers only authenticated packets, so this test models a faulty peer speaker. */
test(`a BFD mesh session keeps its invariants through ${FUZZ_RUNS} mutated packets and random detection timeouts`, () => {
  const fastPath = new RecordingBfdFastPath()
  let [ups, losses] = [0, 0]
  const meshSessions = new BfdMeshSessions({
    fastPath,
    local: { address: '192.0.2.1', port: 7947 },
    instanceId: 'a',
    intervalMs: 100,
    multiplier: 4,
    key: null,
    random: createSeededRandom(1),
    log: createLog('none'),
    onUp: () => ups++,
    onLost: () => losses++,
    onPaused: () => undefined,
  })
  const from = { address: '192.0.2.2', port: 7947 }
  meshSessions.set([{ name: 'b', instanceId: 'b', ...from }])

  const random = createSeededRandom(826)
  const packets = [...buildBfdCorpus(fastPath.discriminator), ...buildBfdCorpus(0)].map(encodeControlPacket)
  for (let run = 0; run < FUZZ_RUNS; run++) {
    if (random() < 0.05) fastPath.listener?.onDetectionTimeout(2)
    const bytes = mutateBfdPacket(packets[Math.floor(random() * packets.length)] ?? new Uint8Array(), random)
    fastPath.listener?.onPacket({ socket: 1, session: 2, from, ttl: 255, bytes })
    assertValidSessionConfig(fastPath.sessionConfig)
    assert.ok(losses <= ups, 'a peer was reported lost without having been up')
  }

  assert.ok(ups > 10 && losses > 10)
  meshSessions.close()
})
