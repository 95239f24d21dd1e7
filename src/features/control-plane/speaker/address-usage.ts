// SPDX-License-Identifier: Apache-2.0
/** Decides from the replies to ARP or NDP probes whether another host uses the VIP. It performs no I/O. */
import { setEvictingOldest } from '../../../lib/bounded-map.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import { type Cidr, convertCidrToRange, isIpInCidrPrefix } from '../../../net/prefix.ts'

/**
 * `intervalMs` is the time between two probes. The address is not judged before `initialProbes` probes have been sent.
 * A host that has replied counts as the holder until it has left `silentProbes` probes unanswered.
 */
export type ProbeTiming = Readonly<{ intervalMs: number; initialProbes: number; silentProbes: number }>

/** A host that has the address may only be rebooting, so it must be silent for a minute. */
export const FIRST_START_TIMING: ProbeTiming = { intervalMs: 500, initialProbes: 4, silentProbes: 120 }
/**
 * With --migrate, clients wait while the address is silent, so the probes are frequent. Their rate stays below the
 * limit of ARP inspection, which is 15 per second.
 */
export const MIGRATION_TIMING: ProbeTiming = { intervalMs: 150, initialProbes: 14, silentProbes: 2 }

/** `holder` is a MAC address, or the name of a local interface. */
export type AddressUsage =
  Readonly<{ state: 'checking' | 'free' }> | Readonly<{ state: 'used'; holder: string; isLocal: boolean }>

const CONTROL_ADDRESSES = 4
/** A single control address may be the holder's own, so its reply would not prove proxy ARP. */
const MIN_CONTROL_ADDRESSES = 2
const MAX_HOSTS = 64

/** `lastProbe` is the number of the last probe for the VIP that the host has answered. */
type Host = { lastProbe: number | null; isLocal: boolean; readonly controlReplies: Set<string> }

/**
 * Tracks which hosts reply for the VIP. Time is counted in probes, so it stands still while no probe can be sent. A
 * host that also replies for all control addresses (see `chooseControlAddresses`) does proxy ARP, and is ignored.
 */
export class AddressUsageTracker {
  readonly #timing: ProbeTiming
  readonly #vip: string
  readonly #controlAddresses: ReadonlySet<string>
  readonly #hosts = new Map<string, Host>()
  #probes = 0

  constructor(timing: ProbeTiming, vip: string, controlAddresses: readonly string[]) {
    this.#timing = timing
    this.#vip = vip
    this.#controlAddresses = new Set(controlAddresses)
  }

  recordProbe(): void {
    this.#probes++
  }

  recordReply({ ip, mac }: Readonly<{ ip: string; mac: string }>): void {
    if (ip === this.#vip) this.#touchHost(mac).lastProbe = this.#probes
    else if (this.#controlAddresses.has(ip)) this.#hosts.get(mac)?.controlReplies.add(ip)
  }

  /** Records that an interface of this node has the VIP. A node does not receive its own replies. */
  recordLocalInterface(name: string): void {
    const host = this.#touchHost(name)
    host.lastProbe = this.#probes
    host.isLocal = true
  }

  /** The host that has most recently answered for the VIP, unless that was too long ago or it does proxy ARP. */
  get holder(): Readonly<{ holder: string; isLocal: boolean }> | null {
    const found = [...this.#hosts].findLast(([, host]) => this.#hasRepliedRecently(host) && !this.#doesProxyArp(host))
    if (!found) return null

    const [holder, { isLocal }] = found
    return { holder, isLocal }
  }

  /** Read it only after the last probe has had one interval for its replies. */
  get usage(): AddressUsage {
    if (this.#probes < this.#timing.initialProbes) return { state: 'checking' }
    const { holder } = this
    return holder ? { state: 'used', ...holder } : { state: 'free' }
  }

  #hasRepliedRecently({ lastProbe }: Host): boolean {
    return lastProbe !== null && this.#probes - lastProbe < this.#timing.silentProbes
  }

  #doesProxyArp({ controlReplies }: Host): boolean {
    const { size } = this.#controlAddresses
    return size >= MIN_CONTROL_ADDRESSES && controlReplies.size >= size
  }

  /** Returns the entry of a host, which is created if necessary, and makes it the most recent entry. */
  #touchHost(key: string): Host {
    const value = this.#hosts.get(key) ?? { lastProbe: null, isLocal: false, controlReplies: new Set<string>() }
    this.#hosts.delete(key)
    setEvictingOldest(this.#hosts, { key, value, maxSize: MAX_HOSTS })
    return value
  }
}

/**
 * Returns up to four control addresses, which serve to detect proxy ARP. No single host has all of them, so a host that
 * answers for all of them answers for any address.
 *
 * Up to two control addresses belong to other nodes. The rest are spread far apart over the network, because one load
 * balancer often has several consecutive addresses.
 */
export function chooseControlAddresses(network: Cidr, peers: readonly Ip[], excluded: readonly Ip[]): string[] {
  const { family, first, last } = convertCidrToRange(network)
  const isAllowed = (ip: Ip) => isIpInCidrPrefix(network, ip) && !excluded.some(({ bits }) => bits === ip.bits)

  // These addresses lie at 1/7, 6/7, 3/7 and so on of the network, such as .36, .218 and .109 in a /24. Only the first
  // few are used, so the order starts with those that are farthest apart.
  const spread = [1n, 6n, 3n, 5n, 2n, 4n]
    .map((sevenths) => ({ family, bits: first + ((last - first) * sevenths) / 7n }))
    .filter(({ bits }) => bits !== first)

  const candidates = [...peers.filter(isAllowed).slice(0, 2), ...spread.filter(isAllowed)]
  return [...new Set(candidates.map(formatIp))].slice(0, CONTROL_ADDRESSES)
}
