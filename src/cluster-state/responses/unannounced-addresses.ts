// SPDX-License-Identifier: Apache-2.0
/**
 * Finds the addresses that no BGP session carries. The speakers' status objects only say that a Service has some route.
 */

import type { BgpSessionStatusRow, ServiceStatusRow } from '../../diagnostics/status-response.ts'
import type { FindingCode } from '../../findings/catalogue.ts'
import { matchesAnySelector } from '../../model/label-selector.ts'
import { describeUncarriedAddress } from '../../plan/bgp.ts'
import { doesAdvertisementTargetPeer, supportsFamily } from '../../plan/bgp-routes.ts'
import type { ClusterView } from '../cluster-view.ts'

type AddressFault = Readonly<{ address: string; code: FindingCode; message: string }>

type BgpFacts = Readonly<{
  view: ClusterView
  /** The reported sessions by node. A session that is not reported may carry any address. */
  sessions: ReadonlyMap<string, readonly BgpSessionStatusRow[]>
  /** Whether only one of the nodes that announce a Service may report it. */
  isSampled: boolean
}>

/**
 * Returns the row of a Service as `NotAnnounced` if only BGP announces it, and no session carries one of its addresses.
 */
export function markUnannouncedAddress(row: ServiceStatusRow, facts: BgpFacts): ServiceStatusRow {
  if (row.state !== 'Announced' || row.announcers?.some(({ protocol }) => protocol === 'layer2')) return row

  const faults = row.addresses.flatMap((address) => checkAddress(address, row, facts) ?? [])
  const [fault] = faults
  if (!fault) return row

  const { address, ...cause } = fault
  const isPartial = faults.length < row.addresses.length
  return { ...row, ...cause, state: 'NotAnnounced', since: null, ...(isPartial && { unannouncedAddress: address }) }
}

/** Returns why no session carries an address, or null if one may carry it or no BGPAdvertisement applies. */
function checkAddress(address: string, row: ServiceStatusRow, { view, sessions, isSampled }: BgpFacts) {
  const { model } = view.configuration
  const labels = view.services.get(row.service)?.service.labels ?? {}
  const ads = model?.bgpByPool.get(row.pool ?? '')?.filter((ad) => matchesAnySelector(ad.serviceSelectors, labels))
  if (!model || !ads?.length) return null

  const family = address.includes(':') ? 'ipv6' : 'ipv4'
  const peers = model.peers.filter((peer) => supportsFamily(peer, family))

  // If the status objects are only a sample, any node may be announcing the Service.
  const nodes = isSampled ? model.nodes.keys() : (row.announcers ?? []).map(({ node }) => node)

  // One working session is enough. If none works, the last faulty session is reported. The initial value below is
  // reported if no session applies to the address.
  let fault: AddressFault = { address, code: 'noPeer', message: describeUncarriedAddress(address) }
  for (const node of nodes) {
    for (const peer of peers) {
      if (!peer.nodes.has(node)) continue
      const isAdvertisedToPeer = ads.some((ad) => ad.nodes.has(node) && doesAdvertisementTargetPeer(ad, peer))
      if (!isAdvertisedToPeer) continue

      const session = sessions.get(node)?.find((reported) => reported.peer === peer.name)
      const isDown = session && session.state !== 'Established'
      const lacksFamily = session?.addressFamilies?.includes(family) === false
      const isRouteBlocked = isDown || lacksFamily
      if (!isRouteBlocked) return null

      const cause = isDown
        ? 'has no session.'
        : 'has not negotiated the IP family of this address. Enable that family on the router.'
      const message = `No BGP session carries ${address}. BGPPeer ${peer.name} ${cause}`
      fault = { address, code: isDown ? 'noSession' : 'noPeer', message }
    }
  }

  return fault
}
