// SPDX-License-Identifier: Apache-2.0
import type { SpeakerFeature } from '../../speaker/feature.ts'

/**
 * Checks with ARP and NDP who replies for announced addresses. The flag --l2-probes belongs to the core, because it
 * also stops the core's own probes.
 */
export const L2_PROBE: SpeakerFeature = {
  flags: {},
  setUp: async (context) => (await import('./speaker/prober-setup.ts')).setUpL2Probes(context),
}
