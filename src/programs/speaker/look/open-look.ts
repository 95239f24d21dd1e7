// SPDX-License-Identifier: Apache-2.0
import type { Clock } from '../../../lib/clock.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import type { Link, Links } from '../../../lib/net.ts'
import { answersForOtherLinks } from '../../../os/kernel-readings.ts'
import type { Duty } from '../../../plan/asker.ts'
import type { OpenMembership } from '../ring/open-membership.ts'
import { decodeMetadata } from '../ring/ring-metadata.ts'
import { isLive } from '../ring/ring-search.ts'
import type { Speaker } from '../speaker.ts'
import type { Questions } from './questions.ts'
import { SecondLook } from './second-look.ts'
import type { Stations } from './stations.ts'
import type { SpeakerStanding } from './verdict.ts'

type LookPlace = Readonly<{
  speaker: Speaker
  membership: OpenMembership | null
  questions: Questions
  stations: Stations
  links: Pick<Links, 'list'>
  clock: Clock
  log: Log
}>

/** Creates the L2 prober and subscribes it to the speaker's plans. It sends no probes until `start` is called. */
export function openLook({ speaker, membership, questions, stations, links, clock, log }: LookPlace): SecondLook {
  const { node, configuration, duties } = speaker.view
  const addressesOf = (name: string) => configuration.model?.nodes.get(name)?.addresses.map(formatIp) ?? []
  const standingOf = (name: string): SpeakerStanding => {
    if (!membership) return 'none'
    const { ring } = membership
    const member = ring.members().find((one) => one.name === name)
    const metadata = member && decodeMetadata(member.meta)
    if (member?.state === 'left') return 'changing'
    if (member && isLive(member)) return !metadata ? 'metallb' : metadata.announces ? 'ours' : 'changing'
    if (!ring.absent().some((address) => addressesOf(name).includes(address))) return 'none'
    return ring.hearsOtherKey ? 'otherKey' : 'unreached'
  }
  // An address outside this node's networks is probed on the interface that announces it, or else on the interface of
  // the Node's address.
  const linkFor = ({ ip, interfaces }: Duty) => {
    const named = questions.links.find(({ name }) => interfaces !== 'all' && interfaces.includes(name))
    const beside = interfaces === 'all' ? addressesOf(node).flatMap((own) => stations.linkTo(own) ?? []) : []
    return stations.linkTo(ip) ?? named ?? beside[0] ?? null
  }
  // kube-proxy in IPVS mode assigns all Service addresses to every node.
  const answersItself = (ip: string, link: Link) =>
    !ip.includes(':') &&
    links.list().some(({ addresses }) => addresses.some(({ address }) => address === ip)) &&
    answersForOtherLinks(link.name)
  const ring = { port: membership?.config.bind.port ?? 0, standingOf }
  const { isEnabled } = questions
  const look = new SecondLook({ node, stations, isEnabled, ring, dutiesOf: duties, linkFor, answersItself, clock, log })
  speaker.observe({ planned: (planned) => look.planned(planned) })
  return look
}
