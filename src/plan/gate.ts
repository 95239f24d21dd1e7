// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the per-node health check of a Service: an HTTP port that each node probes on itself before it announces.
 */
import { formatIp, parseIp } from '../lib/ip.ts'
import { annotation, hasAnnotation } from '../model/annotations.ts'
import type { AnnouncedService } from '../model/service.ts'

/** HTTP health check that a node runs against itself, as `GET http://<node address>:<port><path>`. */
export type Gate = Readonly<{ port: number; path: '/' | '/healthz' }>

/** String form of a node health check for use as a map key, such as `8080/` or `32100/healthz`. */
export type GateKey = `${number}${Gate['path']}`

type Gated = Pick<AnnouncedService, 'annotations' | 'healthCheckNodePort'>

/**
 * Returns the health check that a Service's healthCheckNodePort annotation requests, or null if the annotation is
 * missing or not a valid port. If the port equals spec.healthCheckNodePort, kube-proxy serves it under /healthz.
 */
export function gateOf(service: Gated): Gate | null {
  const value = annotation(service, 'healthCheckNodePort')
  if (value === undefined || !/^[1-9]\d{0,4}$/.test(value)) return null
  const port = Number(value)
  if (port > 65_535) return null
  return { port, path: port === service.healthCheckNodePort ? '/healthz' : '/' }
}

/** Formats a node health check as a map key. Equal health checks have equal keys. */
export function gateKey({ port, path }: Gate): GateKey {
  return `${port}${path}`
}

/** Parses a health check key, such as `8080/`, into its port and path. */
export function gateOfKey(key: GateKey): Gate {
  return { port: Number.parseInt(key, 10), path: key.endsWith('/healthz') ? '/healthz' : '/' }
}

/**
 * Tracks the shared addresses whose Services request different health checks, or where only some request one. Layer 2
 * ignores health checks for these addresses, because each check could elect a different node. As in the election, only
 * a Service's first address is considered.
 */
export class MixedGates {
  /** The Services that may share an address, by address and then by health check key ('' for none). */
  readonly #users = new Map<string, Map<string, Set<string>>>()
  readonly #joined = new Map<string, Readonly<{ ip: string; gate: string }>>()

  /** Reports whether the Services that share `ip` (in canonical form) have different health checks. */
  has(ip: string): boolean {
    return (this.#users.get(ip)?.size ?? 0) > 1
  }

  /**
   * Updates the Service `key`, or removes it if `service` is undefined. Returns the Services whose health check starts
   * or stops being ignored as a result.
   */
  set(key: string, service: AnnouncedService | undefined): readonly string[] {
    const first = service && hasAnnotation(service, 'allow-shared-ip') && parseIp(service.ingress[0]?.ip ?? '')
    const gate = first && gateOf(service)
    const [before, now] = [
      this.#joined.get(key),
      first ? { ip: formatIp(first), gate: gate ? gateKey(gate) : '' } : null,
    ]
    const were = new Map([before, now].flatMap((one) => (one ? [[one.ip, this.has(one.ip)]] : [])))
    if (before) this.#leave(key, before)
    if (now) {
      const gates = this.#users.get(now.ip) ?? new Map<string, Set<string>>()
      this.#users.set(now.ip, gates.set(now.gate, (gates.get(now.gate) ?? new Set<string>()).add(key)))
      this.#joined.set(key, now)
    }
    const changed = [...were].flatMap(([ip, was]) => (this.has(ip) === was ? [] : [...(this.#users.get(ip) ?? [])]))
    return changed.flatMap(([asked, services]) => (asked === '' ? [] : [...services]))
  }

  #leave(key: string, { ip, gate }: Readonly<{ ip: string; gate: string }>): void {
    const gates = this.#users.get(ip)
    this.#joined.delete(key)
    gates?.get(gate)?.delete(key)
    if (gates?.get(gate)?.size === 0) gates.delete(gate)
    if (gates?.size === 0) this.#users.delete(ip)
  }
}
