// SPDX-License-Identifier: Apache-2.0

import { type Family, formatIp, otherFamily, parseIp } from '../lib/ip.ts'
import { type KubeObject, MOST_EXTERNAL_IPS, refOf } from '../lib/object.ts'
import type { Problem } from '../lib/problem.ts'
import { fieldsOf, listAt, textAt } from '../lib/unchecked.ts'
import { nameIn, PREFIX, WRITTEN } from './annotations.ts'
import { FLEET_ANNOTATIONS } from './fleet.ts'
import type { PoolIndex } from './pool-index.ts'
import { ObjectProblems, Section } from './read.ts'
import type { AnnouncedService, Service } from './service-types.ts'
import { quote } from './wording.ts'

export type { AnnouncedService, Service, ServicePort } from './service-types.ts'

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
export function parseService(object: KubeObject, { fillDefaults }: { fillDefaults: boolean }): ParsedService {
  const { metadata } = object
  const flaws = new ObjectProblems(refOf(object))
  const spec = new Section(object.spec, 'spec', flaws)
  const status = new Section(object.status, 'status', flaws)
  const ports = spec.sections('ports').map((port) => {
    return { protocol: port.oneOf('protocol', PROTOCOLS) ?? 'TCP', port: port.requiredPort('port') }
  })
  const sourceRanges = listAt(object.spec, 'loadBalancerSourceRanges').map((range) =>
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
    type: spec.oneOf('type', TYPES) ?? 'ClusterIP',
    loadBalancerClass: spec.string('loadBalancerClass') ?? null,
    ...readFamilies(spec, fillDefaults),
    externalTrafficPolicy: spec.oneOf('externalTrafficPolicy', TRAFFIC_POLICIES) ?? 'Cluster',
    podSelector: spec.labels('selector'),
    ports,
    ...(sourceRanges.length > 0 && { sourceRanges }),
    loadBalancerIp: spec.string('loadBalancerIP') ?? '',
    externalIps: spec.has('externalIPs') ? spec.strings('externalIPs').slice(0, MOST_EXTERNAL_IPS) : NO_ADDRESSES,
    healthCheckNodePort: spec.optionalPort('healthCheckNodePort'),
    ingress: status
      .section('loadBalancer')
      .sections('ingress')
      .map((entry) => ({ ip: entry.string('ip') ?? '' })),
    ...(metadata.truncated && { truncated: metadata.truncated }),
  }
  return flaws.problems.length === 0 ? { ok: true, service } : { ok: false, problems: flaws.problems }
}

/** MetalLB annotations that only the controller reads. */
const CONTROLLER_ANNOTATIONS: ReadonlySet<string> = new Set([WRITTEN, 'address-pool', 'loadBalancerIPs'])
/** Fields of spec and status that only the controller reads. */
const CONTROLLER_FIELDS: ReadonlySet<string> = new Set(
  (
    'ipFamilyPolicy ipFamilies clusterIP clusterIPs selector ports loadBalancerIP loadBalancerSourceRanges ' +
    'externalIPs conditions'
  ).split(' '),
)

/**
 * Returns the part of a Service that a speaker caches, both in memory and for a restart without the API server. Every
 * node caches every Service, so this removes the fields that only the controller reads and all third-party annotations.
 */
export function keptBySpeaker(object: KubeObject, { keepsPorts = false } = {}): KubeObject {
  const { metadata, spec, status } = object
  const ours = Object.entries(metadata.annotations).filter(
    ([key]) => FLEET_ANNOTATIONS.includes(key) || !CONTROLLER_ANNOTATIONS.has(nameIn(key) ?? WRITTEN),
  )
  const annotations = ours.length === 0 ? NO_ANNOTATIONS : Object.fromEntries(ours)
  return {
    ...object,
    metadata: { ...metadata, annotations },
    spec: { ...announcedPart(spec), ...(keepsPorts && selectForwardingFields(spec)) },
    status: announcedPart(status),
  }
}

/** Returns the fields of a Service spec that only connection forwarding reads. */
function selectForwardingFields(spec: unknown): object {
  const ranges = listAt(spec, 'loadBalancerSourceRanges')
  return { ports: keptPorts(listAt(spec, 'ports')), ...(ranges.length > 0 && { loadBalancerSourceRanges: ranges }) }
}

/**
 * Maximum number of ports per Service for connection forwarding. Each port is a kernel entry on every node, and a
 * tenant can give one Service 20,000 ports.
 */
export const MOST_KEPT_PORTS = 100

