// SPDX-License-Identifier: Apache-2.0
/**
 * The structured log fields other than ts, level and msg. Each concept always uses the same key, so that logs can be
 * filtered by it. Data that is specific to one log line belongs in its message or in `details`.
 */
export type LogFields = Readonly<
  Partial<{
    /**
     * Name of the event that a log line reports. It equals the reason of the corresponding Kubernetes Event, if there
     * is one.
     */
    event: string
    /** The error code of a log line, as documented in docs/errors.md. */
    code: string
    /** The Service that a log line is about, as `namespace/name`. */
    service: string
    services: readonly string[]
    /** The IP addresses of Services that a log line is about. */
    ips: readonly string[]
    pool: string | null
    /** Announcement protocol: `layer2` or `bgp`. */
    protocol: string
    /** Name of the node that the log line concerns. */
    node: string
    nodes: readonly string[]
    /** A BGP peer as `address:port`, matching the `peer` label of the metrics. */
    peer: string
    /** Name of the BGPPeer object that a log line is about. */
    bgpPeer: string
    bgpPeers: readonly string[]
    interface: string
    mac: string
    /**
     * The Kubernetes object that a log line is about, as `Kind/namespace/name`, if no more specific log field applies.
     */
    object: string
    field: string
    /** Path of the file that the log line concerns; `line` gives the position in it. */
    file: string
    line: number
    /** The underlying error message in a log line, for example from the API server or the kernel. */
    error: string
    /** Log field with the name of the Pod that holds the leader election Lease. */
    leader: string | null
    program: string
    version: string
    /** Path of the local admin socket to which CLI commands connect. */
    socket: string | undefined
    /** Additional data that is specific to this log line. */
    details: Readonly<Record<string, unknown>>
  }>
>
