// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the interfaces of Pods one by one. They come and go all the time, and a node can have hundreds. Delaying the
 * read instead would leave the list stale, and leaving them out would hide a BGP peer that runs in a Pod.
 */
import { constants } from 'node:os'
import type { Link } from '../net/links.ts'
import { loadNativeAddon } from './native-addon.ts'
import { affectsNoOtherLink, decodeLinks, encodeSingleLinkRequests, isDumpInterrupted, isVethReply } from './netlink.ts'
import { isVrrpRunning } from './procfs.ts'
import { addOnLinkPrefixes, dumpDirectRoutes } from './routes.ts'

const NETLINK_ROUTE = 0

/**
 * Returns the list with the present state of one link, which is removed if it no longer exists. Returns null if all
 * links must be read, because that link is not like a Pod's, or because a request has failed.
 */
export function rereadPodLink(links: readonly Link[], index: number): readonly Link[] | null {
  const position = links.findIndex((link) => link.index === index)
  const before = links[position]
  if (before && !affectsNoOtherLink(before)) return null

  const after = readPodLink(index)
  if (!after) return null
  return before ? links.toSpliced(position, 1, ...after) : [...links, ...after]
}

/** Returns a list with the link, an empty list if it does not exist, or null if it cannot be read by itself. */
function readPodLink(index: number): readonly Link[] | null {
  const native = loadNativeAddon()
  const results = encodeSingleLinkRequests(index).map((request) => native.netlinkRequest(NETLINK_ROUTE, request))
  if (results[0] === -constants.errno.ENODEV) return []

  const replies = results.filter((result) => typeof result !== 'number')
  const dump = Buffer.concat(replies)
  if (replies.length < results.length || replies.some(isDumpInterrupted) || !isVethReply(dump)) return null

  const links = decodeLinks(dump, { hasVrrp: isVrrpRunning() })
  const routes = links.every(affectsNoOtherLink) ? dumpDirectRoutes(index) : null
  return routes && addOnLinkPrefixes(links, routes)
}
