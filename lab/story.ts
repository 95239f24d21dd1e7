// SPDX-License-Identifier: Apache-2.0
/** Lists the steps of the demo, which run on one network: first Layer 2, then BGP. */
import type { Step } from './play.ts'
import type { Stage } from './stage.ts'
import { BGP_STORY } from './story-bgp.ts'
import { LAYER2_STORY } from './story-layer2.ts'

export const STORY: readonly Step<Stage>[] = [...LAYER2_STORY, ...BGP_STORY]
/** Demo steps without those that need the connection forwarding agent, which requires root. */
export const STORY_WITHOUT_ROOT = STORY.filter(({ name }) => !name.startsWith('a download outlives'))
