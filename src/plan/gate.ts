// SPDX-License-Identifier: Apache-2.0
/** The health gate of a Service: a port that each node probes on itself before it announces. */
import { formatIp, parseIp } from '../lib/ip.ts'
import { annotation, hasAnnotation } from '../model/annotations.ts'
import type { AnnouncedService } from '../model/service.ts'

/** Probed as `GET http://<address of the node>:<port><path>`. */
export type Gate = Readonly<{ port: number; path: '/' | '/healthz' }>

/** A gate as text, for maps: `8080/`, `32100/healthz`. */
export type GateKey = `${number}${Gate['path']}`

type Gated = Pick<AnnouncedService, 'annotations' | 'healthCheckNodePort'>

/**
 * The health gate that the annotation healthCheckNodePort asks for; null: there is none, or its value is no port. If
 * the port is that of spec.healthCheckNodePort, kube-proxy answers, under /healthz.
 */
export function gateOf(service: Gated): Gate | null {
  const value = annotation(service, 'healthCheckNodePort')
  if (value === undefined || !/^[1-9]\d{0,4}$/.test(value)) return null
  const port = Number(value)
  if (port > 65_535) return null
  return { port, path: port === service.healthCheckNodePort ? '/healthz' : '/' }
}

/** Equal gates have equal keys. */
export function gateKey({ port, path }: Gate): GateKey {
  return `${port}${path}`
}

/** The gate with this key. */
export function gateOfKey(key: GateKey): Gate {
  return { port: Number.parseInt(key, 10), path: key.endsWith('/healthz') ? '/healthz' : '/' }
}

/**
 * The addresses whose Services ask for different gates, or some for none. On Layer 2 no gate counts for such an address,
 * since each gate could choose another node. As in the election, only the first address of a Service counts.
 */
export class MixedGates {
  /** By address, then by gate ('': none): the Services that may share the address. */
  readonly #users = new Map<string, Map<string, Set<string>>>()
  readonly #joined = new Map<string, Readonly<{ ip: string; gate: string }>>()

  /** `ip` is canonical text. */
  has(ip: string): boolean {
    return (this.#users.get(ip)?.size ?? 0) > 1
  }

  /** Takes the Service `key`; undefined: it is gone. Returns the Services whose gate has begun or ceased to count. */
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
