// SPDX-License-Identifier: Apache-2.0
/**
 * Emulates an upstream MetalLB speaker in the memberlist: named after its node, with no metadata and no BFD. It
 * announces an address if it ranks first among the members by the SHA-256 of "<node>#<address>".
 */
import { createHash } from 'node:crypto'
import { LAN_GOSSIP_CONFIG } from '../../../src/gossip/config.ts'
import { type Memberlist, type MemberView, startMemberlist } from '../../../src/gossip/memberlist.ts'
import { createLog } from '../../../src/lib/log.ts'
import { formatSimNodeAddress, formatSimNodeName, MEMBERLIST_PORT, type SimSpeakerCluster } from './speaker-cluster.ts'
import { SuspendableClock } from './suspendable-clock.ts'

export class SimUpstreamSpeaker {
  readonly name: string
  readonly address: string
  readonly gossip: Memberlist
  readonly #processClock: SuspendableClock
  #isAlive = true

  constructor(number: number, gossip: Memberlist, processClock: SuspendableClock) {
    this.name = formatSimNodeName(number)
    this.address = formatSimNodeAddress(number)
    this.gossip = gossip
    this.#processClock = processClock
  }

  /**
   * Starts the member on a node without a speaker and joins it to the running speakers. `meta` emulates the metadata of
   * another metallb-ts version. `key` is the only key that the member knows.
   */
  static async join(
    cluster: SimSpeakerCluster,
    number: number,
    meta: Uint8Array = new Uint8Array(0),
    key: Uint8Array | null = null,
  ): Promise<SimUpstreamSpeaker> {
    const bind = { address: formatSimNodeAddress(number), port: MEMBERLIST_PORT }
    const processClock = new SuspendableClock(cluster.clock)
    const gossip = await startMemberlist({
      name: formatSimNodeName(number),
      bind,
      config: LAN_GOSSIP_CONFIG,
      key,
      label: '',
      meta,
      network: cluster.network.addHost(bind.address),
      clock: processClock,
      random: cluster.random,
      log: createLog('none'),
    })

    const member = new SimUpstreamSpeaker(number, gossip, processClock)
    cluster.externalHosts.push(member)

    const peers = Object.values(cluster.nodes).map(({ address }) => ({ address, port: MEMBERLIST_PORT }))
    await cluster.runUntilSettled(gossip.join(peers))
    return member
  }

  repliesToArp(ip: string): boolean {
    return this.#isAlive && this.electOwner(ip) === this.name
  }

  /** Returns the owner of an address according to this member's view of the membership. */
  electOwner(ip: string): string | undefined {
    const names = this.gossip.members().flatMap(({ name, state }) => (isActiveMember(state) ? [name] : []))
    return rankByHash(names, ip)[0]
  }

  halt(): void {
    this.#isAlive = false
    this.#processClock.kill()
  }
}

/** Returns the node names in MetalLB's election order for an address: the owner first, then its successors. */
export function rankByHash(names: readonly string[], ip: string): string[] {
  const digest = (name: string): Buffer => createHash('sha256').update(`${name}#${ip}`).digest()
  return names.toSorted((a, b) => Buffer.compare(digest(a), digest(b)))
}

function isActiveMember(state: MemberView['state']): boolean {
  return state === 'alive' || state === 'suspect'
}
