// SPDX-License-Identifier: Apache-2.0
/** Plays random, overlapping faults on real speakers in simulated time, and checks that Layer 2 always recovers. */
import { LAYER2_SEARCH } from './layer2-simulation.ts'
import { testRandomHistories } from './search.ts'

testRandomHistories({
  ...LAYER2_SEARCH,
  title: 'Layer 2 recovers from random faults',
  file: import.meta.filename,
  defaultSeedCount: 200,
})
