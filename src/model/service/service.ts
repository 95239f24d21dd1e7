// SPDX-License-Identifier: Apache-2.0

import type { V1ServicePort, V1ServiceSpec, V1ServiceStatus } from '@kubernetes/client-node'
import type { Problem } from '../../lib/config-problem.ts'
import { type KubeObject, MAX_EXTERNAL_IPS, SOURCE_RANGES_ANNOTATION, toObjectRef } from '../../lib/kube-object.ts'
import { asRecord, getNestedList } from '../../lib/unstructured.ts'
import { formatIp, getOtherFamily, type IpFamily, parseIp } from '../../net/ip.ts'
import { FieldErrorCollector, FieldReader } from '../config/field-reader.ts'
import { FLEET_ANNOTATIONS } from '../fleet/fleet-annotations.ts'
import { quoteUserString } from '../message-format.ts'
import type { PoolIndex } from '../pool/pool-index.ts'
import type { EntriesOf } from '../schema.ts'
import { type CompatibilityMode, findModeOfClass, KUBE_VIP_WITHOUT_ENDPOINTS_ANNOTATION } from './compatibility.ts'
import { ALLOCATED_FROM_POOL_ANNOTATION_NAME, ANNOTATION_PREFIX, stripAnnotationPrefix } from './service-annotations.ts'
import type { Service, SpeakerCachedService } from './service-types.ts'

export type { Service, ServicePort, SpeakerCachedService } from './service-types.ts'

/** The value of --compatibility. Absent means that no mode is on. */
export type CompatibilityOptions = Readonly<{ compatibility?: readonly CompatibilityMode[] | undefined }>

export type ParsedService = { ok: true; service: Service } | { ok: false; problems: Problem[] }

const TYPES = ['ClusterIP', 'NodePort', 'LoadBalancer', 'ExternalName'] as const
const PROTOCOLS = ['TCP', 'UDP', 'SCTP'] as const
const TRAFFIC_POLICIES = ['Cluster', 'Local'] as const
const POLICIES = ['SingleStack', 'PreferDualStack', 'RequireDualStack'] as const
const NO_ADDRESSES: readonly string[] = Object.freeze([])

/**
 * Parses a Kubernetes Service, or returns its field errors. Set `fillDefaults` for a Service from a file, to add the
 * cluster IP families that the API server would default. Otherwise a Service without cluster IPs is treated as not
 * having any yet.
 */
export function parseService(
  object: KubeObject,
  { fillDefaults, compatibility }: CompatibilityOptions & Readonly<{ fillDefaults: boolean }>,
): ParsedService {
  const { metadata } = object
  const collector = new FieldErrorCollector(toObjectRef(object))
  const spec = new FieldReader<V1ServiceSpec>(object.spec, 'spec', collector)
  const status = new FieldReader<V1ServiceStatus>(object.status, 'status', collector)

  const ports = spec.getSections('ports').map((port) => {
    return { protocol: port.getEnum('protocol', PROTOCOLS) ?? 'TCP', port: port.getRequiredPort('port') }
  })

  // An entry that is not a string is kept as an invalid range. Dropping it could empty the list and admit all clients.
  const sourceRanges = getRawList(object.spec, 'loadBalancerSourceRanges').map((range) =>
    typeof range === 'string' ? range : '',
  )

  const service: Service = {
    key: `${metadata.namespace}/${metadata.name}`,
    namespace: metadata.namespace,
    name: metadata.name,
    labels: metadata.labels,
    annotations: metadata.annotations,
    createdMs: Date.parse(metadata.creationTimestamp ?? '') || 0,
    version: metadata.resourceVersion ?? '',
    type: spec.getEnum('type', TYPES) ?? 'ClusterIP',
    loadBalancerClass: spec.getString('loadBalancerClass') ?? null,
    ...readFamilies(spec, fillDefaults),
    externalTrafficPolicy: spec.getEnum('externalTrafficPolicy', TRAFFIC_POLICIES) ?? 'Cluster',
    ...(spec.getString('sessionAffinity') === 'ClientIP' && { hasAffinity: true }),
    podSelector: spec.getLabels('selector'),
    ports,
    ...(sourceRanges.length > 0 && { sourceRanges }),
    loadBalancerIp: spec.getString('loadBalancerIP') ?? '',
    externalIps: spec.has('externalIPs') ? spec.getStrings('externalIPs').slice(0, MAX_EXTERNAL_IPS) : NO_ADDRESSES,
    healthCheckNodePort: spec.getOptionalPort('healthCheckNodePort'),
    ingress: status
      .getSection('loadBalancer')
      .getSections('ingress')
      .map((entry) => ({ ip: entry.getString('ip') ?? '' })),
    ...(metadata.truncated && { truncated: metadata.truncated }),
    ...(compatibility && compatibility.length > 0 && { compatibility }),
  }

  return collector.problems.length === 0 ? { ok: true, service } : { ok: false, problems: collector.problems }
}

