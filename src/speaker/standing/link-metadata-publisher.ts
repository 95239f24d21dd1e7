// SPDX-License-Identifier: Apache-2.0
import { filterExcludedLinks, isUsableWithCarrier } from '../../l2/interface-filter.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import type { Link } from '../../net/links.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'
import { buildL2AdvertisementScope, buildLinkMetadata, type L2AdvertisementScope } from './interface-metadata.ts'
import type { SpeakerMembershipOptions } from './setup-options.ts'
import { UnusableInterfaceTracker } from './unusable-interfaces.ts'

/**
 * Publishes the state of this node's interfaces in its memberlist metadata, now and after each change. A loss of
 * carrier would move addresses, so it is published only if it outlasts this node's grace period.
 */
export function publishLinkMetadata(
  options: SpeakerMembershipOptions,
  speakerList: SpeakerList,
  clock: Clock,
): Readonly<{ configure(model: ConfigModel): void }> {
  const { config, node, responder, links, l2Disabled, excludeInterfaces, log } = options
  let advertised: L2AdvertisementScope = { interfaceNames: new Set(), pools: [] }

  const unusable = new UnusableInterfaceTracker({ node, responder, log })
  /** The links that had a carrier when the metadata was last published. Their interruption starts a grace period. */
  let connected: readonly Link[] = []
  let graceTimer: Timer | undefined

  const publishNow = () => {
    graceTimer?.cancel()
    graceTimer = undefined

    const local = filterExcludedLinks(links.list(), excludeInterfaces)
    connected = [...local.values()].filter(isUsableWithCarrier)

    speakerList.updateMetadata({
      ...buildLinkMetadata(local, advertised, responder),
      unusable: unusable.refresh(),
      l2Disabled,
      mtu: findMtuByAddress(config.bind.address, links.list()),
    })
  }

  const publishUnlessInterrupted = () => {
    const local = filterExcludedLinks(links.list(), excludeInterfaces)
    const isInGracePeriod = graceTimer !== undefined
    const hasInterruptedLink = connected.some((link) => isInterrupted(link, local.get(link.name), isInGracePeriod))

    if (speakerList.graceMs > 0 && hasInterruptedLink) graceTimer ??= clock.after(speakerList.graceMs, publishNow)
    else publishNow()
  }

  links.onChange(publishUnlessInterrupted)
  responder.onTimedRescan(publishUnlessInterrupted)
  publishNow()

  return {
    configure(model) {
      advertised = buildL2AdvertisementScope(model)
      unusable.configure(model)
      publishUnlessInterrupted()
    },
  }
}

/** Reports whether a link that was published with a carrier has lost it, or has not recovered from that loss yet. */
function isInterrupted(published: Link, current: Link | undefined, isInGracePeriod: boolean): boolean {
  if (!current) return false
  if (!current.carrier) return true

  // DHCP and SLAAC restore the addresses some time after the carrier.
  return isInGracePeriod && current.addresses.length < published.addresses.length
}

/** Returns the MTU of the link that has this address, or 0 if there is no such link. */
function findMtuByAddress(localAddress: string, links: readonly Link[]): number {
  return links.find(({ addresses }) => addresses.some(({ address }) => address === localAddress))?.mtu ?? 0
}
