// SPDX-License-Identifier: Apache-2.0
import type { SpeakerFeature } from '../../speaker/feature.ts'

/** Checks with ARP and NDP who replies for announced addresses. --l2-probes is a flag of the core, whose probes it stops too. */
export const L2_PROBE: SpeakerFeature = {
  flags: {},
  setUp: async (context) => (await import('./speaker/prober-setup.ts')).setUpL2Probes(context),
}
