// SPDX-License-Identifier: Apache-2.0
import { filterExcludedLinks, isUsableWithCarrier } from '../../l2/interface-filter.ts'
import { systemClock as clock } from '../../lib/clock.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { readGatewaysAndNameServers } from '../../os/procfs.ts'
import type { SpeakerComponents } from '../feature.ts'
import { listInterfaceAddresses } from '../node-checks/interface-addresses.ts'
import { buildNetworksStatus, isAmongFirstNodesByName } from '../node-checks/local-networks.ts'
import { FreeAddressScanner, type FreeAddressScannerOptions, memoizeWithExpiry } from './free-address-scan.ts'

/**
 * Creates the scanner that probes the free addresses of the pools with ARP/NDP, and subscribes it to the speaker's
 * changes. The scanner is idle until `start` is called.
 */
export function createFreeAddressScanner(
  parts: SpeakerComponents,
  report: FreeAddressScannerOptions['report'],
): FreeAddressScanner {
  const { speaker, membership, links, excludeInterfaces, macResolver } = parts
  const { services, view } = speaker
  const { node, configuration } = view

  const settings = memoizeWithExpiry(readGatewaysAndNameServers, clock)
  const networks = (model: ConfigModel) => {
    const withCarrier = [...filterExcludedLinks(links.list(), excludeInterfaces).values()].filter(isUsableWithCarrier)
    return buildNetworksStatus({ node, model, links: withCarrier, memberlist: membership?.view() ?? null }, settings)
  }

  const scanner = new FreeAddressScanner({
    node,
    model: () => configuration.model,
    services,
    networks,
    listInterfaceAddresses: (model) => listInterfaceAddresses(node, links.list(), model),
    mayBurst: (network, model) => membership !== null || isAmongFirstNodesByName(node, network, model),
    macResolver,
    report,
    clock,
  })

  speaker.observe({
    onPlanned: ({ key }) => scanner.onServicePlanned(key),
    // `onConfigProblems` is called on every change of the configuration, even if it has no problems.
    onConfigProblems: () => scanner.onConfigChange(),
  })
  links.onChange(() => scanner.requestSync())
  membership?.onChange(() => scanner.requestSync())

  return scanner
}
