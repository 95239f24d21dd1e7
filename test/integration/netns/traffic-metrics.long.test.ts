// SPDX-License-Identifier: Apache-2.0
/** Tests that the nftables agent reads traffic counters without memory errors. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('sanitized')
await import('./traffic-metrics.test.ts')
