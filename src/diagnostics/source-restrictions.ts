// SPDX-License-Identifier: Apache-2.0
/** Says which clients spec.loadBalancerSourceRanges admits to each address of a Service. */

import { formatList } from '../model/message-format.ts'
import type { Service } from '../model/service/service.ts'
import { findSourceRestriction } from '../model/service/source-ranges.ts'
import { IP_FAMILY_NAMES, parseIp } from '../net/ip.ts'
import { formatCidr } from '../net/prefix.ts'
import { createFinding, type Finding } from './finding.ts'

/** Returns a remark for each address that only some clients reach. */
export function describeSourceRestrictions(service: Service): readonly string[] {
  return service.ingress.flatMap(({ ip }) => {
    const family = parseIp(ip)?.family
    const ranges = family && findSourceRestriction(service, family)
    if (!family || !ranges?.length) return []

    const scope = service.ingress.length > 1 ? `over ${IP_FAMILY_NAMES[family]}, ` : ''
    return `${scope}only clients from ${formatList(ranges.map(formatCidr))} can connect, because of spec.loadBalancerSourceRanges`
  })
}

/**
 * Returns a warning for each address that is open because all source ranges are of the other IP family. If one range is
 * a /0, the Service is meant to be open.
 */
export function findUnrestrictedAddresses(service: Service): readonly Finding[] {
  const { sourceRanges } = service
  if (!sourceRanges || sourceRanges.some((range) => range.trim().endsWith('/0'))) return []

  return service.ingress.flatMap(({ ip }) => {
    const family = parseIp(ip)?.family
    if (!family || findSourceRestriction(service, family)) return []

    const allClients = family === 'ipv4' ? '0.0.0.0/0' : '::/0'
    const message = `The address ${ip} is open to all clients. The Service's spec.loadBalancerSourceRanges has no ${IP_FAMILY_NAMES[family]} range. Add one, or add ${allClients} if all clients should be able to connect.`
    return createFinding('unrestrictedAddress', message, { concerns: [`Service ${service.key}`] })
  })
}
