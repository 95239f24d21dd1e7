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
 * carrier has a successor. A successor is an address of the same family that is new, or that was on the same link.
 *
 * An address that is merely missing may return, and a restarted speaker could not bind it. An address that the link had
 * from the start therefore counts as a successor only once the Node no longer lists `bound`.
 */
export function waitForAddressChange(
  bound: string,
  { links, isListed, clock, log }: AddressChangeOptions,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  const initialAddresses = new Set(links.list().flatMap(listAddresses))
  // The addresses of the other links when `bound` was last seen. `bound` may never be on a link, like 127.0.0.2.
  let unrelatedAddresses: ReadonlySet<string> | undefined
  let exitTimer: Timer | undefined
  let recheckTimer: Timer | undefined

  const hasBound = (link: Link) => listAddresses(link).includes(bound)

  const isSuccessor = ({ address, mayFloat }: Link['addresses'][number]) => {
    if (mayFloat || LINK_LOCAL.test(address)) return false
    if (!unrelatedAddresses || unrelatedAddresses.has(address)) return false

    const isSameFamily = address.includes(':') === bound.includes(':')
    return isSameFamily && !(initialAddresses.has(address) && isListed())
  }

  const check = () => {
    const allLinks = links.list()
    const isBound = allLinks.some(hasBound)
    if (isBound) unrelatedAddresses = new Set(allLinks.filter((link) => !hasBound(link)).flatMap(listAddresses))
    const successor = allLinks.flatMap(({ carrier, addresses }) => (carrier ? addresses : [])).find(isSuccessor)

    // The Node may stop listing `bound` without any change of the links.
    recheckTimer?.cancel()
    if (unrelatedAddresses && !successor && !isBound) recheckTimer = clock.after(SETTLE_MS, check)

    if (successor && !isBound) {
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
