// SPDX-License-Identifier: Apache-2.0
/**
 * Checks whether the target of a move can serve the clients of the source. Whether it may have the address is not
 * checked here, because the controller decides that.
 */
import type { V1Endpoint, V1EndpointSlice, V1Service } from '@kubernetes/client-node'
import type { Json } from '../../lib/kube-json.ts'
import { formatList, quoteUserString } from '../../model/message-format.ts'
import { ALLOCATED_FROM_POOL_ANNOTATION_NAME, ANNOTATION_PREFIX } from '../../model/service/service-annotations.ts'
import type { Move } from './move-request.ts'
import { listServiceAddresses } from './plan-move.ts'

export type TargetCheckInput = Move &
  Readonly<{
    /** The source Service, or null if it has been deleted. */
    source: Json<V1Service> | null
    target: Json<V1Service> | null
    /** The EndpointSlices of the target. */
    slices: readonly Json<V1EndpointSlice>[]
    /** The addresses that the reservation will have. */
    addresses: readonly string[]
  }>

/** `problems` prevent the move unless it is forced, and `warnings` do not. */
export type TargetCheckResult = Readonly<{ problems: readonly string[]; warnings: readonly string[] }>

/** `id` is the number and the protocol, such as `80/TCP`. The name links a Service's port to its EndpointSlices. */
type Port = Readonly<{ id: string; name: string }>

/** Returns the reasons why clients would fail after the move, and what else changes for them. */
export function checkTarget(input: TargetCheckInput): TargetCheckResult {
  const { from, to, source, target } = input
  const sourcePortIds = new Set(listPorts(source).map(({ id }) => id))
  const targetPorts = listPorts(target)
  const targetPortIds = new Set(targetPorts.map(({ id }) => id))
  const missingPortIds = [...sourcePortIds.difference(targetPortIds)]
  const usedPorts = targetPorts.filter(({ id }) => sourcePortIds.has(id))

  const problems = [...checkClass(input)]
  if (missingPortIds.length > 0) problems.push(`${to} lacks ${formatPorts(missingPortIds)} of ${from}`)
  for (const family of listUsedFamilies(input)) problems.push(...checkEndpoints(input, family, usedPorts))

  return { problems, warnings: listWarnings(input) }
}

/** Returns the IP families that clients use and that are not among the target's `spec.ipFamilies`. */
export function listMissingFamilies(input: TargetCheckInput): readonly string[] {
  const families = input.target?.spec?.ipFamilies ?? []
  if (families.length === 0) return []
  return listUsedFamilies(input).filter((family) => !families.includes(family))
}

/**
 * Returns the IP families that clients use, which are the families of the source's addresses. If the source has no
 * address, the addresses that are retained or reserved for it are used instead.
 */
function listUsedFamilies({ source, addresses }: TargetCheckInput): readonly string[] {
  const inUse = listServiceAddresses(source)
  const clientFacing = inUse.length > 0 ? inUse : addresses
  const families = clientFacing.map((address) => (address.includes(':') ? 'IPv6' : 'IPv4'))
  return [...new Set(families)]
}

/**
 * Returns a problem if the target may belong to another load balancer. The controller's --lb-class is unknown here, so
 * the target counts as ours if it has an address from a pool, the same class as the source, or a `metallb.io/` class.
 */
function checkClass({ to, source, target }: TargetCheckInput): readonly string[] {
  const className = target?.spec?.loadBalancerClass ?? ''
  const poolAnnotation = `${ANNOTATION_PREFIX}${ALLOCATED_FROM_POOL_ANNOTATION_NAME}`
  const hasPoolAddress = Boolean(target?.metadata?.annotations?.[poolAnnotation])
  const hasClassOfSource = className === (source?.spec?.loadBalancerClass ?? '')
  if (hasPoolAddress || hasClassOfSource || className.startsWith(ANNOTATION_PREFIX)) return []

  const described = className === '' ? 'no loadBalancerClass' : `the loadBalancerClass ${quoteUserString(className)}`
  return [`${to} has ${described} and no address from a pool, so it may belong to another load balancer`]
}

/** Returns a problem if the target has no ready endpoint of the IP family, or none for one of the `ports`. */
function checkEndpoints(input: TargetCheckInput, family: string, ports: readonly Port[]): readonly string[] {
  const { to, target, slices } = input
  if (listMissingFamilies(input).includes(family)) return [`${to} lacks ${family} in spec.ipFamilies`]

  const isLocal = getTrafficPolicy(target) === 'Local'
  const canServe = (endpoint: Json<V1Endpoint>) => isReady(endpoint) && (!isLocal || Boolean(endpoint.nodeName))
  const serving = slices.filter((slice) => slice.addressType === family && (slice.endpoints ?? []).some(canServe))

  const problem = `${to} has no ready ${family} endpoint`
  if (serving.length === 0) {
    const where = isLocal ? ' on a node, which externalTrafficPolicy Local requires' : ''
    const hasSelector = target?.spec?.selector !== undefined
    const advice = hasSelector ? 'check its Pods' : 'it has no selector, so check its EndpointSlices'
    return [`${problem}${where}; ${advice}`]
  }

  // An EndpointSlice omits a port whose named targetPort the Pods do not have.
  const served = new Set(serving.flatMap((slice) => (slice.ports ?? []).map((port) => port.name ?? '')))
  const unreadyPorts = ports.filter(({ name }) => !served.has(name)).map(({ id }) => id)
  return unreadyPorts.length === 0 ? [] : [`${problem} for ${formatPorts(unreadyPorts)}; check the targetPort`]
}

/**
 * An absent `ready` means ready. With publishNotReadyAddresses, a terminating endpoint can be ready too. It does not
 * count, because it will soon be gone.
 */
function isReady({ conditions }: Json<V1Endpoint>): boolean {
  return conditions?.ready !== false && conditions?.terminating !== true
}

function listWarnings({ from, to, source, target }: TargetCheckInput): readonly string[] {
  if (source === null) return [`${from} does not exist, so its ports cannot be compared with those of ${to}`]

  const policy = getTrafficPolicy(target)
  if (policy === getTrafficPolicy(source)) return []
  const effect =
    policy === 'Local'
      ? 'only nodes with its Pods will announce the address'
      : "its Pods will not see the clients' addresses"
  return [`unlike ${from}, ${to} has externalTrafficPolicy ${policy}: ${effect}`]
}

function getTrafficPolicy(service: Json<V1Service> | null): 'Local' | 'Cluster' {
  return service?.spec?.externalTrafficPolicy === 'Local' ? 'Local' : 'Cluster'
}

function listPorts(service: Json<V1Service> | null): readonly Port[] {
  return (service?.spec?.ports ?? []).map((port) => ({
    id: `${port.port}/${port.protocol || 'TCP'}`,
    name: port.name ?? '',
  }))
}

function formatPorts(ids: readonly string[]): string {
  return `${ids.length === 1 ? 'port' : 'ports'} ${formatList(ids)}`
}
