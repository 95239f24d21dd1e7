// SPDX-License-Identifier: Apache-2.0
import type { Metadata } from '../../src/programs/speaker/ring/ring-metadata.ts'

/** Memberlist metadata of a typical speaker, without a BFD mesh port. */
export const PLAIN_SPEAKER: Metadata = {
  announces: true,
  version: '0.1.0',
  watchPort: 0,
  start: '',
  gates: new Map(),
  lacking: new Set(),
  unplugged: new Set(),
  networks: [],
  mute: false,
  drained: false,
  unheard: false,
  macs: ['02:00:00:00:00:0c'],
  mtu: 0,
}
