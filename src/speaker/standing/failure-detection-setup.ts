// SPDX-License-Identifier: Apache-2.0
/** Wires up failure detection (the memberlist, its link and the BFD mesh) and the failback that depends on it. */

import { BfdMeshSessions } from '../../bfd/mesh-sessions.ts'
import { getSendKey, Keyring } from '../../gossip/keyring.ts'
import { startMemberlist } from '../../gossip/memberlist.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { ShutdownStack } from '../../lib/shutdown-stack.ts'
import type { BfdFastPath } from '../../net/bfd-fast-path.ts'
import { lookUpNeighborMac } from '../../os/procfs.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { BfdMeshCallbacks } from '../membership/bfd-failure-detector.ts'
import { getProcessPauseThresholdMs } from '../membership/config.ts'
import { MemberlistLink } from '../membership/memberlist-link.ts'
import type { NodeCache } from '../membership/node-cache.ts'
import { SilentLinkDetector } from '../membership/silent-link.ts'
import { SpeakerList } from '../membership/speaker-list.ts'
import type { MembershipCoordinatorOptions } from './coordinator.ts'
import { FailbackController } from './failback.ts'
import type { SpeakerMembershipDeps, SpeakerMembershipOptions } from './setup-options.ts'

type FailureDetection = Pick<MembershipCoordinatorOptions, 'speakerList' | 'link' | 'failback' | 'portConflicts'> &
  Readonly<{ silentLink: SilentLinkDetector; fastPath: BfdFastPath | null }>

type SpeakerListDeps = SpeakerMembershipDeps &
  Readonly<{
    fastPath: BfdFastPath | null
    nodes: NodeCache
    link: MemberlistLink
    onPortConflict(message: string): void
  }>

/** Creates the speaker list, its link and failback. Throws OperationalError if the gossip sockets cannot be bound. */
export async function createFailureDetection(
  options: SpeakerMembershipOptions,
  deps: SpeakerMembershipDeps,
  { nodes, shutdown }: Readonly<{ nodes: NodeCache; shutdown: ShutdownStack }>,
): Promise<FailureDetection> {
  const { config, node } = options
  const { clock } = deps

  const fastPath = config.bfd ? deps.openBfdFastPath() : null
  const link = new MemberlistLink({
    ...options,
    ...deps,
    address: config.bind.address,
    selectSource: options.probeSources.select,
    openSocket: deps.openReplySocket,
  })

  const portConflicts: string[] = []
  const onPortConflict = (message: string) => portConflicts.push(message)
  const speakerList = await openSpeakerList(options, { ...deps, nodes, link, fastPath, onPortConflict }).catch(
    (thrown: unknown) => {
      fastPath?.close() // The caller may retry, as the control-plane speaker does while its port is in use.
      throw thrown
    },
  )

  // The memberlist closes last, because all other parts use it.
  shutdown.add(speakerList)
  shutdown.add(link)

  const delaysFailback = Boolean(options.failback)
  const silentLink = new SilentLinkDetector({ ...options, link, speakerList, clock, delaysFailback })
  const failback = options.failback
    ? shutdown.add(new FailbackController(speakerList, { node, clock, silentLink, failback: options.failback }))
    : null
  shutdown.add(silentLink)

  // If this node was cut off when it was declared dead, it had a real outage. Otherwise the peers may have been
  // mistaken.
  speakerList.onDeclaredDead((isCutOff) => {
    if (isCutOff) failback?.returnAfterOutage()
    else failback?.onRefuted()
  })

  const detection = { speakerList, link, silentLink, failback, portConflicts, fastPath }
  holdDownWhenUnplugged(detection, options, clock)
  holdDownAfterStartApart(detection)

  speakerList.updateMetadata({ prefersReady: options.prefersReady ?? true })
  return detection
}

/**
 * Begins the failback hold-down if the node stays unplugged until its peers may have declared it dead. The node then does
 * not take its addresses back. The outage tracker finds out afterwards whether they have stood in for it.
 */
function holdDownWhenUnplugged(
  { link, speakerList, failback }: FailureDetection,
  options: SpeakerMembershipOptions,
  clock: Clock,
): void {
  let holdDownTimer: Timer | undefined
  link.onChange((state) => {
    holdDownTimer?.cancel()

    // The hold-down must begin before the carrier returns, because the node then answers at once.
    if (state === 'unplugged') {
      const untilDeclaredDeadMs = getProcessPauseThresholdMs(options.config) + speakerList.graceMs
      holdDownTimer = clock.after(untilDeclaredDeadMs, () => {
        failback?.returnAfterOutage()
        speakerList.outages.onUnplugged(speakerList.listLivePeers())
      })
    } else {
      speakerList.outages.onPluggedIn()
    }
  })
}

