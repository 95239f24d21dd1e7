// SPDX-License-Identifier: Apache-2.0
/** Plays random, overlapping faults on real control-plane speakers, and checks that the API server's VIP recovers. */
import { CONTROL_PLANE_SEARCH } from './control-plane-simulation.ts'
import { testRandomHistories } from './search.ts'

testRandomHistories({
  ...CONTROL_PLANE_SEARCH,
  title: 'The control-plane VIP recovers from random faults',
  file: import.meta.filename,
  defaultSeedCount: 75,
})
