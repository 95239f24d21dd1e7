// SPDX-License-Identifier: Apache-2.0

import type { DiagnosticsFeature } from '../../cluster-state/responses/feature.ts'
import { explainPing, summarizePing } from './status.ts'

export const PING_DIAGNOSTICS: DiagnosticsFeature = {
  nftablesCodes: ['pingDisabled'],
  summarize({ states, nodes }) {
    const ping = summarizePing(states, nodes)
    return ping ? { ping } : {}
  },
  explainAnnounced: ({ service, knownEndpoints, status }) => explainPing(service, knownEndpoints, status),
}