/**
 * Begins a hold-down when a speaker that has started alone first meets peers that already announce. It knew none of
 * their epochs, and could otherwise take their addresses.
 *
 * A single peer may itself be the one that was cut off. The speaker therefore yields to it only if its own link was
 * silent.
 */
function holdDownAfterStartApart({ silentLink, speakerList, failback }: FailureDetection): void {
  let hasMetPeers = false
  speakerList.onChange(() => {
    if (hasMetPeers || speakerList.isAlone) return
    hasMetPeers = true

    // A speaker that is still starting, whether this one or a peer, begins a hold-down anyway.
    const hasJoined = speakerList.view() !== null
    const announcing = speakerList.listLivePeers().filter(({ meta }) => decodeSpeakerMetadata(meta)?.announces)
    const minPeerCount = silentLink.hasStartedApart ? 1 : 2
    if (hasJoined && announcing.length >= minPeerCount) failback?.returnAfterOutage()
  })
}

/** Binds the gossip and BFD sockets. The speaker starts hidden: it only observes the memberlist at first. */
async function openSpeakerList(options: SpeakerMembershipOptions, deps: SpeakerListDeps): Promise<SpeakerList> {
  const { config, node, discover, responder, log } = options
  const { network, clock, random, nodes, link } = deps
  const { gossip, bind, key, bfd } = config

  const instanceId = generateInstanceId(random)
  const common = { clock, random, log }
  const isDetectionSuspended = () => link.state === 'unplugged'
  const hosts = () => nodes.addresses
  const settings = { name: node, bind, config: gossip, key, label: '', network, hosts, isDetectionSuspended }

  return await SpeakerList.open({
    ...common,
    node,
    bfdPort: bfd?.port ?? 0,
    graceMs: bfd?.graceMs,
    instanceId,
    openGossip: (meta) => startMemberlist({ ...common, ...settings, meta, isHidden: true }),
    createSessions: (hooks) => createBfdMesh(options, deps, { instanceId, ...hooks }),
    discovery: discover({
      nodes: () => nodes.byName.values(),
      port: bind.port,
      local: { node, address: bind.address },
    }),
    lookUpMac: lookUpNeighborMac,
    network,
    link,
    responder,
  })
}

/** Returns a random 64-bit instance ID as 16 hexadecimal digits. */
function generateInstanceId(random: () => number): string {
  const generateHalf = () => Math.floor(random() * 2 ** 32).toString(16)
  return generateHalf().padStart(8, '0') + generateHalf().padStart(8, '0')
}

/** Creates the BFD sessions between speakers. Returns null if BFD is disabled or, after a warning, cannot start. */
function createBfdMesh(
  { config: { bfd, bind, key }, hasChartValues = true, log }: SpeakerMembershipOptions,
  { fastPath, random, onPortConflict }: SpeakerListDeps,
  sessionOptions: BfdMeshCallbacks & Readonly<{ instanceId: string }>,
): BfdMeshSessions | null {
  if (!bfd || !fastPath) return null

  try {
    const sessions = new BfdMeshSessions({
      fastPath,
      local: { address: bind.address, port: bfd.port },
      intervalMs: bfd.intervalMs,
      multiplier: bfd.detectMult,
      key: key && getSendKey(key),
      random,
      log,
      ...sessionOptions,
      onPaused: () => {}, // The ARP/NDP fast path also detects the pause, and reports it.
    })
    if (key instanceof Keyring) key.onSwitch(() => sessions.changeKey(key.sendKey))
    return sessions
  } catch (thrown) {
    fastPath.close()
    if (!(thrown instanceof OperationalError)) throw thrown

    if (thrown.kind.code === 'addressInUse') {
      const helmHint = hasChartValues ? ' (Helm: speaker.failureDetector.port)' : ''
      const message = `Port ${bfd.port}/UDP for the failure detector is in use by another program. A failure of this node is detected seconds later. Choose a free port with --l2-bfd-port${helmHint}.`
      onPortConflict(message)
      log.warn(message, { code: 'hostPortInUse' })
      return null
    }

    log.warn(`cannot start the BFD failure detector, so detecting a dead speaker takes seconds: ${thrown.message}`)
    return null
  }
}
