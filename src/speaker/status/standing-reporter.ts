// SPDX-License-Identifier: Apache-2.0
import { buildStandingStatus } from '../../findings/speaker-standing.ts'
import type { SpeakerFlags } from '../../flags/daemon-flags.ts'
import { getBgpFlags } from '../bgp/setup.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'
import type { ConfigurationStateReporter } from './configuration-state-reporter.ts'

/** Keeps `status.standing` up to date. `speakerList` is undefined if the memberlist is disabled. */
export function reportStanding(
  speakerList: Pick<SpeakerList, 'publishedMetadata' | 'onChange'> | undefined,
  state: Pick<ConfigurationStateReporter, 'setFindings'>,
  flags: SpeakerFlags,
): void {
  const settings = { ...getBgpFlags(flags), prefersReady: flags['prefer-ready-endpoints'] }
  let metadata = speakerList?.publishedMetadata ?? null

  const report = () => state.setFindings([], 'standing', { standing: buildStandingStatus({ ...settings, metadata }) })
  report()

  // Most changes concern other members, and leave this node's metadata the same object.
  speakerList?.onChange(() => {
    if (speakerList.publishedMetadata === metadata) return

    metadata = speakerList.publishedMetadata
    report()
  })
}
