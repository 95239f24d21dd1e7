// SPDX-License-Identifier: Apache-2.0
/** Detects that the node's address has been replaced, which the memberlist cannot follow without a restart. */
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { Link, LinkMonitor } from '../../net/links.ts'

/** Time for which the address must be missing. Network managers remove and add addresses one by one. */
const SETTLE_MS = 3000

const LINK_LOCAL = /^(169\.254\.|fe80:)/

type AddressChangeOptions = Readonly<{
  links: Pick<LinkMonitor, 'list' | 'onChange'>
  /** Returns whether the Node still lists the memberlist's address, or is not known yet. */
  isListed(): boolean
  clock: Clock
  log: Log
}>

/**
 * Resolves when the memberlist's address `bound` has been replaced: no link has `bound` any more, and a link with a
 * carrier has a successor. Both must hold for `SETTLE_MS`. A successor is an address of the same family that is new, or
 * that was on the same link as `bound`.
 *
 * `bound` may be missing only temporarily, and a speaker that restarted in that time could not bind it. An address that
 * the link had from the start therefore counts as a successor only once the Node no longer lists `bound`.
 */
export function waitForAddressChange(
  bound: string,
  { links, isListed, clock, log }: AddressChangeOptions,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  const initialAddresses = new Set(links.list().flatMap(listAddresses))
  // The addresses that the other links had when `bound` was last seen on a link. They are never successors. The set is
  // undefined until `bound` has been seen, which never happens for an address such as 127.0.0.2.
  let unrelatedAddresses: ReadonlySet<string> | undefined
  let exitTimer: Timer | undefined
  let recheckTimer: Timer | undefined

  const hasBound = (link: Link) => listAddresses(link).includes(bound)
  const hasSeenBound = () => unrelatedAddresses !== undefined

  const isSuccessor = ({ address, mayFloat }: Link['addresses'][number]) => {
    if (mayFloat || LINK_LOCAL.test(address)) return false
    if (!hasSeenBound() || unrelatedAddresses?.has(address)) return false

    const isSameFamily = address.includes(':') === bound.includes(':')
    if (!isSameFamily) return false

    const isNew = !initialAddresses.has(address)
    return isNew || !isListed()
  }

  const check = () => {
    const allLinks = links.list()
    const isMissing = !allLinks.some(hasBound)
    if (!isMissing) {
      const otherLinks = allLinks.filter((link) => !hasBound(link))
      unrelatedAddresses = new Set(otherLinks.flatMap(listAddresses))
    }

    const linksWithCarrier = allLinks.filter(({ carrier }) => carrier)
    const successor = linksWithCarrier.flatMap(({ addresses }) => addresses).find(isSuccessor)

    // Poll while there is no successor, because the Node may stop listing `bound` without any change of the links.
    recheckTimer?.cancel()
    if (isMissing && hasSeenBound() && !successor) recheckTimer = clock.after(SETTLE_MS, check)

    if (isMissing && successor) {
      exitTimer ??= clock.after(SETTLE_MS, () => {
        const change = `from ${bound} to ${successor.address}`
        log.warn(`the address of this node has changed ${change}; exiting, so that the kubelet restarts this container`)
        resolve()
      })
    } else {
      exitTimer?.cancel()
      exitTimer = undefined
    }
  }

  links.onChange(check)
  check()
  return promise
}

function listAddresses({ addresses }: Link): readonly string[] {
  return addresses.map(({ address }) => address)
}
