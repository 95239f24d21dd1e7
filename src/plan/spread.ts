// SPDX-License-Identifier: Apache-2.0
/**
 * The even spread: consistent hashing with bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2018). The addresses choose
 * in their numeric order, and each takes the first node of its election that still has room. The result depends only on
 * which addresses there are, so all speakers agree. One change is followed along the few addresses that it displaces.
 */
import type { Ip } from '../lib/ip.ts'
import { winnerOf } from './election.ts'

/** A node has room for this multiple of the average, rounded up. */
const LOAD_FACTOR = 1.25

/** The first address of a Service, as canonical text and parsed, and the nodes that are equally good for it, sorted. */
export type SpreadTicket = Readonly<{ text: string; ip: Ip; rivals: readonly string[] }>

/** Addresses with the same rivals are spread together. */
export class EvenSpread {
  readonly #groups = new Map<string, Group>()
  readonly #joined = new Map<string, Readonly<{ group: Group; text: string }>>()
  /** By address: its groups. There are several if Services that share it have different rivals. */
  readonly #groupsOf = new Map<string, readonly Group[]>()

  /** Sets the ticket of the Service `key`; null: it has none. Returns the Services that may have another owner now. */
  set(key: string, ticket: SpreadTicket | null): ReadonlySet<string> {
    const before = this.#joined.get(key)
    const name = ticket?.rivals.join()
    const moved = new Set<string>()
    if (before?.group.name === name && before?.text === ticket?.text) return moved
    this.#joined.delete(key)
    before?.group.remove(key, before.text, moved)
    if (before) this.#regroup(before.text, before.group, moved)
    if (before?.group.isEmpty) this.#groups.delete(before.group.name)
    if (!ticket || name === undefined) return moved
    const group = this.#groups.get(name) ?? new Group(name, ticket.rivals)
    this.#groups.set(name, group)
    this.#joined.set(key, { group, text: ticket.text })
    group.add(key, ticket, moved)
    this.#regroup(ticket.text, group, moved)
    return moved
  }

  /** Undefined: the Service has no ticket, or its address is in several groups, which would each choose their own node. */
  ownerOf(key: string): string | undefined {
    const joined = this.#joined.get(key)
    return joined && this.#groupsOf.get(joined.text)?.length === 1 ? joined.group.ownerOf(joined.text) : undefined
  }

  /** A Service with this address has joined or left the group. */
  #regroup(text: string, group: Group, moved: Set<string>): void {
    const before = this.#groupsOf.get(text) ?? []
    const others = before.filter((one) => one !== group)
    const now = group.servicesOf(text) ? [...others, group] : others
    if (now.length === 0) this.#groupsOf.delete(text)
    else this.#groupsOf.set(text, now)
    if (others.length === 1 && now.length !== before.length)
      for (const key of others[0]?.servicesOf(text) ?? []) moved.add(key)
  }
}

/** The first `room` addresses of the queue are the node's. The others have asked in vain, and went on to the next node. */
type Seat = { readonly node: string; readonly queue: Address[]; room: number }

/** `order`: its election, as far as it was needed. It stands in the queues of `order[0]` to `order[at]`, which owns it. */
type Address = {
  readonly text: string
  readonly ip: Ip
  readonly services: Set<string>
  readonly order: Seat[]
  at: number
}

class Group {
  readonly name: string
  readonly #seats: ReadonlyMap<string, Seat>
  readonly #addresses = new Map<string, Address>()
  #room = 0

  constructor(name: string, rivals: readonly string[]) {
    this.name = name
    this.#seats = new Map(rivals.map((node) => [node, { node, queue: [], room: 0 }]))
  }

  get isEmpty(): boolean {
    return this.#addresses.size === 0
  }

  ownerOf(text: string): string | undefined {
    const address = this.#addresses.get(text)
    return address?.order[address.at]?.node
  }

  servicesOf(text: string): ReadonlySet<string> | undefined {
    return this.#addresses.get(text)?.services
  }

  add(key: string, { text, ip }: SpreadTicket, moved: Set<string>): void {
    const shared = this.#addresses.get(text)
    if (shared) return void shared.services.add(key)
    const address = { text, ip, services: new Set([key]), order: [], at: -1 }
    this.#addresses.set(text, address)
    this.#resize(moved)
    this.#goOn(address, moved)
  }

  remove(key: string, text: string, moved: Set<string>): void {
    const address = this.#addresses.get(text)
    address?.services.delete(key)
    if (!address || address.services.size > 0) return
    this.#addresses.delete(text)
    this.#goBack(address, -1, moved)
    this.#resize(moved)
  }

  #resize(moved: Set<string>): void {
    const room = Math.ceil((LOAD_FACTOR * this.#addresses.size) / this.#seats.size)
    if (room === this.#room) return
    this.#room = room
    for (const seat of this.#seats.values()) {
      while (seat.room < room) this.#admit(seat, seat.queue[seat.room++], moved)
      while (seat.room > room) this.#goOn(seat.queue[--seat.room], moved)
    }
  }

  /** The address asks its next node. If that node is full, the last of its addresses goes on. */
  #goOn(first: Address | undefined, moved: Set<string>): void {
    for (let address = first; address; ) {
      for (const key of address.services) moved.add(key)
      const { queue, room } = this.#nextSeat(address)
      const place = placeIn(queue, address)
      queue.splice(place, 0, address)
      if (place < room) address = queue[room]
    }
  }

  #nextSeat(address: Address): Seat {
    const { order, text } = address
    const known = order[++address.at]
    if (known) return known
    const candidates = [...this.#seats.values()].flatMap((seat) => (order.includes(seat) ? [] : seat.node))
    const seat = this.#seats.get(winnerOf({ candidates, ads: [], ip: text }) ?? '')
    if (!seat) throw new RangeError(`no node has room for ${text}, although all together have more than enough`)
    order.push(seat)
    return seat
  }

  /** The seat has room for an address that had asked it in vain. */
  #admit(seat: Seat, address: Address | undefined, moved: Set<string>): void {
    if (address) this.#goBack(address, address.order.indexOf(seat), moved)
  }

  /** The address leaves the queues after `order[at]`, and so makes room on its former node. */
  #goBack(address: Address, at: number, moved: Set<string>): void {
    const left = address.order.slice(at + 1, address.at + 1)
    address.at = at
    for (const key of address.services) moved.add(key)
    for (const { queue } of left) queue.splice(placeIn(queue, address), 1)
    const former = left.at(-1)
    if (former) this.#admit(former, former.queue[former.room - 1], moved)
  }
}

/** Where the address stands in the queue, or would stand. */
function placeIn(queue: readonly Address[], { ip }: Address): number {
  let [low, high] = [0, queue.length]
  while (low < high) {
    const middle = (low + high) >> 1
    const other = queue[middle]?.ip ?? ip
    if (other.family === ip.family ? other.bits < ip.bits : other.family < ip.family) low = middle + 1
    else high = middle
  }
  return low
}
