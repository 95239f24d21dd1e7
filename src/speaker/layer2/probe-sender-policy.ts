// SPDX-License-Identifier: Apache-2.0
/** Decides whether the speaker may send an ARP or NDP probe, and selects its source address. */
import { type ProbeSourceSelector, selectProbeSource } from '../../l2/probe-sender-address.ts'
import { formatIp } from '../../net/ip.ts'
import type { Speaker } from '../reconciler.ts'

export class ProbeSenderAddressPolicy {
  /** Value of --l2-probes. */
  readonly isEnabled: boolean
  #speaker: Pick<Speaker, 'view' | 'services'> | null = null

  constructor({ isEnabled }: Readonly<{ isEnabled: boolean }>) {
    this.isEnabled = isEnabled
  }

  /**
   * Sets the speaker that supplies the Node and Service addresses. It is set late because the speaker is created after
   * the first component that probes.
   */
  setSpeaker(speaker: Pick<Speaker, 'view' | 'services'>): void {
    this.#speaker = speaker
  }

  /** Returns the source address for a probe of `target` on the link, or null if no probe may be sent. */
  readonly select: ProbeSourceSelector = (link, target) => {
    if (!this.isEnabled || !this.#speaker) return null

    const { view, services } = this.#speaker
    const localNode = view.configuration.model?.nodes.get(view.node)
    const nodeIp = localNode?.addresses.find(({ family }) => family === 'ipv4')
    return selectProbeSource(link, target, {
      nodeAddress: nodeIp ? formatIp(nodeIp) : null,
      isServiceAddress: (address) => services.hasAddress(address),
    })
  }
}
