// SPDX-License-Identifier: Apache-2.0
/**
 * Lists every code block of the third-party MetalLB guides and the tests that cover it. test/conventions/guide-coverage.test.ts
 * checks this table against the existing tests.
 */

import { AVAILABILITY_GUIDE_BLOCKS } from './guide-blocks-availability.ts'
import { BASICS_GUIDE_BLOCKS } from './guide-blocks-basics.ts'
import { CLUSTERS_GUIDE_BLOCKS } from './guide-blocks-clusters.ts'
import { ENTERPRISE_GUIDE_BLOCKS } from './guide-blocks-enterprise.ts'
import { ROUTERS_GUIDE_BLOCKS } from './guide-blocks-routers.ts'
import type { GuideBlock } from './guide-test-locations.ts'

/** Number of code blocks in each of the five guides. */
export const BLOCK_COUNT_PER_GUIDE = [26, 23, 22, 13, 20] as const

export const GUIDE_BLOCKS: readonly GuideBlock[] = [
  ...CLUSTERS_GUIDE_BLOCKS,
  ...AVAILABILITY_GUIDE_BLOCKS,
  ...ROUTERS_GUIDE_BLOCKS,
  ...BASICS_GUIDE_BLOCKS,
  ...ENTERPRISE_GUIDE_BLOCKS,
]
