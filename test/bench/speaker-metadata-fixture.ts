// SPDX-License-Identifier: Apache-2.0
import type { SpeakerMetadata } from '../../src/plan/members/node-meta.ts'

/** Memberlist metadata of a typical speaker, without a BFD mesh port. */
export const DEFAULT_SPEAKER_METADATA: SpeakerMetadata = {
  announces: true,
  version: '0.1.0',
  bfdPort: 0,
  instanceId: '',
  healthChecks: new Map(),
  missingInterfaces: new Set(),
  noCarrierInterfaces: new Set(),
  networks: [],
  l2Disabled: false,
  drained: false,
  noBgpSession: false,
  macs: ['02:00:00:00:00:0c'],
  mtu: 0,
}
