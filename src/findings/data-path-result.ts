// SPDX-License-Identifier: Apache-2.0
/** Defines the results of data path probes, as the status response and the Events of a Service contain them. */

export const DATA_PATH_FAILED_CODE = 'dataPathFailed'

export const DATA_PATH_PROBE_ANNOTATION = 'metallb.io/data-path-probes'

/** A speaker rewrites its report at this interval. Readers ignore a report that has missed two of these writes. */
export const DATA_PATH_REPORT_INTERVAL_MS = 300_000

/** The API server deletes Events after an hour, so a speaker repeats the Event about a persistent failure. */
export const DATA_PATH_EVENT_INTERVAL_MS = 1_800_000

/**
 * How probes can fail: no reply, a TCP reset, or an ICMP destination unreachable message. `intermittent` means that the
 * probes keep alternating between failure and success.
 */
export const DATA_PATH_FAILURES = ['timeout', 'reset', 'unreachable', 'intermittent'] as const

export type DataPathFailure = (typeof DATA_PATH_FAILURES)[number]

/**
 * Why a data path is not checked. `turnedOff` stands for both the annotation of the Service and the flag of the
 * speaker. `noReplyWithEbpf` is the only reason for which a probe has been sent.
 */
export const DATA_PATH_SKIP_REASONS = [
  'noTcpPort',
  'noPeerOnLink',
  'sourceRanges',
  'noReadyEndpoints',
  'turnedOff',
  'noReplyWithEbpf',
] as const

export type DataPathSkipReason = (typeof DATA_PATH_SKIP_REASONS)[number]

/**
 * The outcome of the probes of a data path. `ok` means that a SYN-ACK arrived. `pending` means that there is no result
 * yet. A `DataPathFailure` is always confirmed.
 *
 * `closed` means that the port refuses connections, but that the Service may work on another port. That other port
 * either connects through the same node or is not probed. `closed` is not a failure.
 */
export type DataPathOutcome = 'ok' | 'pending' | 'closed' | DataPathFailure | DataPathSkipReason

/** The latest result for one address and port of a Service through one announcing node. */
export type DataPathResult = Readonly<{
  /** `namespace/name`. */
  service: string
  address: string
  /** The TCP port, or 0 if no probe is sent. */
  port: number
  protocol: 'layer2' | 'bgp'
  /** The announcing node through which the probe is sent. The result applies only while this node announces. */
  node: string
  outcome: DataPathOutcome
  /**
   * Wall-clock time of the probe in milliseconds since the epoch, or 0 if none was sent. A published failure keeps the
   * time of the probe that confirmed it.
   */
  probedAtMs: number
}>

/** Reports whether a probe was sent and failed. */
export function isDataPathFailure(outcome: DataPathOutcome): outcome is DataPathFailure {
  return DATA_PATH_FAILURES.some((failure) => failure === outcome)
}

/** The result of the ARP/NDP probes that a speaker sends for `doctor --probe`. */
export type OnDemandL2Probes = Readonly<{
  /** What the speaker is about to write to `status.l2Probe` of its ConfigurationState. */
  status: unknown
  /** Whether a probe has failed, but the time was too short to confirm that. */
  isUnconfirmed: boolean
}>

/** What `doctor --probe` has gathered. */
export type OnDemandDataPathProbes = Readonly<{
  /** The fresh results, keyed by the node that sent the probes. */
  results: ReadonlyMap<string, readonly DataPathResult[]>
  /**
   * The confirmed failures through Layer 2 successors, the nodes that would take over an address. `from` is the current
   * owner of the address. The same port connects through that owner.
   */
  successorFailures?: readonly (DataPathResult & Readonly<{ outcome: DataPathFailure; from: string }>)[]
  /** The fresh `status.l2Probe`, keyed by node. It is untrusted. */
  l2Statuses?: ReadonlyMap<string, unknown>
  /** Why speakers did not respond. */
  errors: readonly string[]
  /** What the limits of an on-demand probe left out. */
  notChecked: readonly string[]
}>
