// SPDX-License-Identifier: Apache-2.0
import { isPlugged, localLinks } from '../../../l2/scan.ts'
import { systemClock as clock } from '../../../lib/clock.ts'
import type { Model } from '../../../model/model.ts'
import { nodeSettings } from '../../../os/kernel-readings.ts'
import type { Reported } from '../components.ts'
import { listInterfaceAddresses } from '../node/interface-addresses.ts'
import { isAmongFirstNodes, networksToTell } from '../node/own-networks.ts'
import { Advance, type AdvanceOptions, kept } from './advance.ts'

/**
 * Creates the `FreeAddressScanner` for this host and subscribes it to the speaker's changes. The scanner is idle until
 * `start` is called.
 */
export function openAdvance(parts: Reported, tell: AdvanceOptions['tell']): Advance {
  const { speaker, membership, links, excludeInterfaces, stations } = parts
  const { services, view } = speaker
  const { node, configuration } = view
  const settings = kept(nodeSettings, clock)
  const networks = (model: Model) => {
    const plugged = [...localLinks(links.list(), excludeInterfaces).values()].filter(isPlugged)
    return networksToTell({ node, model, links: plugged, ring: membership?.view() ?? null }, settings)
  }
  const advance = new Advance({
    node,
    model: () => configuration.model,
    services,
    networks,
    listInterfaceAddresses: (model) => listInterfaceAddresses(node, links.list(), model),
    mayBurst: (network, model) => membership !== null || isAmongFirstNodes(node, network, model),
    stations,
    tell,
    clock,
  })
  speaker.observe({ planned: ({ key }) => advance.planned(key), problems: () => advance.configured() })
  links.onChange(() => advance.changed())
  membership?.onChange(() => advance.changed())
  return advance
}
