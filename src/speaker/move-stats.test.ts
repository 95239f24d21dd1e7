// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { MoveStats } from './move-stats.ts'

test('MoveStats counts every move, observes only the known gaps, and adds no series', async () => {
  const metrics = new MetricRegistry()
  const stats = new MoveStats()
  stats.register(metrics)
  const readSamples = async () => (await metrics.render()).match(/^metallb_.*move.*/gm) ?? []
  const initial = await readSamples()

  for (const gapMs of [500, 4750, undefined]) stats.count('layer2', 'speakerDied', gapMs)

  const samples = await readSamples()
  assert.equal(samples.length, initial.length)
  assert.partialDeepStrictEqual(samples, [
    'metallb_layer2_move_gap_seconds_bucket{le="0"} 0',
    'metallb_layer2_move_gap_seconds_bucket{le="0.5"} 1',
    'metallb_layer2_move_gap_seconds_bucket{le="5"} 2',
    'metallb_layer2_move_gap_seconds_sum 5.25',
    'metallb_speaker_moves_total{protocol="layer2",cause="speakerDied"} 3',
  ])
})
