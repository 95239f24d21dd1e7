// SPDX-License-Identifier: Apache-2.0
/** Formats and recognizes the command that sets spec.gateways of IPAddressPools. */
import { formatIp, IP_FAMILY_NAMES, type Ip, type IpFamily } from '../../net/ip.ts'

/** The gateway of one family. `ip` is null if the address of the router has not been observed. */
export type SuggestedGateway = Readonly<{ family: IpFamily; ip: Ip | null }>

const GATEWAY = String.raw`"(?:[\da-f.:]+|<IPv[46]-ROUTER>)"`
const PATCH = String.raw`kubectl -n \w[\w-]* patch ipaddresspool \w[\w.-]* --type merge -p '\{"spec":\{"gateways":\[${GATEWAY}(?:,${GATEWAY})?\]\}\}'`

/** Matches one or more results of `formatGatewayPatch` that are joined with `&&`, and nothing else. */
export const GATEWAY_PATCH_PATTERN = new RegExp(`^${PATCH}(?: && ${PATCH})*$`)

/** Returns the address of a gateway, or a placeholder that the webhook rejects if the user forgets to replace it. */
export function formatSuggestedGateway({ family, ip }: SuggestedGateway): string {
  return ip ? formatIp(ip) : `<${IP_FAMILY_NAMES[family]}-ROUTER>`
}

/** Returns the command that replaces the whole list spec.gateways of a pool. */
export function formatGatewayPatch(namespace: string, pool: string, gateways: readonly SuggestedGateway[]): string {
  const patch = JSON.stringify({ spec: { gateways: gateways.map(formatSuggestedGateway) } })
  return `kubectl -n ${namespace} patch ipaddresspool ${pool} --type merge -p '${patch}'`
}
