// SPDX-License-Identifier: Apache-2.0

import { formatIp, type Ip, parseIp, sameIp } from '../lib/ip.ts'
import { annotation } from '../model/annotations.ts'
import { FLEET_ADDRESS } from '../model/fleet.ts'
import type { Service } from '../model/service.ts'
import { quote } from '../model/wording.ts'
import { addressesIn } from './address-lists.ts'
import { stackOf } from './family.ts'
import type { Ledger } from './ledger.ts'
import { refuseOversized } from './oversized.ts'
import { bound } from './promised.ts'
import type { Request, Wanted } from './request-types.ts'
import { termsOf } from './sharing.ts'

/**
 * Parses the address request of a Service. An invalid address list becomes an error in `requested`. Without `pools`,
 * spec.externalIPs is ignored. Reservations are applied only if `pools` is a full allocation table.
 */
export function requestOf(service: Service, pools?: Pick<Ledger, 'poolAt'> | Ledger): Request {
  const wanted = wantedIps(service)
  const request = {
    service,
    pool: annotation(service, 'address-pool') ?? '',
    wanted: pools && isOpen(wanted) ? externalWish(service, pools) : wanted,
    terms: termsOf(service),
    stack: service.headless ? null : stackOf(service.clusterFamilies),
  }
  const refusal = refuseOversized(service)
  const resolved = pools && 'promises' in pools ? bound(pools, request) : request
  return refusal ? { ...resolved, wanted: { ok: false, refusal } } : resolved
}

/** Returns whether the request is valid and names no address, so that the allocator chooses the addresses. */
export function isOpen(wanted: Wanted): boolean {
  return wanted.ok && wanted.ips.length === 0
}

/** Returns the entries of spec.externalIPs that are in a pool with allowExternalIPs, as requested addresses. */
function externalWish({ externalIps }: Service, pools: Pick<Ledger, 'poolAt'>): Wanted {
  const allowed = addressesIn(externalIps).filter((address) => {
    const ip = parseIp(address)
    return ip && pools.poolAt(ip)?.allowExternalIps
  })
  return allowed.length === 0 ? { ok: true, ips: [] } : parseList(allowed, 'spec.externalIPs')
}

/**
 * Returns the addresses that a Service requests, including the multi-cluster address that its GlobalService sets. The
 * Service itself may request that same address.
 */
function wantedIps(service: Service): Wanted {
  const own = ownWish(service)
  const shared = service.annotations[FLEET_ADDRESS]
  if (shared === undefined || !own.ok) return own
  const wanted = parseList([shared], `annotation ${FLEET_ADDRESS}`)
  const [ip] = wanted.ok ? wanted.ips : []
  if (!ip || own.ips.length === 0) return wanted
  if (own.ips.some((one) => sameIp(one, ip))) return own
  const [address, other] = [formatIp(ip), own.ips.map(formatIp).join(' and ')]
  const message = `the GlobalService ${service.key} asks for ${address}, but the Service itself for ${other}: remove one of the two requests`
  return no('conflictingRequest', message)
}

function ownWish(service: Service): Wanted {
  const annotated = annotation(service, 'loadBalancerIPs') ?? ''
  const { loadBalancerIp } = service
  if (annotated !== '' && loadBalancerIp !== '') {
    return no(
      'conflictingRequest',
      'annotation loadBalancerIPs and spec.loadBalancerIP are both set: remove one of them',
    )
  }
  if (annotated !== '') return parseList(annotated.split(','), 'annotation loadBalancerIPs')
  return loadBalancerIp === '' ? { ok: true, ips: [] } : parseList([loadBalancerIp], 'spec.loadBalancerIP')
}

function parseList(texts: readonly string[], where: string): Wanted {
  const ips: Ip[] = []
  for (const text of texts) {
    const ip = parseIp(text.trim())
    if (!ip) return no('invalidRequest', `${quote(text.trim())} in ${where} is not an IP address`)
    ips.push(ip)
  }
  if (ips.length > 2) {
    return no('invalidRequest', `${where} has ${ips.length} addresses: a Service gets one, or one of each family`)
  }
  if (stackOf(ips.map(({ family }) => family)) === null) {
    const two = ips.map(formatIp).join(' and ')
    return no('invalidRequest', `${two} in ${where} are of the same family: ask for one, or for one of each family`)
  }
  return { ok: true, ips }
}

function no(code: 'conflictingRequest' | 'invalidRequest', message: string): Wanted {
  return { ok: false, refusal: { code, message } }
}
