// SPDX-License-Identifier: Apache-2.0
/** Decides for every ARP and NDP probe of a speaker whether it may be sent, and from which address. */
import { type ProbeSourceSelector, selectProbeSource } from '../../../l2/probe-source.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { Speaker } from '../speaker.ts'

export class ProbeSources {
  /** --l2-probes */
  readonly isEnabled: boolean
  #speaker: Pick<Speaker, 'view' | 'services'> | null = null

  constructor({ isEnabled }: Readonly<{ isEnabled: boolean }>) {
    this.isEnabled = isEnabled
  }

  /** Takes the addresses of the Node and the Services from this speaker, which is built after the first user of probes. */
  follow(speaker: Pick<Speaker, 'view' | 'services'>): void {
    this.#speaker = speaker
  }

  readonly select: ProbeSourceSelector = (link, target) => {
    if (!this.isEnabled || !this.#speaker) return null
    const { view, services } = this.#speaker
    const own = view.configuration.model?.nodes.get(view.node)?.addresses.find(({ family }) => family === 'ipv4')
    return selectProbeSource(link, target, {
      nodeAddress: own ? formatIp(own) : null,
      isServiceAddress: (address) => services.hasAddress(address),
    })
  }
}
