// SPDX-License-Identifier: Apache-2.0

import type { InterfaceNamePattern } from '../../l2/interface-filter.ts'
import { L2Responder } from '../../l2/responder.ts'
import { systemClock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { createZeroCounters } from '../../lib/metric-types.ts'
import type { LinkMonitor } from '../../net/links.ts'
import { ARP_DROP_REASONS, NDP_DROP_REASONS, type NeighborFastPath } from '../../net/neighbor-fast-path.ts'
import { startLinkMonitor } from '../../os/link-monitor.ts'
import { startNeighborFastPath } from '../../os/neighbor-fast-path.ts'

export type Layer2ResponderOptions = Readonly<{
  log: Log
  /** The monitor of this machine's interfaces. By default, a new one is started. */
  links?: LinkMonitor
  excludeInterfaces: readonly InterfaceNamePattern[]
  /** Value of --gratuitous-arp-interval, in seconds. */
  repeatSeconds: number
  /** Length of a process pause after which the speaker verifies that it still owns its Layer 2 addresses. */
  pauseMs: number
}>

/**
 * The ARP/NDP responder and the links that it uses. `l2Disabled` means that this process is not permitted to reply on
 * Layer 2. It then announces only over BGP, which peer speakers must know.
 */
export type Layer2Components = Readonly<{ responder: L2Responder; links: LinkMonitor; l2Disabled: boolean }>

/** MetalLB accepts intervals that would overflow a timer. */
const MAX_REPEAT_SECONDS = 86_400

/**
 * Creates the ARP/NDP responder on this machine's network interfaces. If the process lacks the required capability, the
 * responder sends nothing and `l2Disabled` is set. Throws OperationalError `noAddon` if the native addon is
 * unavailable.
 */
export function createLayer2Responder(options: Layer2ResponderOptions): Layer2Components {
  const { log, excludeInterfaces, repeatSeconds, pauseMs } = options
  const links = options.links ?? watchLinks(log)
  const fastPath = openFastPath(pauseMs, log)

  const responder = new L2Responder({
    fastPath,
    links,
    clock: systemClock,
    log,
    excludeInterfaces,
    repeatMs: Math.min(repeatSeconds, MAX_REPEAT_SECONDS) * 1000,
  })
  return { responder, links, l2Disabled: fastPath === NOOP_FAST_PATH }
}

/** Starts monitoring this machine's network interfaces, and logs failures to read them. */
export function watchLinks(log: Log): LinkMonitor {
  return startLinkMonitor((error) => log.warn(`${error.message}; the interfaces known so far stay in use`))
}

function openFastPath(pauseMs: number, log: Log): NeighborFastPath {
  try {
    return startNeighborFastPath({ pauseMs })
  } catch (thrown) {
    if (!(thrown instanceof OperationalError) || thrown.kind.code !== 'noCapability') throw thrown
    log.warn(`Layer 2 is disabled on this node, which announces only over BGP: ${thrown.message}`, {
      event: 'layer2Disabled',
    })
    return NOOP_FAST_PATH
  }
}

/**
 * A fast path that never replies, for a speaker that is not permitted to use Layer 2 but still announces BGP routes.
 */
const NOOP_FAST_PATH: NeighborFastPath = {
  listen() {},
  attach() {},
  detach() {},
  update() {},
  confirm() {},
  heartbeat() {},
  setPassive() {},
  close() {},
  send: () => 'lost',
  counters: () => ({
    addresses: [],
    drops: { arp: createZeroCounters(ARP_DROP_REASONS), ndp: createZeroCounters(NDP_DROP_REASONS) },
  }),
}
