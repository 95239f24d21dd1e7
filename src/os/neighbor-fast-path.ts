// SPDX-License-Identifier: Apache-2.0
/**
 * The Linux implementation of the ARP/NDP responder. It passes the addresses that this node announces to the native
 * thread that sends the replies.
 */

import { constants } from 'node:os'
import type { Link } from '../net/links.ts'
import { formatMac } from '../net/mac-and-hex.ts'
import {
  ARP_DROP_REASONS,
  type FrameSendResult,
  getNeighborProtocol,
  type InterfaceWithNeighborProtocol,
  type LinkSelection,
  NDP_DROP_REASONS,
  type NeighborCounters,
  type NeighborFastPath,
  type NeighborFastPathListener,
  type NeighborProtocol,
  type ResponderAddressUpdate,
} from '../net/neighbor-fast-path.ts'
import { createSystemError } from './errors.ts'
import { loadNativeAddon, type NativeHandle } from './native-addon.ts'
import { formatIpFromWireBytes, NativeResponderTableSyncer, parseIpToWireBytes } from './native-responder-table-sync.ts'
import { NdpMulticastGroups } from './ndp-multicast-groups.ts'

const { ECANCELED } = constants.errno
/** Event kinds of the native neighbor thread. The values must match its C enum. */
const EVENT_SUSPENDED = 0
const EVENT_LINK_DOWN = 2
const EVENT_FALLBACK_FRAME = 3

/**
 * Starts the native thread that replies to ARP and NDP. A process pause longer than `pauseMs` suspends it
 * until `confirm` is called; 0 disables this. Throws an OperationalError with code `noCapability` or `noAddon`.
 */
export function startNeighborFastPath({ pauseMs }: { pauseMs: number }): NeighborFastPath {
  return new LinuxNeighborFastPath(pauseMs)
}

class LinuxNeighborFastPath implements NeighborFastPath {
  readonly #native = loadNativeAddon()
  readonly #handle: NativeHandle
  readonly #protocols: Readonly<Record<NeighborProtocol, NativeResponderTableSyncer>>
  readonly #groups = new NdpMulticastGroups(this.#native)
  #listener: NeighborFastPathListener | undefined

  constructor(pauseMs: number) {
    const opened = this.#native.neighborOpen(pauseMs, (kind, pausedMs, bytes, index, mac) => {
      if (kind === EVENT_SUSPENDED) this.#listener?.onSuspended(pausedMs)
      else if (kind === EVENT_LINK_DOWN) this.#groups.renew(index)
      else if (kind === EVENT_FALLBACK_FRAME) this.#listener?.onFallbackFrame?.(index, bytes)
      else this.#listener?.onConflict({ ip: formatIpFromWireBytes(bytes), index, mac: formatMac(mac) })
    })
    if (typeof opened === 'number') throw createSystemError(opened, 'open a packet socket')
    this.#handle = opened
    this.#protocols = {
      arp: new NativeResponderTableSyncer(this.#native, opened, 'arp'),
      ndp: new NativeResponderTableSyncer(this.#native, opened, 'ndp'),
    }
  }

  listen(listener: NeighborFastPathListener): void {
    this.#listener = listener
  }

  attach(protocol: NeighborProtocol, link: Link): void {
    this.#protocols[protocol].attach(link)
    if (protocol === 'arp') return

    // NDP also needs the solicited-node multicast groups of the announced addresses.
    try {
      this.#groups.attach(link, this.#protocols.ndp.table)
    } catch (error) {
      this.detach({ protocol, index: link.index })
      throw error
    }
  }

  detach({ protocol, index }: InterfaceWithNeighborProtocol): void {
    this.#protocols[protocol].detach(index)
    if (protocol === 'ndp') this.#groups.detach(index)
  }

  update(changes: readonly ResponderAddressUpdate[]): void {
    const changedSyncers = new Set<NativeResponderTableSyncer>()
    const groupChanges: Readonly<{ key: Uint8Array; before: LinkSelection | null; after: LinkSelection | null }>[] = []

    for (const change of changes) {
      const { ip } = change
      const links = listTableLinks(change)
      const protocol = getNeighborProtocol(ip)
      const syncer = this.#protocols[protocol]
      const key = parseIpToWireBytes(ip)

      // An IPv6 address also needs its multicast group on the links where it is announced.
      if (protocol === 'ndp') groupChanges.push({ key, before: syncer.table.get(key), after: links })
      syncer.set(key, links)
      changedSyncers.add(syncer)
    }

    // Update the tables first, because joining thousands of multicast groups takes the kernel a tenth of a second.
    for (const syncer of changedSyncers) syncer.swap()

    for (const { key, before, after } of groupChanges) this.#groups.change(key, before, after)
    if (groupChanges.length > 0) this.#groups.processChanges()
  }

  send({ protocol, index }: InterfaceWithNeighborProtocol, frame: Uint8Array): FrameSendResult {
    const result = this.#protocols[protocol].send(index, frame)
    if (result === 0) return 'sent'
    return result === -ECANCELED ? 'suspended' : 'lost'
  }

  confirm(): void {
    this.#native.neighborConfirm(this.#handle)
  }

  setPassive(isPassive: boolean): void {
    this.#native.neighborSetPassive(this.#handle, isPassive ? 1 : 0)
  }

  heartbeat(withinMs: number): void {
    this.#native.neighborHeartbeat(this.#handle, withinMs)
  }

  counters(): NeighborCounters {
    const arp = this.#protocols.arp.read()
    const ndp = this.#protocols.ndp.read()
    return {
      addresses: [...arp.addresses, ...ndp.addresses],
      drops: { arp: mapDropsByName(ARP_DROP_REASONS, arp.drops), ndp: mapDropsByName(NDP_DROP_REASONS, ndp.drops) },
    }
  }

  close(): void {
    this.#groups.close()
    this.#native.neighborClose(this.#handle)
  }
}

/** Returns the links of an address as the native table has them, in which the index of a fallback link is negated. */
function listTableLinks({ links, fallbackLinks = [] }: ResponderAddressUpdate): LinkSelection | null {
  if (links === null || links === 'all') return links
  return [...links, ...fallbackLinks.map((index) => -index)]
}

/** Returns the drop counters by name. The native codes start at 1 and follow the order of `names`. */
function mapDropsByName<Name extends string>(names: readonly Name[], drops: BigUint64Array): Record<Name, number> {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the addon returns one counter for each name
  return Object.fromEntries(names.map((name, i) => [name, Number(drops[i + 1])])) as Record<Name, number>
}
