// SPDX-License-Identifier: Apache-2.0
/**
 * Lists the failure scenarios of docs/dev/failures-measured.md in document order. Each title equals a heading in that
 * document. The limits come from a widely used guide to MetalLB high availability, or from this project.
 */
import { apiServerIsAway, controllersCrash, etcdIsRestored, withBackup } from './cluster-stories.ts'
import type { FailureScene } from './failure-scene.ts'
import {
  cableIsBad,
  networkIsCut,
  nodeDies,
  nodesAreUpgraded,
  routerDies,
  speakersAreSeparated,
  switchForgets,
  withoutBfd,
} from './network-stories.ts'
import { type Notice, noticed, type Way } from './notice.ts'
import {
  speakerCrashes,
  speakerIsSlow,
  speakerPauses,
  speakerStops,
  speakersAreUpgraded,
  twoSpeakersCrash,
} from './speaker-stories.ts'

/** Maximum client impact that a failure scenario may have. */
export type Promised = Readonly<{
  /** The guide's claim about this failure, or '' if it makes none. */
  guide: string
  /**
   * Maximum duration in milliseconds of lost or unanswered requests. 0 means that no request may be lost, and null that
   * the impact lasts until an operator intervenes.
   */
  mostMs: number | null
}>

type Story = (scene: FailureScene) => Promise<void>

export type Scenario = Readonly<{
  title: string
  promised: Readonly<Partial<Record<Way, Promised>>>
  /** Markdown link to the runbook or guide for this failure. */
  help: string
  story: Story
  /** Wraps the scenario with setup and cleanup. */
  around?: (scene: FailureScene, play: () => Promise<Notice>) => Promise<Notice>
}>

const both = (guide: string, mostMs: number | null) => ({ 'Layer 2': { guide, mostMs }, BGP: { guide, mostMs } })
const NEAR_MS = 2000
const FAR_MS = 1000
const within = (near: string, far: string) => ({
  'Layer 2': { guide: near, mostMs: NEAR_MS },
  BGP: { guide: far, mostMs: FAR_MS },
})
const FAILOVER = within('2 to 10 s', 'less than 1 s with BFD')
const QUORUM = within('no service without a quorum', 'no service without a quorum')
const SPLIT = within('several nodes may answer', '')
const UNNOTICED = both('', 0)
/** Limit for scenarios without BFD: the shortest allowed BGP hold time. */
const HELD = { BGP: { guide: 'after the hold time', mostMs: 3000 } }

/** Limit for a router failure. Up to one second of it passes before the client's kernel uses its other link. */
const DETOUR = { BGP: { guide: 'traffic moves to other routers', mostMs: 2000 } }

const MAINTENANCE = '[Drain the node](../guides/maintenance.md)'
/** Formats a Markdown link to the runbook of an alert. */
const runbook = (alert: string) => `[${alert}](../runbooks/${alert}.md)`

export const SCENARIOS: readonly Scenario[] = [
  { title: 'A speaker stops', help: MAINTENANCE, promised: FAILOVER, story: speakerStops },
  { title: 'A speaker crashes', help: runbook('MetalLBSpeakerDown'), promised: FAILOVER, story: speakerCrashes },
  {
    title: 'Two of three speakers crash',
    help: runbook('MetalLBSpeakerDown'),
    promised: QUORUM,
    story: twoSpeakersCrash,
  },
  {
    title: 'All speakers are upgraded',
    help: '[Upgrade](../guides/upgrade.md)',
    promised: both('addresses stay available', 0),
    story: speakersAreUpgraded,
  },
  {
    title: 'All nodes are upgraded',
    help: '[Maintenance](../guides/maintenance.md)',
    promised: both('addresses stay available', 0),
    story: nodesAreUpgraded,
  },
  {
    title: 'A speaker stands still',
    help: runbook('MetalLBSpeakerDown'),
    promised: within('', ''),
    story: speakerPauses,
  },
  {
    title: 'A speaker gets little processor time',
    help: '–',
    promised: UNNOTICED,
    story: speakerIsSlow,
  },
  { title: 'A node dies', help: runbook('MetalLBSpeakerDown'), promised: FAILOVER, story: nodeDies },
  {
    title: 'A node dies, without BFD',
    help: '[BFD](../guides/bgp.md#fast-failure-detection)',
    promised: HELD,
    story: nodeDies,
    around: withoutBfd,
  },
  { title: 'A router dies', help: runbook('MetalLBBFDSessionDown'), promised: DETOUR, story: routerDies },
  {
    title: 'A router dies, without BFD',
    help: runbook('MetalLBBGPSessionDown'),
    promised: DETOUR,
    story: routerDies,
    around: withoutBfd,
  },
  {
    title: 'The network is cut in two',
    help: runbook('MetalLBSpeakerDown'),
    promised: SPLIT,
    story: networkIsCut,
  },
  {
    title: 'A firewall separates speakers',
    help: runbook('MetalLBSpeakerNotInRing'),
    promised: SPLIT,
    story: speakersAreSeparated,
  },
  { title: 'A cable loses packets', help: MAINTENANCE, promised: both('', null), story: cableIsBad },
  {
    title: 'A switch forgets MAC addresses',
    help: '[Repeat the announcement](../guides/layer2.md#switches-that-forget)',
    promised: UNNOTICED,
    story: switchForgets,
  },
  {
    title: 'All controllers crash',
    help: runbook('MetalLBControllerDown'),
    promised: both('existing addresses stay', 0),
    story: controllersCrash,
  },
  {
    title: 'etcd is restored from a backup',
    help: '–',
    promised: UNNOTICED,
    story: etcdIsRestored,
    around: withBackup,
  },
  {
    title: 'The API server is away',
    help: runbook('MetalLBControllerDown'),
    promised: UNNOTICED,
    story: apiServerIsAway,
  },
]

/** Runs one failure scenario on a healthy fixture, returns its client impact, and leaves the fixture healthy. */
export async function play(scene: FailureScene, { story, around }: Scenario): Promise<Notice> {
  const playing = async () => await noticed(scene, async () => await story(scene))
  return around ? await around(scene, playing) : await playing()
}
