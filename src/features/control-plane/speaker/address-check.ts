// SPDX-License-Identifier: Apache-2.0
/** Probes the VIP with ARP or NDP, so that a node that joins for the first time does not take it from another host. */
import { AddressProbe } from '../../../l2/address-probe.ts'
import { selectProbeSource } from '../../../l2/probe-sender-address.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { ControlPlaneSettings } from '../../../model/node/control-plane.ts'
import { formatIp } from '../../../net/ip.ts'
import type { Link, LinkMonitor } from '../../../net/links.ts'
import { openArpNdpProbeSocket } from '../../../os/packet-sockets.ts'
import { type AddressUsage, AddressUsageTracker, chooseControlAddresses, type ProbeTiming } from './address-usage.ts'
import { findInterfaceWithVip, type LocalNetwork } from './local-network.ts'

export type AddressCheckOptions = Readonly<{
  settings: ControlPlaneSettings
  local: LocalNetwork
  timing: ProbeTiming
  links: Pick<LinkMonitor, 'list'>
  /** Returns the interface of the VIP as it is now, or null if there is none. */
  getLink(): Link | null
  /** Called after each probe, when `usage` may have changed. */
  onChange(): void
  clock: Clock
  log: Log
}>

const CONTROL_PROBE_INTERVAL_MS = 10_000
/** An interface has no IPv6 link-local address for a second or two after it comes up. */
const REPORT_UNSENT_AFTER_MS = 5000

export class AddressCheck {
  usage: AddressUsage = { state: 'checking' }
  readonly #options: AddressCheckOptions
  readonly #controlAddresses: readonly string[]
  readonly #tracker: AddressUsageTracker
  #prober: Readonly<{ link: Link; probe: AddressProbe }> | null = null
  #timer: Timer
  #nextControlProbeMs = 0
  #lastSentMs: number

  constructor(options: AddressCheckOptions) {
    const { settings, local, timing, clock } = options
    this.#options = options

    this.#controlAddresses = chooseControlAddresses(local.network, settings.peers, [settings.address, local.localIp])
    this.#tracker = new AddressUsageTracker(timing, formatIp(settings.address), this.#controlAddresses)

    this.#lastSentMs = clock.monotonicMs()
    this.#timer = clock.after(0, () => this.#tick())
  }

  /** Whether no probe could be sent for several seconds, for example because the interface has no carrier. */
  get isStalled(): boolean {
    return this.#options.clock.monotonicMs() - this.#lastSentMs > REPORT_UNSENT_AFTER_MS
  }

  close(): void {
    this.#timer.cancel()
    this.#prober?.probe.close()
  }

  /** Evaluates the replies to the previous probe, which has had one interval for them, and sends the next probe. */
  #tick(): void {
    const { settings, timing, links, onChange, clock } = this.#options
    this.#timer = clock.after(timing.intervalMs, () => this.#tick())

    for (const reply of this.#prober?.probe.readReplies() ?? []) this.#tracker.recordReply(reply)
    const localInterface = findInterfaceWithVip(settings.address, links.list())
    if (localInterface !== null) this.#tracker.recordLocalInterface(localInterface)

    this.usage = this.#tracker.usage
    this.#sendProbes()
    onChange()
  }

  /**
   * Probes the VIP. If another host has answered for it, the control addresses are probed too, every ten seconds. These
   * are other addresses in the network that no single host has, so a host that answers for all of them does proxy ARP.
   */
  #sendProbes(): void {
    const nowMs = this.#options.clock.monotonicMs()
    const probe = this.#ensureProbe()
    if (!probe) return

    const isSent = probe.sendProbe(formatIp(this.#options.settings.address))
    if (!isSent) return
    this.#lastSentMs = nowMs

    const { holder } = this.#tracker
    this.#tracker.recordProbe()

    const isHeldByOtherHost = holder !== null && !holder.isLocal
    if (!isHeldByOtherHost || nowMs < this.#nextControlProbeMs) return
    this.#nextControlProbeMs = nowMs + CONTROL_PROBE_INTERVAL_MS
    for (const ip of this.#controlAddresses) probe.sendProbe(ip)
  }

  /** Returns the probe of the VIP's interface, and replaces it if the interface has changed. Null without a carrier. */
  #ensureProbe(): AddressProbe | null {
    const { getLink, local, log } = this.#options
    const link = getLink()
    if (!link?.up || !link.carrier) return null

    if (this.#prober?.link !== link) {
      this.#prober?.probe.close()
      // `getLink` omits the VIP from the addresses of the interface, so it is never the sender.
      const hints = { nodeAddress: formatIp(local.localIp), isServiceAddress: () => false }
      const selectSource = (sourceLink: Link, target: string) => selectProbeSource(sourceLink, target, hints)
      this.#prober = {
        link,
        probe: new AddressProbe({ links: [link], selectSource, openSocket: openArpNdpProbeSocket, log }),
      }
    }

    return this.#prober.probe
  }
}
