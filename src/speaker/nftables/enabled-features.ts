// SPDX-License-Identifier: Apache-2.0
import type { SpeakerFlags } from '../../flags/daemon-flags.ts'

/** Which features of the nftables agent the speaker's flags enable. None requires another. */
export type EnabledNftablesFeatures = Readonly<{
  ping: boolean
  rejectUnusedPorts: boolean
  connectionForwarding: boolean
}>

/** Returns the enabled features of the nftables agent. `--connection-mode` is a shorthand for two of the other flags. */
export function getEnabledNftablesFeatures(flags: SpeakerFlags): EnabledNftablesFeatures {
  const mode = flags['connection-mode']
  return {
    ping: flags.ping,
    rejectUnusedPorts: flags['reject-unused-ports'] || mode !== 'off',
    connectionForwarding: flags['connection-forwarding'] || mode === 'forward',
  }
}
