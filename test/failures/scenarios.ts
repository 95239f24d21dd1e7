// SPDX-License-Identifier: Apache-2.0
/**
 * The failures that docs/dev/failures-measured.md describes, in its order. The document has a heading of the same words for
 * each of them. What is promised are the words of a widely used guide to MetalLB's high availability, or our own.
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

/** What clients may notice at most. */
export type Promised = Readonly<{
  /** What the guide says; empty: nothing. */
  guide: string
  /** For so long requests may be lost or without an answer; 0: none may be lost; null: until somebody acts. */
  mostMs: number | null
}>

type Story = (scene: FailureScene) => Promise<void>

export type Scenario = Readonly<{
  title: string
  promised: Readonly<Partial<Record<Way, Promised>>>
  /** What to read then, as a link of the document. */
  help: string
  story: Story
  /** Prepares the story, and clears up after it. */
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
/** The shortest hold time that there is. */
const HELD = { BGP: { guide: 'after the hold time', mostMs: 3000 } }

/** Up to a second of it passes until the client's kernel uses its other cable. */
const DETOUR = { BGP: { guide: 'traffic moves to other routers', mostMs: 2000 } }

const MAINTENANCE = '[Drain the node](../guides/maintenance.md)'
/** Of the alert with this name. */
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

/** Plays one on a scene where all is well, and leaves it so. */
export async function play(scene: FailureScene, { story, around }: Scenario): Promise<Notice> {
  const playing = async () => await noticed(scene, async () => await story(scene))
  return around ? await around(scene, playing) : await playing()
}
