// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the interfaces that L2Advertisements require on this node with those on which the ARP/NDP responder can
 * reply.
 */
import type { L2Responder } from '../../l2/responder.ts'
import type { Log } from '../../lib/log.ts'
import { describeUnusableInterfaces, type UnusableInterface } from '../../lib/unusable-interface.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import type { NeighborProtocol } from '../../net/neighbor-fast-path.ts'
import { listPoolNeighborProtocols } from '../../plan/l2-usable-interfaces.ts'

type UnusableInterfacesOptions = Readonly<{ node: string; responder: Pick<L2Responder, 'findUnusable'>; log: Log }>

/**
 * The interface names that advertisements list for a node, by protocol. An empty set means that the advertisements list
 * no interface.
 */
type RequiredInterfaces = ReadonlyMap<NeighborProtocol, ReadonlySet<string>>

/**
 * Returns the interfaces that the L2Advertisements selecting `node` require, by protocol (ARP or NDP) according to the
 * address families of their pools.
 */
export function listRequiredInterfaces({ pools, l2ByPool }: ConfigModel, node: string): RequiredInterfaces {
  const required = new Map<NeighborProtocol, Set<string>>()
  for (const pool of pools) {
    const ads = l2ByPool.get(pool.name)?.filter(({ nodes }) => nodes.has(node)) ?? []
    if (ads.length === 0) continue

    const interfaceNames = ads.flatMap(({ interfaces }) => interfaces)
    for (const protocol of listPoolNeighborProtocols(pool)) {
      const names = required.get(protocol) ?? new Set<string>()
      for (const name of interfaceNames) names.add(name)
      required.set(protocol, names)
    }
  }
  return required
}

/**
 * Lists the problems with the interfaces of this node: one entry for each protocol (ARP or NDP) that works on no
 * interface, followed by the required interfaces that exist but are unusable.
 */
export function listUnusableInterfaces(
  required: RequiredInterfaces,
  responder: Pick<L2Responder, 'findUnusable'>,
): readonly UnusableInterface[] {
  const nodeWide = [...required.keys()].flatMap((protocol) => responder.findUnusable(protocol, 'all'))
  const named = [...required].flatMap(([protocol, names]) => responder.findUnusable(protocol, [...names].toSorted()))
  return [...nodeWide, ...named.filter(({ reason }) => reason !== 'missing')]
}

/** Tracks the interfaces that the configuration requires, and logs each one once when it becomes unusable. */
export class UnusableInterfaceTracker {
  readonly #options: UnusableInterfacesOptions
  #required: RequiredInterfaces = new Map()
  /** Keys of the problems that the previous refresh found, all of which have been logged. */
  #previousKeys: ReadonlySet<string> = new Set()

  constructor(options: UnusableInterfacesOptions) {
    this.#options = options
  }

  configure(model: ConfigModel): void {
    this.#required = listRequiredInterfaces(model, this.#options.node)
  }

  /** Returns the required interfaces that are currently unusable, and logs those that have newly become so. */
  refresh(): readonly UnusableInterface[] {
    const { responder, log } = this.#options
    const unusable = listUnusableInterfaces(this.#required, responder)

    const currentKeys = new Set<string>()
    for (const entry of unusable) {
      const key = `${entry.protocol} ${entry.name} ${entry.reason}`
      const isNew = !this.#previousKeys.has(key) && !currentKeys.has(key)
      currentKeys.add(key)
      if (!isNew) continue

      const where = entry.isNodeWide ? 'any interface' : entry.name
      const reason = describeUnusableInterfaces([entry])
      const message = `cannot reply to ${entry.protocol.toUpperCase()} on ${where} of this node: ${reason}`

      // An interface has no link-local address for a second after it comes up, which does not deserve a warning.
      const level = entry.reason === 'noLinkLocal' ? 'info' : 'warn'
      log[level](message, { interface: entry.name })
    }

    this.#previousKeys = currentKeys
    return unusable
  }
}
