// SPDX-License-Identifier: Apache-2.0

import type { SpeakerFeature } from '../../speaker/feature.ts'
import { FORWARDING_FLAGS } from './flags.ts'

/** Keeps connections open when their address moves, balances new ones, and rejects unused ports. */
export const FORWARDING: SpeakerFeature<typeof FORWARDING_FLAGS> = {
  flags: FORWARDING_FLAGS,
  getRequirements: ({ 'connection-forwarding': forwards, 'reject-unused-ports': rejects }) =>
    forwards || rejects
      ? { tables: ['forwarding'], keepsPorts: forwards !== false, countsEndpoints: forwards !== false }
      : {},
  async setUp(context, { 'connection-forwarding': connectionForwarding, 'reject-unused-ports': rejectUnusedPorts }) {
    if (!connectionForwarding && !rejectUnusedPorts) return
    const { setUpConnectionForwarding } = await import('./speaker/setup.ts')
    setUpConnectionForwarding(context, { connectionForwarding, rejectUnusedPorts })
  },
}
