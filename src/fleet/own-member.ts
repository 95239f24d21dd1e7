// SPDX-License-Identifier: Apache-2.0
/** Summarizes the local Service of a GlobalService for the status that other clusters read. */
import { formatIp, type Ip, parseIp } from '../lib/ip.ts'
import { conditionOf, type KubeObject } from '../lib/object.ts'
import { fieldAt, listAt, textAt } from '../lib/unchecked.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { GlobalService, HealthCheck } from './global-service.ts'
import { isProbedAtNodes, type OwnMember } from './problems.ts'
import { MOST_PLACES } from './report.ts'

export type OwnScene = Readonly<{
  /** The Service as returned by the API server, or null if it does not exist. */
  service: KubeObject | null
  endpoints: readonly Endpoint[]
  /** Addresses of the reachable nodes, keyed by node name. */
  nodes: ReadonlyMap<string, Ip>
  global: Pick<GlobalService, 'address' | 'healthCheck' | 'isStrict'>
}>

/** Service condition that reports whether the controller has assigned the requested address. */
const ASSIGNED = 'metallb.io/AddressAssigned'
/** Service condition that reports whether a node announces the address. */
const ANNOUNCED = 'metallb.io/Announced'

/** Reason of the Announced condition while this cluster has withdrawn the address in favor of other clusters. */
const WITHDRAWN = 'clusterWithdrawn'

/**
 * Default port for HTTPS health checks. The first port of an ingress controller is usually 80, so it cannot be the
 * default.
 */
const HTTPS_PORT = 443

/** Returns the number of endpoints that can serve traffic and have an address. */
export function servingEndpoints(endpoints: readonly Endpoint[]): number {
  return endpoints.filter(({ canServe, addresses }) => canServe && addresses > 0).length
}

/**
 * Summarizes the local Service of a GlobalService: its addresses, ports, failed conditions and probe addresses. Returns
 * null if the Service does not exist.
 */
export function ownMember({ service, endpoints, nodes, global }: OwnScene): OwnMember | null {
  if (!service) return null
  const ips = listAt(service['status'], 'loadBalancer', 'ingress').flatMap(
    (entry) => parseIp(textAt(entry, 'ip')) ?? [],
  )
  const isShared = isProbedAtNodes(global)
  const places = isShared ? nodesOf(endpoints, nodes) : ips
  const refusal = refusedBy(service, ASSIGNED)
  const silence = refusedBy(service, ANNOUNCED)
  return {
    type: textAt(service['spec'], 'type') || 'ClusterIP',
    ips,
    refusal,
    silence: silence === null || silence.code === WITHDRAWN ? null : silence.message,
    ports: listAt(service['spec'], 'ports').map((port) => Number(fieldAt(port, 'port'))),
    probeAt: global.healthCheck ? placesOf(service, global.healthCheck, places, isShared) : [],
  }
}

/** Returns the reason and message of a Service condition if its status is False, or null otherwise. */
function refusedBy(service: KubeObject, type: string): OwnMember['refusal'] {
  const condition = conditionOf(service, type)
  if (textAt(condition, 'status') !== 'False') return null
  return { code: textAt(condition, 'reason'), message: textAt(condition, 'message') }
}

/**
 * Returns the `ip:port` addresses at which the local cluster is probed. With a shared address these are node ports,
 * because the address may lead to another cluster. Otherwise they are the addresses that clients use.
 */
function placesOf({ spec }: KubeObject, { probe }: HealthCheck, ips: readonly Ip[], isShared: boolean): string[] {
  const ports = listAt(spec, 'ports')
  const numbered = (number: number) => ports.find((port) => fieldAt(port, 'port') === number)
  const usual = (probe.type === 'https' ? numbered(HTTPS_PORT) : undefined) ?? ports[0]
  const asked = probe.port === null ? usual : numbered(probe.port)
  const port = fieldAt(asked, isShared ? 'nodePort' : 'port')
  if (typeof port !== 'number' || port <= 0) return [] // The API server has not allocated a node port for this port.
  const places = ips.map((ip) => (ip.family === 'ipv6' ? `[${formatIp(ip)}]:${port}` : `${formatIp(ip)}:${port}`))
  return places.slice(0, MOST_PLACES)
}

/**
 * Returns the addresses of the nodes that have a serving endpoint, which respond on the node port under any traffic
 * policy. They are sorted by node name so that the first ones rarely change.
 */
function nodesOf(endpoints: readonly Endpoint[], nodes: ReadonlyMap<string, Ip>): Ip[] {
  const names = new Set(
    endpoints.flatMap(({ canServe, addresses, nodeName }) => {
      return canServe && addresses > 0 && nodeName !== null ? nodeName : []
    }),
  )
  return [...names].toSorted().flatMap((name) => nodes.get(name) ?? [])
}
