// SPDX-License-Identifier: Apache-2.0
/** Says which clients spec.loadBalancerSourceRanges admits to each address of a Service. */

import { createFinding, type Finding } from '../findings/finding.ts'
import { formatList } from '../model/message-format.ts'
import type { Service } from '../model/service/service.ts'
import { findSourceRestriction } from '../model/service/source-ranges.ts'
import { IP_FAMILY_NAMES, type IpFamily, parseIp } from '../net/ip.ts'
import { formatCidr } from '../net/prefix.ts'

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

/** Returns a warning for each address that is open because all source ranges are of the other IP family. */
export function findUnrestrictedAddresses(service: Service): readonly Finding[] {
  return service.ingress.flatMap(({ ip }) => {
    const family = parseIp(ip)?.family
    const cause = family && explainOpenFamily(service, family)
    if (!cause) return []

    const message = `The address ${ip} is open to all clients. ${cause}`
    return createFinding('unrestrictedAddress', message, { concerns: [`Service ${service.key}`] })
  })
}

/**
 * Returns the cause and its remedy if the Service has source ranges, but none of this IP family. Returns null otherwise,
 * and also if one range is a /0, because the Service is then meant to be open.
 */
export function explainOpenFamily(service: Service, family: IpFamily): string | null {
  const { sourceRanges } = service
  if (!sourceRanges || sourceRanges.some((range) => range.trim().endsWith('/0'))) return null
  if (findSourceRestriction(service, family)) return null

  const allClients = family === 'ipv4' ? '0.0.0.0/0' : '::/0'
  return `The Service's spec.loadBalancerSourceRanges has no ${IP_FAMILY_NAMES[family]} range. Add one, or add ${allClients} if all clients should be able to connect.`
}
