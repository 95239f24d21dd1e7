// SPDX-License-Identifier: Apache-2.0
/**
 * Emulates an upstream MetalLB speaker in the memberlist: named after its node, with no metadata and no BFD. It
 * announces an address if it ranks first among the members by the SHA-256 of "<node>#<address>".
 */
import { createHash } from 'node:crypto'
import { LAN } from '../../src/gossip/config.ts'
import { type Gossip, type MemberView, openGossip } from '../../src/gossip/session.ts'
import { createLog } from '../../src/lib/log.ts'
import { PausingClock } from './clock-pausing.ts'
import { addressOf, nameOf, RING_PORT, type SpeakerCluster } from './speaker-node-cluster.ts'

export class PlainMember {
  readonly name: string
  readonly address: string
  readonly gossip: Gossip
  readonly #process: PausingClock
  #isAlive = true

  constructor(number: number, gossip: Gossip, process: PausingClock) {
    this.name = nameOf(number)
    this.address = addressOf(number)
    this.gossip = gossip
    this.#process = process
  }

  /**
   * Starts the member on a node without a speaker and joins it to the running speakers. `meta` emulates the metadata of
   * another metallb-ts version.
   */
  static async join(
    cluster: SpeakerCluster,
    number: number,
    meta: Uint8Array = new Uint8Array(0),
  ): Promise<PlainMember> {
    const bind = { address: addressOf(number), port: RING_PORT }
    const process = new PausingClock(cluster.clock)
    const gossip = await openGossip({
      name: nameOf(number),
      bind,
      config: LAN,
      key: null,
      label: '',
      meta,
      network: cluster.network.host(bind.address),
      clock: process,
      random: cluster.random,
      log: createLog('none'),
    })
    const member = new PlainMember(number, gossip, process)
    cluster.strangers.push(member)
    const peers = Object.values(cluster.nodes).map(({ address }) => ({ address, port: RING_PORT }))
    await cluster.awaited(gossip.join(peers))
    return member
  }

  answers(ip: string): boolean {
    return this.#isAlive && this.winnerOf(ip) === this.name
  }

  /** Returns the owner of an address according to this member's view of the membership. */
  winnerOf(ip: string): string | undefined {
    const names = this.gossip.members().flatMap(({ name, state }) => (isThere(state) ? [name] : []))
    return ranking(names, ip)[0]
  }

  halt(): void {
    this.#isAlive = false
    this.#process.kill()
  }
}

/** Returns the node names in MetalLB's election order for an address: the owner first, then its successors. */
export function ranking(names: readonly string[], ip: string): string[] {
  const digest = (name: string): Buffer => createHash('sha256').update(`${name}#${ip}`).digest()
  return names.toSorted((a, b) => Buffer.compare(digest(a), digest(b)))
}

function isThere(state: MemberView['state']): boolean {
  return state === 'alive' || state === 'suspect'
}
