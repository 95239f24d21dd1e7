// SPDX-License-Identifier: Apache-2.0
/**
 * Records which MAC address claimed which IP address and when, as observed by a client, and derives failover
 * measurements from that. Times are CLOCK_MONOTONIC.
 */

/**
 * An observed ARP packet that maps an IP to a MAC address: a reply to the client's request (`reply`) or a gratuitous
 * ARP (`gratuitous`).
 */
export type ArpClaim = Readonly<{ ip: string; mac: string; kind: 'reply' | 'gratuitous'; atMs: number }>

/** Time interval in CLOCK_MONOTONIC milliseconds. */
export type TimeSpan = Readonly<{ fromMs: number; toMs: number }>

/** Returns the current CLOCK_MONOTONIC time in milliseconds. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

/** Parses one line of arp-prober output. Returns undefined if the line is not an ARP claim. */
export function parseArpClaim(line: string): ArpClaim | undefined {
  const [ip = '', mac = '', kind, ns] = line.split(' ')
  if (ns === undefined || (kind !== 'reply' && kind !== 'gratuitous')) return undefined
  return { ip, mac, kind, atMs: Number(ns) / 1e6 }
}

export class ArpClaimLog {
  readonly #byAddress = new Map<string, ArpClaim[]>()

  add(claim: ArpClaim): void {
    const claims = this.#byAddress.get(claim.ip)
    if (claims) claims.push(claim)
    else this.#byAddress.set(claim.ip, [claim])
  }

  /** Returns the claims for an address since `sinceMs`, in order of arrival. */
  listClaims(ip: string, sinceMs = 0): readonly ArpClaim[] {
    const claims = this.#byAddress.get(ip) ?? []
    return claims.slice(claims.findLastIndex(({ atMs }) => atMs < sinceMs) + 1)
  }

  /** Returns the most recent ARP reply for an address. */
  findLastReply(ip: string): ArpClaim | undefined {
    return this.#byAddress.get(ip)?.findLast(isReply)
  }

  /** Returns the first ARP reply since `sinceMs` from a MAC address other than `mac`. */
  findFirstReplyFromOther(ip: string, mac: string, sinceMs: number): ArpClaim | undefined {
    return this.listClaims(ip, sinceMs).find((claim) => isReply(claim) && claim.mac !== mac)
  }

  /** Returns the first ARP reply or gratuitous ARP since `sinceMs` from a MAC address other than `mac`. */
  findFirstClaimFromOther(ip: string, mac: string, sinceMs: number): ArpClaim | undefined {
    return this.listClaims(ip, sinceMs).find((claim) => claim.mac !== mac)
  }

  /** Returns the longest gap between ARP replies in a time span, including the gaps at its start and end. */
  measureMaxReplyGapMs(ip: string, { fromMs, toMs }: TimeSpan): number {
    let longest = 0
    let lastMs = fromMs

    for (const claim of this.listClaims(ip, fromMs)) {
      if (claim.atMs > toMs) break
      if (!isReply(claim)) continue
      longest = Math.max(longest, claim.atMs - lastMs)
      lastMs = claim.atMs
    }

    return Math.max(longest, toMs - lastMs)
  }

  /** Returns the time of the last claim in the span by a host other than the final owner, or null if there is none. */
  findLastNonOwnerClaimMs(ip: string, { fromMs, toMs }: TimeSpan): number | null {
    const claims = this.listClaims(ip, fromMs).filter(({ atMs }) => atMs <= toMs)
    const owner = claims.findLast(isReply)?.mac
    return claims.findLast(({ mac }) => mac !== owner)?.atMs ?? null
  }

  /**
   * Returns how long two hosts both claimed the address in the span, counting alternating claims less than `windowMs`
   * apart.
   */
  measureDualOwnershipMs(ip: string, { fromMs, toMs }: TimeSpan, windowMs: number): number {
    let total = 0
    let previous: ArpClaim | undefined

    for (const claim of this.listClaims(ip, fromMs)) {
      if (claim.atMs > toMs) break
      if (previous && previous.mac !== claim.mac) {
        const apartMs = claim.atMs - previous.atMs
        if (apartMs < windowMs) total += apartMs
      }
      previous = claim
    }

    return total
  }

  /** Returns the MAC addresses of all hosts that claimed the address in the span. */
  listClaimants(ip: string, { fromMs, toMs }: TimeSpan): ReadonlySet<string> {
    const claims = this.listClaims(ip, fromMs).filter(({ atMs }) => atMs <= toMs)
    return new Set(claims.map(({ mac }) => mac))
  }
}

function isReply({ kind }: ArpClaim): boolean {
  return kind === 'reply'
}
