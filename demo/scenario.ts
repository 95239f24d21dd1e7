// SPDX-License-Identifier: Apache-2.0
/** Lists the steps of the demo, which run on one network: first Layer 2, then BGP. */

import type { DemoFixture } from '../test/framework/netns/demo-fixture.ts'
import type { DemoStep } from './run-steps.ts'
import { BGP_DEMO_STEPS } from './scenario-bgp.ts'
import { LAYER2_DEMO_STEPS } from './scenario-layer2.ts'

export const DEMO_STEPS: readonly DemoStep<DemoFixture>[] = [...LAYER2_DEMO_STEPS, ...BGP_DEMO_STEPS]
/** Demo steps without connection forwarding, which requires root. The fast failover then needs a flag. */
export const ROOTLESS_DEMO_STEPS = DEMO_STEPS.filter(
  ({ name }) => !/^(a download survives|load is balanced)/.test(name),
).map(({ name, run }) => ({ name: name === 'the address fails over' ? `${name} (opt-in)` : name, run }))
