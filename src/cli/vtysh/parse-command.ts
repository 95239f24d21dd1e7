// SPDX-License-Identifier: Apache-2.0
/** Parses the supported subset of FRR's vtysh commands. */
import type { AddressFamilyName } from './show-bgp-routes.ts'

/**
 * A parsed vtysh command. A null `family` means both IPv4 and IPv6, and a null `neighbor` means all neighbors.
 * `unicast` is true if that keyword followed the family, which changes the JSON layout.
 */
export type VtyshCommand =
  | Readonly<{ what: 'summary'; family: AddressFamilyName | null; unicast: boolean; json: boolean }>
  | Readonly<{ what: 'routes'; family: AddressFamilyName | null; json: boolean }>
  | Readonly<{ what: 'neighbors'; neighbor: string | null; json: boolean }>
  | Readonly<{ what: 'advertised'; neighbor: string; family: AddressFamilyName | null; json: boolean }>
  | Readonly<{ what: 'bfd' | 'bfdCounters'; json: boolean }>
  | Readonly<{ what: 'debug'; neighbor: string; on: boolean }>

/** Syntax of the supported vtysh commands, listed in the error for an unknown command. */
export const SUPPORTED_VTYSH_COMMANDS = [
  'show bgp summary',
  'show ip bgp',
  'show bgp neighbors [NEIGHBOR]',
  'show bgp neighbors NEIGHBOR advertised-routes',
  'show bfd peers [counters]',
  'debug bgp neighbor NEIGHBOR',
  'no debug bgp neighbor NEIGHBOR',
] as const

const DEBUG_PATTERN = /^(no )?debug bgp neighbor (\S+)$/i
const BFD_PATTERN = /^show bfd peers( counters)?$/i
const BGP_PATTERN = /^show (ip )?bgp(?: (ipv[46])( unicast)?)?(?: (.+))?$/i
const NEIGHBORS_PATTERN = /^neighbors?(?: (\S+)( advertised-routes)?)?$/i

/**
 * Parses a vtysh command, ignoring case. `bgp` may be followed by `ipv4 unicast` or `ipv6 unicast`. Returns null if the
 * command is not supported.
 */
export function parseVtyshCommand(text: string): VtyshCommand | null {
  const normalized = text.trim().replaceAll(/\s+/g, ' ')
  const debug = DEBUG_PATTERN.exec(normalized)
  if (debug) {
    const [, negation, neighbor = ''] = debug
    return { what: 'debug', neighbor, on: negation === undefined }
  }

  const command = normalized.replace(/ json$/i, '')
  const json = command !== normalized

  const bfd = BFD_PATTERN.exec(command)
  if (bfd) {
    const [, counters] = bfd
    return { what: counters === undefined ? 'bfd' : 'bfdCounters', json }
  }

  const bgp = BGP_PATTERN.exec(command)
  if (!bgp) return null

  const [, ipKeyword, familyKeyword, unicast, rest = ''] = bgp
  const family = parseFamily(ipKeyword, familyKeyword)
  if (rest === '') return { what: 'routes', family, json }
  if (rest.toLowerCase() === 'summary') return { what: 'summary', family, unicast: unicast !== undefined, json }

  const neighborsMatch = NEIGHBORS_PATTERN.exec(rest)
  if (!neighborsMatch) return null
  const [, neighbor = null, advertised] = neighborsMatch
  if (neighbor === null || advertised === undefined) return { what: 'neighbors', neighbor, json }
  return { what: 'advertised', neighbor, family, json }
}

/** Without `ipv4` or `ipv6`, `show ip bgp` means IPv4, and `show bgp` means both families. */
function parseFamily(ipKeyword: string | undefined, familyKeyword: string | undefined): AddressFamilyName | null {
  if (familyKeyword !== undefined) return familyKeyword.endsWith('4') ? 'ipv4' : 'ipv6'
  return ipKeyword === undefined ? null : 'ipv4'
}
