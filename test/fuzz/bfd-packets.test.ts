// SPDX-License-Identifier: Apache-2.0
/** Feeds seeded mutations of valid BFD packets to the codec and to a BFD mesh session. FUZZ_RUNS extends the run. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONTROL_BYTES, decode, encode, MALFORMATIONS } from '../../src/bfd/codec.ts'
import { Watches } from '../../src/bfd/watches.ts'
import { createLog } from '../../src/lib/log.ts'
import { checkOrders, corpus, ListeningReflex, mutate, RUNS } from './bfd-work.ts'
import { randomOf } from './mutations.ts'

test(`the BFD decoder returns a packet that round-trips or a named error for each of ${RUNS} mutated packets`, () => {
  const random = randomOf(5880)
  const packets = [...corpus(7), ...corpus(0)].map(encode)
  const seen = new Map<string, number>()
  for (let run = 0; run < RUNS; run++) {
    const bytes = mutate(packets[run % packets.length] ?? new Uint8Array(), random)
    const packet = decode(bytes)
    const outcome = 'malformed' in packet ? packet.malformed : 'packet'
    seen.set(outcome, (seen.get(outcome) ?? 0) + 1)
    if ('malformed' in packet) continue
    assert.ok(bytes.length >= CONTROL_BYTES && packet.detectMult > 0 && packet.myId > 0)
    assert.deepEqual(decode(encode(packet)), packet.diag === 'reserved' ? { ...packet, diag: 'none' } : packet)
  }
  assert.deepEqual(
    [...MALFORMATIONS, 'packet'].filter((outcome) => !seen.has(outcome)),
    [],
    'every outcome must occur at least once',
  )
})

/** The fast path delivers only authenticated packets, so this test models a faulty peer speaker. */
test(`a BFD mesh session keeps its invariants through ${RUNS} mutated packets and random detection timeouts`, () => {
  const reflex = new ListeningReflex()
  let [ups, losses] = [0, 0]
  const watches = new Watches({
    reflex,
    local: { address: '192.0.2.1', port: 7947 },
    start: 'a',
    intervalMs: 100,
    multiplier: 4,
    key: null,
    random: randomOf(1),
    log: createLog('none'),
    onUp: () => ups++,
    onLost: () => losses++,
    onPaused: () => undefined,
  })
  const from = { address: '192.0.2.2', port: 7947 }
  watches.set([{ name: 'b', start: 'b', ...from }])
  const random = randomOf(826)
  const packets = [...corpus(reflex.discriminator), ...corpus(0)].map(encode)
  for (let run = 0; run < RUNS; run++) {
    if (random() < 0.05) reflex.listener?.onSilence(2)
    const bytes = mutate(packets[Math.floor(random() * packets.length)] ?? new Uint8Array(), random)
    reflex.listener?.onPacket({ socket: 1, session: 2, from, ttl: 255, bytes })
    checkOrders(reflex.ordered)
    assert.ok(losses <= ups, 'a peer was reported lost without having been up')
  }
  assert.ok(ups > 10 && losses > 10)
  watches.close()
})