/**
 * Returns the ports whose established connections are forwarded: the first `MOST_KEPT_PORTS` TCP ports. Accepts parsed
 * or unstructured ports.
 */
export function keptPorts<Port>(ports: readonly Port[]): readonly Port[] {
  return ports.filter((port) => (textAt(port, 'protocol') || 'TCP') === 'TCP').slice(0, MOST_KEPT_PORTS)
}

const NO_ANNOTATIONS = Object.freeze({})

function announcedPart(section: unknown): object {
  return Object.fromEntries(Object.entries(fieldsOf(section)).filter(([field]) => !CONTROLLER_FIELDS.has(field)))
}

/** Placeholder in a list of load balancer classes for Services without a loadBalancerClass. */
export const NO_CLASS = 'none'

/**
 * Returns whether this load balancer handles the Service's loadBalancerClass. `classes` is the value of --lb-class. If
 * it is empty, Services without a class or with a class under metallb.io/ are handled.
 */
export function handles(classes: readonly string[], { loadBalancerClass }: AnnouncedService): boolean {
  if (classes.length > 0) return classes.includes(loadBalancerClass ?? NO_CLASS)
  return loadBalancerClass === null || loadBalancerClass.startsWith(PREFIX)
}

/**
 * Returns a foreign-class Service reduced to the addresses that speakers announce: those in the first pool that lists
 * its class in announceClasses. Returns null if there are none. Addresses for which `isProtected` (called with the
 * canonical form) returns true are omitted; otherwise a tenant's Gateway could make a second node announce another
 * Service's address, or take a reserved or retained one.
 */
export function listedPart<One extends AnnouncedService>(
  service: One,
  pools: Pick<PoolIndex, 'find'>,
  isOurs: (address: string) => boolean,
): One | null {
  const placed = service.ingress.map(({ ip: text }) => {
    const ip = parseIp(text)
    return ip && !isOurs(formatIp(ip)) ? pools.find(ip) : undefined
  })
  const listing = placed.find((pool) => pool?.announceClasses.includes(service.loadBalancerClass ?? NO_CLASS))
  return listing ? { ...service, ingress: service.ingress.filter((_, at) => placed[at] === listing) } : null
}

/** Describes a Service's loadBalancerClass for a message: `class example.com/lb`, or `no class`. */
export function classOf({ loadBalancerClass }: AnnouncedService): string {
  return loadBalancerClass === null ? 'no class' : `class ${quote(loadBalancerClass)}`
}

type Families = Pick<Service, 'ipFamilyPolicy' | 'ipFamilies' | 'clusterFamilies' | 'headless'>

function readFamilies(spec: Section, fillDefaults: boolean): Families {
  const ipFamilies = spec.strings('ipFamilies').flatMap((word, index) => {
    const family = word === 'IPv4' ? 'ipv4' : word === 'IPv6' ? 'ipv6' : undefined
    if (!family) spec.refuse(`ipFamilies[${index}]`, 'IPv4 or IPv6', word)
    return family ?? []
  })
  const { clusterFamilies, headless } = readClusterIps(spec)
  const dual = ipFamilies.length > 1 || clusterFamilies.length > 1
  const ipFamilyPolicy = spec.oneOf('ipFamilyPolicy', POLICIES) ?? (dual ? 'RequireDualStack' : 'SingleStack')
  if (headless || !fillDefaults) return { ipFamilyPolicy, ipFamilies, clusterFamilies, headless }
  const given = [ipFamilies, clusterFamilies].find((families) => families.length > 0) ?? ['ipv4']
  const [only] = given
  const lacksSecond = ipFamilyPolicy === 'RequireDualStack' && clusterFamilies.length === 0 && given.length === 1
  const filled: readonly Family[] = lacksSecond && only ? [only, otherFamily(only)] : given
  return { ipFamilyPolicy, ipFamilies, clusterFamilies: filled, headless }
}

function readClusterIps(spec: Section): Pick<Service, 'clusterFamilies' | 'headless'> {
  const first = spec.string('clusterIP') ?? ''
  const listed = spec.strings('clusterIPs')
  const texts = listed.length > 0 ? listed : first === '' ? [] : [first]
  if (texts[0] === 'None') return { clusterFamilies: [], headless: true }
  const clusterFamilies = texts.flatMap((text, index) => {
    const ip = parseIp(text)
    const key = listed.length > 0 ? `clusterIPs[${index}]` : 'clusterIP'
    if (!ip) spec.refuse(key, 'an IP address or None', text)
    return ip ? [ip.family] : []
  })
  return { clusterFamilies, headless: false }
}
