// SPDX-License-Identifier: Apache-2.0
import { Responder } from '../../../l2/responder.ts'
import type { NamePattern } from '../../../l2/scan.ts'
import { systemClock } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import { zeroCounts } from '../../../lib/metric.ts'
import { ARP_DROPS, NDP_DROPS, type NeighborReflex } from '../../../lib/neighbors.ts'
import type { Links } from '../../../lib/net.ts'
import { openLinks } from '../../../os/links.ts'
import { openNeighborReflex } from '../../../os/neighbor-reflex.ts'

export type OpenResponderOptions = Readonly<{
  log: Log
  excludeInterfaces: readonly NamePattern[]
  /** Value of --gratuitous-arp-interval, in seconds. */
  repeatS: number
  /** After a process pause of this length, the speaker verifies address ownership before it replies again. */
  pauseMs: number
}>

/**
 * The ARP/NDP responder and the links that it uses. `l2Disabled` means that this process is not permitted to reply on
 * Layer 2. It then announces only over BGP, which peer speakers must know.
 */
export type OpenedResponder = Readonly<{ responder: Responder; links: Links; mute: boolean }>

/**
 * Creates the ARP/NDP responder on this machine's network interfaces. Throws OperationalError `noAddon` if the native
 * addon is unavailable.
 */
export function openResponder(options: OpenResponderOptions): OpenedResponder {
  const { log, excludeInterfaces, repeatS, pauseMs } = options
  const links = openLinks((fault) => log.warn(`${fault.message}; the interfaces known so far stay in use`))
  const reflex = openReflex(pauseMs, log)
  const responder = new Responder({
    reflex,
    links,
    clock: systemClock,
    log,
    excludeInterfaces,
    repeatMs: repeatS * 1000,
  })
  return { responder, links, mute: reflex === MUTE }
}

function openReflex(pauseMs: number, log: Log): NeighborReflex {
  try {
    return openNeighborReflex({ pauseMs })
  } catch (thrown) {
    if (!(thrown instanceof Fault) || thrown.kind.code !== 'noCapability') throw thrown
    log.warn(`this node announces by BGP alone, and answers for no address on Layer 2: ${thrown.message}`, {
      event: 'layer2Mute',
    })
    return MUTE
  }
}

/**
 * A fast path that never replies, for a speaker that is not permitted to use Layer 2 but still announces BGP routes.
 */
const MUTE: NeighborReflex = {
  listen() {},
  attach() {},
  detach() {},
  update() {},
  confirm() {},
  beat() {},
  close() {},
  send: () => 'lost',
  counters: () => ({ addresses: [], drops: { arp: zeroCounts(ARP_DROPS), ndp: zeroCounts(NDP_DROPS) } }),
}
