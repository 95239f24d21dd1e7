// SPDX-License-Identifier: Apache-2.0

import type { SpeakerFeature } from '../../speaker/feature.ts'
import { PING_FLAGS } from './flags.ts'

/** Answers ping for announced addresses. */
export const PING: SpeakerFeature<typeof PING_FLAGS> = {
  flags: PING_FLAGS,
  getRequirements: ({ ping }) => (ping ? { tables: ['ping'] } : {}),
  async setUp(context, { ping }) {
    if (!ping) return
    const { PingFeature } = await import('./speaker/ping-feature.ts')
    context.nftables?.add((agent) => new PingFeature({ ...context, agent }))
  },
}
