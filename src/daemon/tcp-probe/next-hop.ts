// SPDX-License-Identifier: Apache-2.0
/**
 * Resolves the next hop for an IPv4 address with ARP: the host that replies for the address on a local link, or else
 * the default gateway.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { AddressProbe } from '../../l2/address-probe.ts'
import { isSelected, listInterfaceNetworks, selectInterfaces } from '../../l2/interface-networks.ts'
import { OperationalError } from '../../lib/errors.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import type { Link } from '../../net/links.ts'
import { readIpv4DefaultGateways } from '../../os/procfs.ts'

const ARP_TIMEOUT_MS = 1000
const POLL_INTERVAL_MS = 20

/** The host that has replied for `ip` on `link`. */
export type NextHop = Readonly<{ ip: string; link: Link; mac: string }>

/**
 * Resolves the next hop for `address` by sending ARP requests, first for the address and then for the default gateways.
 * Each request is sent on the links that `selectInterfaces` chooses. Throws an OperationalError if no host replies, if
 * no link has a permanent IPv4 address, or without CAP_NET_RAW.
 */
export async function resolveNextHop(probe: AddressProbe, address: string): Promise<NextHop> {
  const gateways = readIpv4DefaultGateways().flatMap((gateway) => parseIp(gateway) ?? [])
  const networks = listInterfaceNetworks(probe.links)

  let isSent = false
  for (const ip of [address, ...gateways.map(formatIp)]) {
    const interfaces = selectInterfaces({ ip, interfaces: 'all' }, networks)
    const links = probe.links.filter(({ name }) => isSelected(interfaces, name))
    const isProbeSent = probe.sendProbe(ip, links)
    if (!isProbeSent) continue
    isSent = true

    for (let remainingMs = ARP_TIMEOUT_MS; remainingMs > 0; remainingMs -= POLL_INTERVAL_MS) {
      await sleep(POLL_INTERVAL_MS)
      for (const link of links) {
        const mac = readLatestMac(probe, { ip, link })
        if (mac) return { ip, link, mac }
      }
    }
  }

  if (probe.openError) throw probe.openError
  if (isSent) {
    throw new OperationalError({ code: 'unreachable' }, 'no ARP reply for the address or from a default gateway')
  }
  const message = `${address} is not checked: no interface has a permanent IPv4 address to send from; run the command on another node`
  throw new OperationalError({ code: 'noAddress' }, message)
}

/** Returns the MAC address in the latest unread ARP reply for `ip` on `link`, which may be a gratuitous one. */
export function readLatestMac(probe: AddressProbe, { ip, link }: Omit<NextHop, 'mac'>): string | undefined {
  return [...probe.readReplies(link)].findLast((reply) => reply.ip === ip)?.mac
}
