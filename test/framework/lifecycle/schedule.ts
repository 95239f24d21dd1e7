// SPDX-License-Identifier: Apache-2.0
/**
 * Draws the events of a lifecycle test from its seed. Events come in rounds: those of one round overlap, and the cluster
 * settles before the next one. Every other round has only harmless events, because an event that may interrupt Services
 * would excuse the interruptions of all that overlap it.
 */
import { createSeededRandom } from '../seeded-random.ts'

type EventTraits = Readonly<{
  /** Whether the event must not interrupt Services (docs/concepts/failure-scenarios.md). */
  isHarmless?: true
  /** Whether the event happens to one node. No other event of the round gets that node. */
  hasNode?: true
  /** Two events that need the same thing are never in one round. */
  needs?: readonly ('api-server' | 'kubelet' | 'pools' | 'services' | 'speakers')[]
}>

const TRAITS = {
  // Kubelets on one machine cannot start at the same time.
  'add-node': { isHarmless: true, needs: ['kubelet'] },
  'drain-node': { hasNode: true },
  'reboot-node': { hasNode: true, needs: ['kubelet'] },
  'readdress-node': { hasNode: true, needs: ['kubelet'] },
  'remove-node': { hasNode: true, needs: ['kubelet'] },
  'upgrade-chart': { isHarmless: true },
  'edit-pool': { needs: ['pools'] },
  'create-service': { isHarmless: true, needs: ['services'] },
  'change-services': { needs: ['services'] },
  'roll-pods': {},
  'slow-api-server': { isHarmless: true, needs: ['api-server'] },
  'stop-api-server': { isHarmless: true, needs: ['api-server'] },
  // Two of these and an upgrade could leave no speaker, which is not harmless.
  'crash-speaker': { isHarmless: true, hasNode: true, needs: ['speakers'] },
  'stall-speaker': { isHarmless: true, hasNode: true, needs: ['speakers'] },
  'stall-all-speakers': { isHarmless: true, needs: ['speakers'] },
  'flap-link': { hasNode: true },
  'restart-router': {},
  'restore-backup': { needs: ['api-server', 'pools', 'services'] },
} satisfies Record<string, EventTraits>

export type EventKind = keyof typeof TRAITS

export type LifecycleEvent = Readonly<{
  kind: EventKind
  /** Position in the schedule, from 1. */
  id: number
  /** Time from the start of the round. */
  delayMs: number
  /** Name of the node, for the kinds that have one. */
  node?: string
  /** Selects one of two forms of the event, such as the pool that it applies to. */
  variant: 0 | 1
}>

export type Round = readonly LifecycleEvent[]

export type FaultKind = (typeof FAULT_KINDS)[number]
/** `address` selects the faulty node: it is the owner of the Layer 2 address with this index, modulo their number. */
export type LifecycleFault = Readonly<{ kind: FaultKind; address: number }>

const FAULT_KINDS = ['drop-forwarded-packets', 'delete-kube-proxy-rules', 'cut-switch-port'] as const
export const EVENT_KINDS = Object.keys(TRAITS).filter((key): key is EventKind => key in TRAITS)
export const FULL_ROUND_COUNT = 4
/** The run of `make test-all`. It adds a node, slows the API server down, and changes a node's address. */
export const SHORT_RUN = { seed: 23, roundCount: 2 }

const EVENTS_PER_ROUND = 3
const MAX_DELAY_SECONDS = 5
const INITIAL_NODES = ['node-1', 'node-2', 'node-3']
const SPARE_NODE = 'node-4'

const getTraits = (kind: EventKind): EventTraits => TRAITS[kind]

export function isHarmless(kind: EventKind): boolean {
  return getTraits(kind).isHarmless ?? false
}

/** Returns the rounds of a seed. A shorter schedule is the beginning of a longer one. */
export function drawSchedule(seed: number, roundCount: number): Round[] {
  const random = createSeededRandom(seed)
  const rounds: Round[] = []
  while (rounds.length < roundCount) rounds.push(drawRound(random, rounds))
  return rounds
}

/** Returns the faults of a seed, one of each kind. They follow the second, third and fourth round. */
export function drawFaults(seed: number): LifecycleFault[] {
  const random = createSeededRandom(seed)
  return shuffle(random, FAULT_KINDS).map((kind) => ({ kind, address: Math.floor(random() * 100) }))
}

function drawRound(random: () => number, earlierRounds: readonly Round[]): Round {
  const earlier = earlierRounds.flat()
  const nodes = listNodes(earlier)
  const isPossible = (kind: EventKind) => {
    if (kind === 'add-node') return earlier.every((event) => event.kind !== kind)
    return kind !== 'remove-node' || nodes.length > INITIAL_NODES.length
  }
  const deck = shuffle(random, EVENT_KINDS.filter(isPossible))
  const candidates =
    earlierRounds.length % 2 === 0
      ? deck.filter(isHarmless)
      : [...deck.filter((kind) => !isHarmless(kind)).slice(0, EVENTS_PER_ROUND - 1), ...deck]
  const kinds: EventKind[] = []
  for (const kind of candidates) if (kinds.every((other) => canOverlap(kind, other))) kinds.push(kind)
  const targets = shuffle(random, nodes)
  return kinds.slice(0, EVENTS_PER_ROUND).map((kind, index) => ({
    kind,
    id: earlier.length + index + 1,
    delayMs: Math.floor(random() * (MAX_DELAY_SECONDS + 1)) * 1000,
    ...(getTraits(kind).hasNode && { node: targets[index] ?? '' }),
    variant: random() < 0.5 ? 0 : 1,
  }))
}

function listNodes(events: readonly LifecycleEvent[]): string[] {
  const added = events.some(({ kind }) => kind === 'add-node') ? [SPARE_NODE] : []
  const removed = events.find(({ kind }) => kind === 'remove-node')?.node
  return [...INITIAL_NODES, ...added].filter((node) => node !== removed)
}

function canOverlap(a: EventKind, b: EventKind): boolean {
  return a !== b && !getTraits(a).needs?.some((need) => getTraits(b).needs?.includes(need))
}

function shuffle<Item>(random: () => number, items: readonly Item[]): Item[] {
  const keyed = items.map((item) => ({ item, key: random() }))
  return keyed.toSorted((a, b) => a.key - b.key).map(({ item }) => item)
}

/** Formats an event, for example `#5 reboot-node node-2 (variant 1)`. */
export function formatEvent({ id, kind, node, variant }: LifecycleEvent): string {
  return `#${id} ${kind}${node === undefined ? '' : ` ${node}`} (variant ${variant})`
}
