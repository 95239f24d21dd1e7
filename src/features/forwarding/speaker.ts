// SPDX-License-Identifier: Apache-2.0
import { defineBooleanFlag } from '../../flags/flag-types.ts'
import type { SpeakerFeature } from '../../speaker/feature.ts'

const FLAGS = {
  'reject-unused-ports': defineBooleanFlag({
    help: 'reject packets for ports of an announced address that no Service has; needs the nftables agent',
    defaultValue: false,
  }),
  'connection-forwarding': defineBooleanFlag({
    help: 'keep TCP connections open when their address moves to another node; needs the nftables agent',
    defaultValue: false,
  }),
}

/** Keeps connections open when their address moves, and rejects unused ports. */
export const FORWARDING: SpeakerFeature<typeof FLAGS> = {
  flags: FLAGS,
  getRequirements: ({ 'connection-forwarding': forwards, 'reject-unused-ports': rejects }) =>
    forwards || rejects ? { table: 'forwarding', keepsPorts: forwards } : {},
  async setUp(context, { 'connection-forwarding': connectionForwarding, 'reject-unused-ports': rejectUnusedPorts }) {
    if (!connectionForwarding && !rejectUnusedPorts) return
    const { setUpConnectionForwarding } = await import('../../speaker/conn-forwarding/setup.ts')
    setUpConnectionForwarding(context, { connectionForwarding, rejectUnusedPorts })
  },
}