/** MetalLB annotations that only the controller reads. */
const CONTROLLER_ANNOTATIONS: ReadonlySet<string> = new Set([
  ALLOCATED_FROM_POOL_ANNOTATION_NAME,
  'address-pool',
  'loadBalancerIPs',
])
/** Fields of spec and status that only the controller reads. */
const CONTROLLER_FIELDS: ReadonlySet<string> = new Set([
  'ipFamilyPolicy',
  'ipFamilies',
  'clusterIP',
  'clusterIPs',
  'selector',
  'ports',
  'loadBalancerIP',
  'loadBalancerSourceRanges',
  'externalIPs',
  'conditions',
])

/** What a speaker caches of a Service beyond what announcements and data path probes need. */
export type ServiceTrimOptions = Readonly<{
  /** Keeps the TCP ports for connection forwarding and load balancing. */
  keepsPorts?: boolean
  /** Keeps the ports of all protocols for traffic metrics. */
  keepsAllProtocols?: boolean
  /** Keeps the addresses of the endpoints for redispatch. */
  keepsPodAddresses?: boolean
}>

/**
 * Returns the part of a Service that a speaker caches, both in memory and for a restart without the API server. Every
 * node caches every Service, so this function removes the fields that only the controller reads, and the annotations of
 * other programs.
 */
export function trimServiceForSpeaker(object: KubeObject, options: ServiceTrimOptions = {}): KubeObject {
  const { metadata, spec, status } = object
  const speakerAnnotations = Object.entries(metadata.annotations).filter(([key]) => isSpeakerAnnotation(key))
  const annotations = speakerAnnotations.length === 0 ? NO_ANNOTATIONS : Object.fromEntries(speakerAnnotations)

  return {
    ...object,
    metadata: { ...metadata, annotations },
    spec: { ...omitControllerFields(spec), ...selectPortFields(spec, options) },
    status: omitControllerFields(status),
  }
}

function isSpeakerAnnotation(key: string): boolean {
  if (FLEET_ANNOTATIONS.includes(key)) return true
  if (key === KUBE_VIP_WITHOUT_ENDPOINTS_ANNOTATION || key === SOURCE_RANGES_ANNOTATION) return true

  const name = stripAnnotationPrefix(key)
  return name !== null && !CONTROLLER_ANNOTATIONS.has(name)
}

type RawPort = EntriesOf<V1ServicePort>

/** Returns the unvalidated items of a list in a Service's spec. Anything but a list is empty. */
function getRawList(spec: unknown, field: keyof V1ServiceSpec): readonly unknown[] {
  return getNestedList(spec, field)
}

