// SPDX-License-Identifier: Apache-2.0
/**
 * Orders for a running program, which only its local socket accepts. One changes what is logged: POST starts it, DELETE
 * ends it. The other one has a speaker ask its link for an address.
 */
import { type Ip, parseIp } from '../../lib/ip.ts'
import { type HttpAnswer, plain } from './answer.ts'

export type Orders = Readonly<{
  /**
   * Starts or stops logging the messages of the BGP peers with this address, interface or name. Returns the names of
   * these peers; empty if there is no such peer.
   */
  debugBgp(neighbour: string, on: boolean): readonly string[]
  /** Asks the link who has the address. Resolves with the content of the answer; null if it takes too long. */
  whoHas?(ip: Ip): Promise<object | null>
}>

const DEBUG_BGP = '/api/v1/debug/bgp/neighbor/'
const WHO_HAS = '/api/v1/who-has/'
const ON: ReadonlyMap<string, boolean> = new Map([
  ['POST', true],
  ['DELETE', false],
])

/** The request for `debugBgp`. */
export function debugBgpRequest(neighbour: string, on: boolean): Readonly<{ method: string; path: string }> {
  return { method: on ? 'POST' : 'DELETE', path: DEBUG_BGP + encodeURIComponent(neighbour) }
}

/** The request for `whoHas`. */
export function whoHasRequest(ip: string): Readonly<{ method: string; path: string }> {
  return { method: 'POST', path: WHO_HAS + ip }
}

/** Carries out the order in a request that is not a GET; null if the request is no order. */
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

/** '' if the text cannot be decoded. */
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
