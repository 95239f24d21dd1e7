// SPDX-License-Identifier: Apache-2.0
/**
 * The admin commands of a running daemon, which only its local socket accepts. One controls BGP debug logging: POST
 * enables it and DELETE disables it. The other makes a speaker probe its link for an IP address.
 */
import { type Ip, parseIp } from '../net/ip.ts'
import { buildJsonResponse, buildTextResponse, type HttpResponse } from './http-response.ts'

export type AdminCommands = Readonly<{
  /**
   * Enables or disables logging of the messages of the BGP peers with this address, interface or name. Returns the
   * names of the matching peers, which may be none.
   */
  debugBgp(neighbor: string, enabled: boolean): readonly string[]
  /**
   * Sends an ARP or NDP probe to find the hosts that use the address. Resolves with the response body, or with null on
   * timeout.
   */
  whoHas?: ((ip: Ip) => Promise<object | null>) | undefined
}>

const DEBUG_BGP_PATH = '/api/v1/debug/bgp/neighbor/'
const WHO_HAS_PATH = '/api/v1/who-has/'
const ENABLED_BY_METHOD: ReadonlyMap<string, boolean> = new Map([
  ['POST', true],
  ['DELETE', false],
])

/** Builds the admin API request that enables or disables debug logging for a BGP neighbor. */
export function buildDebugBgpRequest(neighbor: string, enabled: boolean): Readonly<{ method: string; path: string }> {
  return { method: enabled ? 'POST' : 'DELETE', path: DEBUG_BGP_PATH + encodeURIComponent(neighbor) }
}

/** Builds the admin API request that makes a speaker probe for an IP address. */
export function buildOnDemandL2ProbeRequest(ip: string): Readonly<{ method: string; path: string }> {
  return { method: 'POST', path: WHO_HAS_PATH + ip }
}

/**
 * Executes the admin command that a POST or DELETE request specifies. Returns null if the request is not a supported
 * command.
 */
export function handleAdminCommand(
  commands: AdminCommands | null,
  method: string,
  path: string,
): HttpResponse | Promise<HttpResponse> | null {
  const ip = method === 'POST' && path.startsWith(WHO_HAS_PATH) ? parseIp(path.slice(WHO_HAS_PATH.length)) : undefined
  if (ip && commands?.whoHas) return commands.whoHas(ip).then(buildWhoHasResponse)
  const enabled = ENABLED_BY_METHOD.get(method)
  if (enabled === undefined || commands === null || !path.startsWith(DEBUG_BGP_PATH)) return null
  const neighbor = decodePathSegment(path.slice(DEBUG_BGP_PATH.length))
  const names = neighbor === '' ? [] : commands.debugBgp(neighbor, enabled)
  if (names.length === 0) return buildTextResponse(404, `there is no BGP peer ${JSON.stringify(neighbor)} on this node`)
  return buildTextResponse(
    200,
    `debug logging for BGP peer ${names.join(', ')} is ${enabled ? 'now enabled' : 'now disabled'}`,
  )
}

/** Decodes a percent-encoded path segment. Returns '' if it is malformed. */
function decodePathSegment(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return ''
  }
}

/** Builds the response to a `who-has` request. `result` is null if the probe timed out. */
export function buildWhoHasResponse(result: object | null): HttpResponse {
  return result ? buildJsonResponse(result) : buildTextResponse(503, 'the probe is still queued; try again')
}