/** Returns the ports and source ranges of a Service spec that a speaker needs. */
function selectPortFields(spec: unknown, { keepsPorts, keepsAllProtocols }: ServiceTrimOptions): object {
  const ranges = getRawList(spec, 'loadBalancerSourceRanges')
  const allPorts: readonly RawPort[] = getRawList(spec, 'ports').map(asRecord)
  const needed = new Set(keepsPorts ? selectConnectionForwardingPorts(allPorts) : selectDataPathProbePorts(allPorts))

  // Keep one port beyond the needed ones, if there is any. The meaning of a refused data path probe depends on whether
  // the Service has other ports.
  const otherPort = allPorts.find((port) => !needed.has(port))
  if (otherPort) needed.add(otherPort)

  // Traffic metrics need the first ports of any protocol. One port beyond their limit is kept, so that the speaker can
  // report that some ports are not counted.
  const metricsPortCount = keepsAllProtocols ? MAX_TRAFFIC_METRICS_PORTS + 1 : 0
  const keptPorts = allPorts.filter((port, index) => needed.has(port) || index < metricsPortCount)

  // TCP is the default protocol and need not be stored.
  const ports = keptPorts.map(({ port, protocol }) => (protocol && protocol !== 'TCP' ? { port, protocol } : { port }))

  return { ...(ports.length > 0 && { ports }), ...(ranges.length > 0 && { loadBalancerSourceRanges: ranges }) }
}

/** Maximum number of ports per Service whose traffic is counted. Each costs three kernel counters on every node. */
export const MAX_TRAFFIC_METRICS_PORTS = 100

/** Maximum number of ports per Service whose data path is probed. Every node caches them. */
const MAX_DATA_PATH_PROBE_PORTS = 4

/** Returns the first TCP ports of a Service, whose data path is probed. Accepts parsed or unstructured ports. */
export function selectDataPathProbePorts<Port extends RawPort>(ports: readonly Port[]): readonly Port[] {
  return selectConnectionForwardingPorts(ports).slice(0, MAX_DATA_PATH_PROBE_PORTS)
}

/**
 * Maximum number of ports per Service for connection forwarding. Each port is a kernel entry on every node, and a
 * tenant can give one Service 20,000 ports.
 */
export const MAX_CONNECTION_FORWARDING_PORTS = 100

/**
 * Returns the Service ports whose established connections are forwarded to their original node after the traffic has
 * moved: the first `MAX_CONNECTION_FORWARDING_PORTS` TCP ports. Accepts parsed or unstructured ports.
 */
export function selectConnectionForwardingPorts<Port extends RawPort>(ports: readonly Port[]): readonly Port[] {
  return ports.filter(({ protocol }) => (protocol || 'TCP') === 'TCP').slice(0, MAX_CONNECTION_FORWARDING_PORTS)
}

/** Reports whether a Service has a TCP port. Only those are forwarded and balanced. */
export function hasTcpPort({ ports }: Pick<Service, 'ports'>): boolean {
  return ports.some(({ protocol }) => protocol === 'TCP')
}

const NO_ANNOTATIONS = Object.freeze({})

function omitControllerFields(section: unknown): object {
  return Object.fromEntries(Object.entries(asRecord(section)).filter(([field]) => !CONTROLLER_FIELDS.has(field)))
}

/** Placeholder in a list of load balancer classes for Services without a loadBalancerClass. */
export const NO_LB_CLASS = 'none'

/**
 * Returns whether this load balancer handles the Service's loadBalancerClass. `classes` is the value of --lb-class. If
 * it is empty, Services without a class or with a class under metallb.io/ are handled. The classes of the Service's
 * compatibility modes are handled in either case.
 */
export function isHandledLoadBalancerClass(
  classes: readonly string[],
  { loadBalancerClass, compatibility }: SpeakerCachedService,
): boolean {
  if (compatibility?.some((mode) => mode === findModeOfClass(loadBalancerClass))) return true
  if (classes.length > 0) return classes.includes(loadBalancerClass ?? NO_LB_CLASS)
  return loadBalancerClass === null || loadBalancerClass.startsWith(ANNOTATION_PREFIX)
}

