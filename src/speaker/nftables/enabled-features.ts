// SPDX-License-Identifier: Apache-2.0
import type { SpeakerFlags } from '../../flags/daemon-flags.ts'
import type { ServiceTrimOptions } from '../../model/service.ts'

/** Which features of the nftables agent the speaker's flags enable. None requires another. */
export type EnabledNftablesFeatures = Readonly<{
  ping: boolean
  rejectUnusedPorts: boolean
  connectionForwarding: boolean
  trafficMetrics: boolean
  returnPath: boolean
}>

/** Returns the enabled features of the nftables agent. `--connection-mode` is a shorthand for two of the other flags. */
export function getEnabledNftablesFeatures(flags: SpeakerFlags): EnabledNftablesFeatures {
  const mode = flags['connection-mode']
  return {
    ping: flags.ping,
    rejectUnusedPorts: flags['reject-unused-ports'] || mode !== 'off',
    connectionForwarding: flags['connection-forwarding'] || mode === 'forward',
    trafficMetrics: flags['traffic-metrics'],
    returnPath: flags['return-path'],
  }
}

/** Returns which ports of each Service the enabled features need in the speaker's cache. */
export function getServiceTrimOptions(flags: SpeakerFlags): ServiceTrimOptions {
  const { connectionForwarding, trafficMetrics } = getEnabledNftablesFeatures(flags)
  return { keepsPorts: connectionForwarding, keepsAllProtocols: trafficMetrics }
}
