// SPDX-License-Identifier: Apache-2.0
/** Follows the tutorials and also the guides that are too slow for `make test-all`. */
import '../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../framework/netns/test-variant.ts'

setTestVariant('all')
await import('../e2e/start.long.test.ts')
