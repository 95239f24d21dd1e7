// SPDX-License-Identifier: Apache-2.0
/**
 * The admin commands of a running daemon, which only its local socket accepts. One controls BGP debug logging: POST
 * enables it and DELETE disables it. The other makes a speaker probe its link for an IP address.
 */
import { type Ip, parseIp } from '../../lib/ip.ts'
import { type HttpAnswer, plain } from './answer.ts'

export type Orders = Readonly<{
  /**
   * Enables or disables logging of the messages of the BGP peers with this address, interface or name. Returns the
   * names of the matching peers, which may be none.
   */
  debugBgp(neighbour: string, on: boolean): readonly string[]
  /**
   * Sends an ARP or NDP probe to find the hosts that use the address. Resolves with the response body, or with null on
   * timeout.
   */
  whoHas?(ip: Ip): Promise<object | null>
}>

const DEBUG_BGP = '/api/v1/debug/bgp/neighbor/'
const WHO_HAS = '/api/v1/who-has/'
const ON: ReadonlyMap<string, boolean> = new Map([
  ['POST', true],
  ['DELETE', false],
])

/** Builds the admin API request that enables or disables debug logging for a BGP neighbor. */
export function debugBgpRequest(neighbour: string, on: boolean): Readonly<{ method: string; path: string }> {
  return { method: on ? 'POST' : 'DELETE', path: DEBUG_BGP + encodeURIComponent(neighbour) }
}

/** Builds the admin API request that makes a speaker probe for an IP address. */
export function whoHasRequest(ip: string): Readonly<{ method: string; path: string }> {
  return { method: 'POST', path: WHO_HAS + ip }
}

/**
 * Executes the admin command that a POST or DELETE request specifies. Returns null if the request is not a supported
 * command.
 */
export function obey(orders: Orders | null, method: string, path: string): HttpAnswer | Promise<HttpAnswer> | null {
  const ip = method === 'POST' && path.startsWith(WHO_HAS) ? parseIp(path.slice(WHO_HAS.length)) : undefined
  if (ip && orders?.whoHas) return orders.whoHas(ip).then(heardAnswer)
  const on = ON.get(method)
  if (on === undefined || orders === null || !path.startsWith(DEBUG_BGP)) return null
  const neighbour = decoded(path.slice(DEBUG_BGP.length))
  const names = neighbour === '' ? [] : orders.debugBgp(neighbour, on)
  if (names.length === 0) return plain(404, `there is no BGP peer ${JSON.stringify(neighbour)} on this node`)
  return plain(
    200,
    `messages of BGP peer ${names.join(', ')} are ${on ? 'in the log from now on' : 'no longer in the log'}`,
  )
}

/** Decodes a percent-encoded path segment. Returns '' if it is malformed. */
function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return ''
  }
}

function heardAnswer(heard: object | null): HttpAnswer {
  return heard ? plain(200, JSON.stringify(heard)) : plain(503, 'its turn to ask has not come yet; try again')
}
