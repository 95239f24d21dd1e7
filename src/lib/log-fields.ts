// SPDX-License-Identifier: Apache-2.0
/**
 * The structured log fields other than ts, level and msg. Each concept always uses the same key, so that logs can be
 * filtered by it. Data that is specific to one log line belongs in its message or in `details`.
 */
export type LogFields = Readonly<
  Partial<{
    /** Name of the event: the reason of the corresponding Kubernetes Event, if there is one. */
    event: string
    /** An error code documented in docs/reference/errors.md. */
    code: string
    /** Why an address has moved or routes were withdrawn, as documented in docs/reference/events.md. */
    cause: string
    /** A Service as `namespace/name`. */
    service: string
    services: readonly string[]
    /** IP addresses of Services. */
    ips: readonly string[]
    pool: string | null
    /** Announcement protocol: `layer2` or `bgp`. */
    protocol: string
    /** Name of the node that the log line concerns. */
    node: string
    nodes: readonly string[]
    /** A BGP peer as `address:port`, matching the `peer` label of the metrics. */
    peer: string
    /** Name of the BGPPeer object. */
    bgpPeer: string
    bgpPeers: readonly string[]
    interface: string
    mac: string
    /** Any other Kubernetes object, as `Kind/namespace/name`. */
    object: string
    field: string
    /** Path of the file that the log line concerns; `line` gives the position in it. */
    file: string
    line: number
    /** The underlying error message, for example from the API server or the kernel. */
    error: string
    /** Name of the leader Pod. */
    leader: string | null
    program: string
    version: string
    /** Path of the local admin socket to which CLI commands connect. */
    socket: string | undefined
    /** Additional data that is specific to this log line. */
    details: Readonly<Record<string, unknown>>
  }>
>
