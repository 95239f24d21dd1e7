// SPDX-License-Identifier: Apache-2.0
/** What the other clusters need to know of the Service of our own cluster. */
import { formatIp, type Ip, parseIp } from '../lib/ip.ts'
import { conditionOf, type KubeObject } from '../lib/object.ts'
import { fieldAt, listAt, textAt } from '../lib/unchecked.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { GlobalService, HealthCheck } from './global-service.ts'
import { isProbedAtNodes, type OwnMember } from './problems.ts'
import { MOST_PLACES } from './report.ts'

export type OwnScene = Readonly<{
  /** As the API server has it; null: there is none. */
  service: KubeObject | null
  endpoints: readonly Endpoint[]
  /** By name: the addresses of the nodes that can be reached. */
  nodes: ReadonlyMap<string, Ip>
  global: Pick<GlobalService, 'address' | 'healthCheck' | 'isStrict'>
}>

/** Of a Service: whether the controller gives it what it asks for. */
const ASSIGNED = 'metallb.io/AddressAssigned'
/** Of a Service: whether a node announces it. */
const ANNOUNCED = 'metallb.io/Announced'

/** The reason while this cluster leaves the address to others. */
const WITHDRAWN = 'clusterWithdrawn'

/** The first port of an Ingress is 80. */
const HTTPS_PORT = 443

/** The number of endpoints that can serve. */
export function servingEndpoints(endpoints: readonly Endpoint[]): number {
  return endpoints.filter(({ canServe, addresses }) => canServe && addresses > 0).length
}

/** Reads the Service; null: there is none. */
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

/** The condition, if it is False. */
function refusedBy(service: KubeObject, type: string): OwnMember['refusal'] {
  const condition = conditionOf(service, type)
  if (textAt(condition, 'status') !== 'False') return null
  return { code: textAt(condition, 'reason'), message: textAt(condition, 'message') }
}

/**
 * With one address for all, a cluster is probed at its node ports: the address may lead to another one. Otherwise it is probed
 * where clients reach it.
 */
function placesOf({ spec }: KubeObject, { probe }: HealthCheck, ips: readonly Ip[], isShared: boolean): string[] {
  const ports = listAt(spec, 'ports')
  const numbered = (number: number) => ports.find((port) => fieldAt(port, 'port') === number)
  const usual = (probe.type === 'https' ? numbered(HTTPS_PORT) : undefined) ?? ports[0]
  const asked = probe.port === null ? usual : numbered(probe.port)
  const port = fieldAt(asked, isShared ? 'nodePort' : 'port')
  if (typeof port !== 'number' || port <= 0) return [] // the API server has given this port no node port
  const places = ips.map((ip) => (ip.family === 'ipv6' ? `[${formatIp(ip)}]:${port}` : `${formatIp(ip)}:${port}`))
  return places.slice(0, MOST_PLACES)
}

/** Nodes with an endpoint answer on the node port, whatever the traffic policy. The first ones by name seldom change. */
function nodesOf(endpoints: readonly Endpoint[], nodes: ReadonlyMap<string, Ip>): Ip[] {
  const names = new Set(
    endpoints.flatMap(({ canServe, addresses, nodeName }) => {
      return canServe && addresses > 0 && nodeName !== null ? nodeName : []
    }),
  )
  return [...names].toSorted().flatMap((name) => nodes.get(name) ?? [])
}
