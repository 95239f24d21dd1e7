// SPDX-License-Identifier: Apache-2.0
/** Describes a BGP session that is established while its BFD session is down, for findings and Events. */

/** Time that BFD gets to come up after its BGP session, because routers start BFD only then (RFC 5882 §4.1). */
export const BFD_DOWN_GRACE_MS = 10_000

/** Returns the message for the session with `router`, with the consequence and what to do. */
export function describeBfdDown(router: string): string {
  return `BFD with ${router} is down, although the BGP session is established. A failure is therefore detected only after the BGP hold time. Enable BFD for the nodes on the router, and allow UDP port 3784 (4784 for multihop). If you do not want BFD, remove spec.bfdProfile from the BGPPeer.`
}
