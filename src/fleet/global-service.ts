// SPDX-License-Identifier: Apache-2.0
/** A GlobalService as the rest of the program sees it: valid, and with its defaults. */
import type { Ip } from '../lib/ip.ts'

/**
 * How a member is probed. `port` is a port of its Service; null: the first one, or for HTTPS 443 if the Service has it. `host`
 * is the name that the request asks for; null: it names the probed address.
 */
export type HealthProbe =
  | Readonly<{ type: 'http' | 'https'; path: string; host: string | null; port: number | null }>
  | Readonly<{ type: 'tcp'; port: number | null }>

export type HealthCheck = Readonly<{
  probe: HealthProbe
  intervalMs: number
  timeoutMs: number
  /** Good probes in a row until a member is up. */
  passes: number
  /** Bad probes in a row until it is down. */
  fails: number
}>

export type GlobalService = Readonly<{
  namespace: string
  name: string
  /** Milliseconds since 1970; 0 (oldest) without metadata.creationTimestamp. */
  createdMs: number
  /** Null: each cluster has an address of its own. */
  address: Ip | null
  /** Names that are answered with the addresses of the clusters that serve, in lower case. */
  hostnames: readonly string[]
  /** For how long a resolver keeps such an answer. */
  ttlSeconds: number
  /** In order of preference; null: all clusters that are known here. */
  clusters: readonly string[] | null
  /** `all`: every cluster serves alike. `weighted`: by `weights`. `failover`: the first that can serve. */
  policy: 'all' | 'failover' | 'weighted'
  /** By cluster; 1 for those that are missing. A cluster with 0 serves only when no other one can. */
  weights: ReadonlyMap<string, number>
  /** Null: a member is up as long as it has ready endpoints. */
  healthCheck: HealthCheck | null
  /** When traffic returns to a preferred cluster: after it was up for so many ms, or only when somebody moves it. */
  failbackMs: number | 'manual'
  /** At most one cluster serves (strict.ts). Only with the policy `failover`. */
  isStrict: boolean
}>