/**
 * Returns a Service of another loadBalancerClass with only the addresses that speakers announce, or null if there are
 * none. All announced addresses come from one pool: the first of the addresses' pools that lists the Service's class in
 * announceClasses.
 *
 * `isProtected` is called with each address in canonical form, and protected addresses are omitted. Otherwise a
 * tenant's Gateway could make a second node announce another Service's address, or take a reserved or retained address.
 */
export function selectOtherClassAddressesToAnnounce<T extends SpeakerCachedService>(
  service: T,
  pools: Pick<PoolIndex, 'find'>,
  isProtected: (address: string) => boolean,
): T | null {
  const addressPools = service.ingress.map(({ ip: text }) => {
    const ip = parseIp(text)
    return ip && !isProtected(formatIp(ip)) ? pools.find(ip) : undefined
  })

  const announcingPool = addressPools.find((pool) =>
    pool?.announceClasses.includes(service.loadBalancerClass ?? NO_LB_CLASS),
  )
  if (!announcingPool) return null

  return { ...service, ingress: service.ingress.filter((_, index) => addressPools[index] === announcingPool) }
}

/** Describes a Service's loadBalancerClass for a message: `class example.com/lb`, or `no class`. */
export function describeLoadBalancerClass({ loadBalancerClass }: SpeakerCachedService): string {
  return loadBalancerClass === null ? 'no class' : `class ${quoteUserString(loadBalancerClass)}`
}

type Families = Pick<Service, 'ipFamilyPolicy' | 'ipFamilies' | 'clusterFamilies' | 'headless'>

/** Reads the IP families of a Service. With `fillDefaults`, `clusterFamilies` are those that the API server would assign. */
function readFamilies(spec: FieldReader<V1ServiceSpec>, fillDefaults: boolean): Families {
  const ipFamilies = spec.getStrings('ipFamilies').flatMap((value, index) => {
    if (value === 'IPv4') return 'ipv4'
    if (value === 'IPv6') return 'ipv6'
    spec.reportInvalid(`ipFamilies[${index}]`, 'IPv4 or IPv6', value)
    return []
  })

  const { clusterFamilies, headless } = readClusterIps(spec)
  const isDualStack = ipFamilies.length > 1 || clusterFamilies.length > 1
  const ipFamilyPolicy = spec.getEnum('ipFamilyPolicy', POLICIES) ?? (isDualStack ? 'RequireDualStack' : 'SingleStack')
  if (headless || !fillDefaults) return { ipFamilyPolicy, ipFamilies, clusterFamilies, headless }

  // The API server follows spec.ipFamilies, or else the cluster IPs. IPv4 is assumed if there are neither.
  let given: readonly IpFamily[] = ipFamilies.length > 0 ? ipFamilies : clusterFamilies
  if (given.length === 0) given = ['ipv4']

  // If the Service requires two families and has no cluster IP yet, the other family is added as the second.
  const [primary] = given
  const needsSecondFamily = ipFamilyPolicy === 'RequireDualStack' && clusterFamilies.length === 0 && given.length === 1
  const filled: readonly IpFamily[] = needsSecondFamily && primary ? [primary, getOtherFamily(primary)] : given
  return { ipFamilyPolicy, ipFamilies, clusterFamilies: filled, headless }
}

function readClusterIps(spec: FieldReader<V1ServiceSpec>): Pick<Service, 'clusterFamilies' | 'headless'> {
  const clusterIp = spec.getString('clusterIP') ?? ''
  const listed = spec.getStrings('clusterIPs')
  const texts = listed.length === 0 && clusterIp !== '' ? [clusterIp] : listed
  if (texts[0] === 'None') return { clusterFamilies: [], headless: true }

  const clusterFamilies = texts.flatMap((text, index) => {
    const ip = parseIp(text)
    const key = listed.length > 0 ? (`clusterIPs[${index}]` as const) : 'clusterIP'
    if (!ip) spec.reportInvalid(key, 'an IP address or None', text)
    return ip ? [ip.family] : []
  })
  return { clusterFamilies, headless: false }
}
