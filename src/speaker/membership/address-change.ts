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
  const hasBound = (link: Link) => listAddresses(link).includes(bound)
  // The addresses of the other links when `bound` was last seen. It may never be on a link, like 127.0.0.2.
  let unrelated: ReadonlySet<string> | undefined
  const initial = new Set(links.list().flatMap(listAddresses))
  let timer: Timer | undefined
  let recheck: Timer | undefined
  const check = () => {
    const all = links.list()
    const isBound = all.some(hasBound)
    if (isBound) unrelated = new Set(all.filter((link) => !hasBound(link)).flatMap(listAddresses))
    const successor = all
      .flatMap(({ carrier, addresses }) => (carrier ? addresses : []))
      .filter(({ address, mayFloat }) => !mayFloat && !LINK_LOCAL.test(address) && unrelated?.has(address) === false)
      .find(({ address }) => address.includes(':') === bound.includes(':') && !(initial.has(address) && isListed()))
    recheck?.cancel()
    if (unrelated && !successor && !isBound) recheck = clock.after(SETTLE_MS, check) // The Node may change.
    if (successor && !isBound) {
      timer ??= clock.after(SETTLE_MS, () => {
        const change = `from ${bound} to ${successor.address}`
        log.warn(`the address of this node has changed ${change}; exiting, so that the kubelet restarts this container`)
        resolve()
      })
    } else {
      timer?.cancel()
      timer = undefined
    }
  }
  links.onChange(check)
  check()
  return promise
}

function listAddresses({ addresses }: Link): readonly string[] {
  return addresses.map(({ address }) => address)
}
