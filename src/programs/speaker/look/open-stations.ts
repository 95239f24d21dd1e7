// SPDX-License-Identifier: Apache-2.0
import { systemClock as clock } from '../../../lib/clock.ts'
import { openAnswerPort } from '../../../os/answer-port.ts'
import { findGatewayByMac } from '../../../os/kernel-readings.ts'
import type { OpenMembership } from '../ring/open-membership.ts'
import { decodeMetadata } from '../ring/ring-metadata.ts'
import { isLive } from '../ring/ring-search.ts'
import type { SpeakerView } from '../speaker-view.ts'
import { Questions, type QuestionsOptions } from './questions.ts'
import { Stations } from './stations.ts'

type AskingPlace = Pick<QuestionsOptions, 'links' | 'excludeInterfaces' | 'probeSources' | 'log'> &
  Partial<Pick<QuestionsOptions, 'clock' | 'openPort'>> &
  Readonly<{ view: SpeakerView; membership: OpenMembership | null }>

/**
 * Creates the ARP/NDP probe queue and the MAC resolver. `clock` and `openPort` default to the system's implementations.
 * No socket is opened yet.
 */
export function openStations({ view, membership, ...place }: AskingPlace) {
  const { node } = view
  const around = { clock, openPort: openAnswerPort, ...place, node }
  const questions = new Questions({ ...around, ring: () => view.members() })
  // Cached because every reply needs it and building it takes milliseconds with a thousand members.
  let macs: ReadonlyMap<string, readonly string[]> | null = null
  membership?.onChange(() => (macs = null))
  const told = () => {
    macs ??= new Map(
      membership?.ring
        .members()
        .filter(isLive)
        .map(({ name, meta }) => [name, decodeMetadata(meta)?.macs ?? []]),
    )
    return macs
  }
  const nodes = () => view.configuration.model?.nodes ?? new Map()
  return { questions, stations: new Stations({ ...around, questions, nodes, told, findGateway: findGatewayByMac }) }
}
