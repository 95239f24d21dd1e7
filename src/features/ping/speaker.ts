// SPDX-License-Identifier: Apache-2.0
import { defineBooleanFlag } from '../../flags/flag-types.ts'
import type { SpeakerFeature } from '../../speaker/feature.ts'

const FLAGS = {
  ping: defineBooleanFlag({
    help: 'answer ping for announced addresses that have a ready endpoint; needs the nftables agent',
    defaultValue: false,
  }),
}

/** Answers ping for announced addresses. */
export const PING: SpeakerFeature<typeof FLAGS> = {
  flags: FLAGS,
  getRequirements: ({ ping }) => (ping ? { table: 'ping' } : {}),
  async setUp(context, { ping }) {
    if (!ping) return
    const { PingFeature } = await import('../../speaker/ping/ping-feature.ts')
    context.nftables?.add((agent) => new PingFeature({ ...context, agent }))
  },
}
