// SPDX-License-Identifier: Apache-2.0
/**
 * Reports the Services that this node announces on Layer 2, through ServiceL2Status and Events.
 *
 * The `announceFailed` Event reports that interfaces which the advertisements name are missing. If no node has these
 * interfaces, the node that would otherwise win the election emits the Event. A node also emits the Event if it has won
 * an address but has none of the interfaces for it.
 */
import { isDeepStrictEqual } from 'node:util'
import { AddressMove } from '../../findings/address-move.ts'
import type { AddressClaim } from '../../l2/claimed-address-table.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import { endSentence } from '../../lib/sentences.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import { parseOrNull } from '../../model/schema.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { buildNodeAssignedEvent, buildServiceEvent } from './service-events.ts'
import { type L2StatusContent } from './service-status-kinds.ts'

export type L2AnnouncementReporterOptions = Readonly<{
  node: string
  /** Returns the local interfaces that an advertisement may name, whether up or down. */
  localInterfaces(): ReadonlySet<string>
  /** Returns the local interfaces that can currently answer ARP requests. */
  answeringInterfaces(): readonly string[]
  /** Returns whether this node leaves an address that it has won to a speaker on the other side of a split. */
  isYielded?(ip: string): boolean
  event(event: EventWrite): void
  /** Sets the content of the Service's ServiceL2Status; null if this node does not announce it on Layer 2. */
  setStatus(service: string, status: L2StatusContent | null): void
}>

type Announcement = Readonly<{
  uid: string
  claims: readonly AddressClaim[]
  /** The addresses for which this node has none of the named interfaces. */
  unanswerableIps: readonly string[]
}>

/** Derives the Layer 2 statuses and Events from the speaker's plans. */
export class L2AnnouncementReporter {
  readonly #options: L2AnnouncementReporterOptions
  /** Services that this node should announce. */
  readonly #services = new Map<string, Announcement>()
  /** Keys of the announced Services whose advertisements name interfaces. */
  readonly #restricted = new Set<string>()
  /** The last `announceFailed` message for each Service that no node can announce. */
  readonly #failureMessages = new Map<string, string>()
  /** The move with which each announced Service came to this node, and whether an Event has reported it. */
  readonly #moves = new Map<string, { readonly move: AddressMove; isReported: boolean }>()

  constructor(options: L2AnnouncementReporterOptions) {
    this.#options = options
  }

  /** Updates a Service's status from its new plan. An `announceFailed` Event is emitted only if its message is new. */
  onServicePlanned({ key, uid, l2 }: PlannedService): void {
    const lastFailure = this.#failureMessages.get(key)
    this.#failureMessages.delete(key)
    this.#restricted.delete(key)

    if (l2?.announce) {
      // An announcement that names interfaces must be reported again when the node's interfaces change.
      const namesInterfaces = l2.claims.some(({ interfaces }) => interfaces !== 'all')
      if (namesInterfaces) this.#restricted.add(key)
      this.#reportClaims(key, uid, l2.claims)
      return
    }

    this.#services.delete(key)
    this.#moves.delete(key)
    this.#options.setStatus(key, null)

    if (l2?.reason !== 'announceFailed') return
    this.#failureMessages.set(key, l2.message)
    if (l2.message !== lastFailure) this.#emitAnnounceFailed(key, uid, l2.message)
  }

  /** Stores a move for the Service's next ServiceL2Status and `nodeAssigned` Event. */
  onMoved(key: string, move: AddressMove): void {
    if (this.#services.has(key)) this.#moves.set(key, { move, isReported: false })
  }

  /** Keeps the move that an earlier process on this node has written, whose objects vanish with its Pod. */
  adoptMove(key: string, lastMove: unknown): void {
    const move = this.#services.has(key) && !this.#moves.has(key) && parseOrNull(AddressMove, lastMove)
    if (move) this.#moves.set(key, { move, isReported: true })
  }

  getLastMove(key: string): AddressMove | undefined {
    return this.#moves.get(key)?.move
  }

  /** Updates the statuses and Events after the node's interfaces have changed. */
  onInterfacesChange(): void {
    for (const key of this.#restricted) {
      const announced = this.#services.get(key)
      if (announced) this.#reportClaims(key, announced.uid, announced.claims)
    }
  }

  /** Updates the statuses after this node has yielded addresses or has taken them back. */
  onYieldChange(): void {
    for (const [key, { claims }] of this.#services) this.#options.setStatus(key, this.#buildL2Status(claims))
  }

  /** Emits `nodeAssigned` for a Service that this node announces and that no earlier process on this node announced. */
  onAnnouncementStart(key: string, emit = this.#options.event): void {
    const { node } = this.#options
    const announced = this.#services.get(key)
    if (!announced) return

    const last = this.#moves.get(key)
    const move = last?.isReported ? undefined : last?.move
    if (last) last.isReported = true
    emit(buildNodeAssignedEvent(key, announced.uid, { node, protocol: 'layer2', move }))
  }

  /** Records the addresses that this node should answer for, sets the status, and emits Events for what has changed. */
  #reportClaims(key: string, uid: string, claims: readonly AddressClaim[]): void {
    const before = this.#services.get(key)
    const unanswerableIps = listIps(claims.filter((claim) => this.#hasNoLocalInterface(claim)))
    this.#services.set(key, { uid, claims, unanswerableIps })
    this.#options.setStatus(key, this.#buildL2Status(claims))

    // `nodeAssigned` is normally emitted when the status object is created. A change of only the addresses creates no
    // new object, so the Event is emitted here.
    const haveAddressesChanged = before && !isDeepStrictEqual(listIps(before.claims), listIps(claims))
    if (haveAddressesChanged) this.onAnnouncementStart(key)

    const areFailuresReported = isDeepStrictEqual(before?.unanswerableIps, unanswerableIps)
    if (areFailuresReported) return

    for (const ip of unanswerableIps) {
      const claimsOfIp = claims.filter((claim) => claim.ip === ip)
      const missingInterfaces = claimsOfIp.flatMap(({ interfaces }) => (interfaces === 'all' ? [] : interfaces))
      const reason = `This node cannot announce ${ip}, because it has no ${formatNamedList('interface', missingInterfaces)}.`
      this.#emitAnnounceFailed(key, uid, reason)
    }
  }

  /** Emits MetalLB's `announceFailed` Event. MetalLB's own message states only that an interface does not exist. */
  #emitAnnounceFailed(key: string, uid: string, reason: string): void {
    const { node, answeringInterfaces } = this.#options
    const available = formatList(answeringInterfaces().toSorted()) || 'none'
    const message = `${endSentence(reason)} Usable interfaces on node ${node}: ${available}.`
    this.#options.event(buildServiceEvent(key, uid, { type: 'Warning', reason: 'announceFailed', message }))
  }

  /** Builds the Layer 2 status from the interfaces of the first announced address, as MetalLB does. */
  #buildL2Status(claims: readonly AddressClaim[]): L2StatusContent | null {
    const first = claims.find((claim) => !this.#hasNoLocalInterface(claim) && !this.#options.isYielded?.(claim.ip))
    if (!first) return null
    return { interfaces: first.interfaces === 'all' ? null : first.interfaces }
  }

  #hasNoLocalInterface({ interfaces }: AddressClaim): boolean {
    return interfaces !== 'all' && interfaces.every((name) => !this.#options.localInterfaces().has(name))
  }
}

function listIps(claims: readonly AddressClaim[]): readonly string[] {
  return claims.map(({ ip }) => ip)
}
