// SPDX-License-Identifier: Apache-2.0
import type { Clock } from '../../../lib/clock.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import type { Link, LinkMonitor } from '../../../lib/net.ts'
import { repliesToArpForOtherLinks } from '../../../os/kernel-readings.ts'
import type { L2ProbeTarget } from '../../../plan/asker.ts'
import type { MembershipComponents } from '../ring/open-membership.ts'
import { decodeSpeakerMetadata } from '../ring/ring-metadata.ts'
import { isLiveMember } from '../ring/ring-search.ts'
import type { Speaker } from '../speaker.ts'
import type { ProbeQueue } from './questions.ts'
import { L2Prober } from './second-look.ts'
import type { MacResolver } from './stations.ts'
import type { PeerSpeakerState } from './verdict.ts'

type L2ProberDeps = Readonly<{
  speaker: Speaker
  membership: MembershipComponents | null
  probeQueue: ProbeQueue
  macResolver: MacResolver
  links: Pick<LinkMonitor, 'list'>
  clock: Clock
  log: Log
}>

/** Creates the L2 prober and subscribes it to the speaker's plans. It sends no probes until `start` is called. */
export function createL2Prober({
  speaker,
  membership,
  probeQueue,
  macResolver,
  links,
  clock,
  log,
}: L2ProberDeps): L2Prober {
  const { node, configuration, listProbeTargets: listTargets } = speaker.view
  const listNodeAddresses = (name: string) => configuration.model?.nodes.get(name)?.addresses.map(formatIp) ?? []
  const getSpeakerState = (name: string): PeerSpeakerState => {
    if (!membership) return 'none'
    const { speakerList: memberlist } = membership
    const member = memberlist.members().find((one) => one.name === name)
    const metadata = member && decodeSpeakerMetadata(member.meta)
    if (member?.state === 'left') return 'changing'
    if (member && isLiveMember(member)) return !metadata ? 'metallb' : metadata.announces ? 'ours' : 'changing'
    if (!memberlist.listMissing().some((address) => listNodeAddresses(name).includes(address))) return 'none'
    return memberlist.hasKeyMismatch ? 'otherKey' : 'unreached'
  }
  // An address outside this node's networks is probed on the interface that announces it, or else on the interface of
  // the Node's address.
  const findLink = ({ ip, interfaces }: L2ProbeTarget) => {
    const named = probeQueue.links.find(({ name }) => interfaces !== 'all' && interfaces.includes(name))
    const nodeLinks =
      interfaces === 'all' ? listNodeAddresses(node).flatMap((address) => macResolver.findLink(address) ?? []) : []
    return macResolver.findLink(ip) ?? named ?? nodeLinks[0] ?? null
  }
  // kube-proxy in IPVS mode assigns all Service addresses to every node.
  const doesKernelReply = (ip: string, link: Link) =>
    !ip.includes(':') &&
    links.list().some(({ addresses }) => addresses.some(({ address }) => address === ip)) &&
    repliesToArpForOtherLinks(link.name)
  const memberlist = { port: membership?.config.bind.port ?? 0, getSpeakerState }
  const { isEnabled } = probeQueue
  const prober = new L2Prober({
    node,
    macResolver,
    isEnabled,
    memberlist,
    listTargets,
    findLink,
    doesKernelReply,
    clock,
    log,
  })
  speaker.observe({ onPlanned: (planned) => prober.onServicePlanned(planned) })
  return prober
}
