// SPDX-License-Identifier: Apache-2.0
/** Reads the Services to import: which addresses they have, and which load balancer they come from. */

import * as v from 'valibot'
import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import { type KubeObject, toObjectRef } from '../../../lib/kube-object.ts'
import { LoadBalancerStatusFields, NodeStatusFields, ServiceSpecFields } from '../../../model/object-schemas.ts'
import { ADDRESS_ANNOTATIONS } from '../../../model/service/compatibility.ts'
import { parseService, type Service } from '../../../model/service/service.ts'
import { getAnnotation } from '../../../model/service/service-annotations.ts'
import { formatIp, type Ip, parseIp } from '../../../net/ip.ts'
import { formatInputProblem, type ImportInput, SourceField } from './source-field.ts'

export const IMPORT_TOOLS = ['cilium', 'kube-vip', 'k3s'] as const
export type ImportTool = (typeof IMPORT_TOOLS)[number]

export type SourceService = Readonly<{
  service: Service
  root: SourceField
  /** The addresses in the status. For a manifest that was not read from a cluster, those that it requests. */
  addresses: readonly Ip[]
  /** The load balancer that left its mark on the Service, if any. */
  tool: ImportTool | null
  /** Whether the Service asks kube-vip for a DHCP lease, with the address 0.0.0.0 or `::`. */
  usesDhcp: boolean
  /** Whether the Service names an address, valid or not, in an annotation or in spec.loadBalancerIP. */
  hasRequest: boolean
}>

/** The annotations with which Cilium and kube-vip are asked for addresses. */
export const REQUEST_ANNOTATIONS = Object.values(ADDRESS_ANNOTATIONS).flat()
export const CILIUM_KEY_PATTERN = /^(?:io\.cilium|(?:lbipam|service)\.cilium\.io)\//
export const KUBE_VIP_KEY_PATTERN = /^kube-vip\.io\//
const K3S_LABEL_PREFIX = 'svccontroller.k3s.cattle.io/'

/** Returns the Services of type LoadBalancer or with external IPs. Throws a usage error for a malformed one. */
export function readSourceServices(input: ImportInput): readonly SourceService[] {
  const nodeAddresses = new Set(input.objects.flatMap(listNodeAddresses))
  const serviceLbKeys = new Set(input.objects.flatMap((object) => getServiceLbKey(object) ?? []))

  return input.objects.filter(isExposedService).map((object) => {
    const parsed = parseService(object, { fillDefaults: true })
    if (!parsed.ok) {
      throw createUsageError(parsed.problems.map((problem) => formatInputProblem(input.locate(problem))).join('; '))
    }

    const { service } = parsed
    const root = SourceField.fromObject(object, input)
    if (service.type !== 'LoadBalancer') {
      return { service, root, addresses: [], tool: null, usesDhcp: false, hasRequest: false }
    }

    const requested = readRequestedAddresses(service, root, input)
    const held = readStatusAddresses(root)
    const usesDhcp = requested.some(isUnspecified)

    // A manifest that was never in a cluster has no status, so its Service is assumed to have what it requests.
    const isFromCluster = object.metadata.uid !== undefined || object.metadata.resourceVersion !== undefined
    const addresses = held.length > 0 || isFromCluster ? held : requested.filter((ip) => !isUnspecified(ip))

    // k3s ServiceLB need not mark its Services. It is recognized by its use of the nodes' own addresses, or by the
    // DaemonSet that it runs for each Service.
    const isOnNodes = held.length > 0 && held.every((ip) => nodeAddresses.has(formatIp(ip)))
    const markedTool = detectTool(service, object)
    const looksLikeServiceLb = isOnNodes && markedTool === null && requested.length === 0
    const hasServiceLbPods = serviceLbKeys.has(service.key) && (isOnNodes || markedTool === null)
    const isServiceLb = service.loadBalancerClass === null && (looksLikeServiceLb || hasServiceLbPods)

    const hasRequest = requested.length > 0 || REQUEST_ANNOTATIONS.some((key) => service.annotations[key])
    return { service, root, addresses, tool: isServiceLb ? 'k3s' : markedTool, usesDhcp, hasRequest }
  })
}

/** Returns whether an address is 0.0.0.0 or `::`, with which a Service asks kube-vip for a DHCP lease. */
function isUnspecified({ bits }: Ip): boolean {
  return bits === 0n
}

/** Reports whether an object is a Service of type LoadBalancer or with `externalIPs`. */
export function isExposedService({ kind, spec }: KubeObject): boolean {
  if (kind !== 'Service') return false
  const { type, externalIPs } = v.parse(ServiceSpecFields, spec)
  return type === 'LoadBalancer' || externalIPs.length > 0
}

function readStatusAddresses(root: SourceField): readonly Ip[] {
  const ingress = root.get('status', 'loadBalancer', 'ingress').getItems()
  return ingress.flatMap((entry) => {
    const ip = entry.get('ip')
    return ip.getString() === '' ? [] : ip.getIp()
  })
}

/**
 * Returns the addresses that a Service requests through MetalLB's annotation, or else through one of Cilium or
 * kube-vip, or else through spec.loadBalancerIP. An invalid address in MetalLB's annotation is always skipped.
 */
function readRequestedAddresses(service: Service, root: SourceField, input: ImportInput): readonly Ip[] {
  const key = REQUEST_ANNOTATIONS.find((name) => service.annotations[name])
  const field = key === undefined ? root.get('spec', 'loadBalancerIP') : root.get('metadata', 'annotations', key)
  const metallbRequest = getAnnotation(service, 'loadBalancerIPs')

  const texts = (metallbRequest || field.getString()).split(',').filter((text) => text.trim() !== '')
  const ips = texts.flatMap((text) => parseIp(text.trim()) ?? [])
  const areAllValid = ips.length === texts.length
  if (metallbRequest || areAllValid) return ips

  // Some address is invalid. In a file, that is an error, which `getIp` throws. In a cluster, one tenant's mistake must
  // not block the import, and the simulation reports it for that Service.
  return isFromFile(root.object, input) ? texts.map((text) => field.getIp(text)) : ips
}

function isFromFile(object: KubeObject, input: ImportInput): boolean {
  // `locate` adds the file to a problem if its object was read from one.
  const dummyProblem = { object: toObjectRef(object), field: '', code: '', message: '', transient: false }
  return input.locate({ ...dummyProblem, severity: 'error' }).file !== undefined
}

function detectTool({ annotations, labels, loadBalancerClass }: Service, object: KubeObject): ImportTool | null {
  const conditions = v.parse(LoadBalancerStatusFields, object['status']).conditions.map(({ type }) => type)
  const keys = [...Object.keys(annotations), loadBalancerClass ?? '']
  if (keys.some((key) => KUBE_VIP_KEY_PATTERN.test(key)) || labels['implementation'] === 'kube-vip') return 'kube-vip'

  const ciliumPattern = /^(?:lbipam\.cilium\.io\/|io\.cilium\/(?:lb-ipam|l2-announcer|bgp-control)|cilium\.io\/IPAM)/
  if ([...keys, ...conditions].some((key) => ciliumPattern.test(key))) return 'cilium'

  const hasK3sKey = Object.keys({ ...labels, ...annotations }).some((key) => key.startsWith(K3S_LABEL_PREFIX))
  return hasK3sKey ? 'k3s' : null
}

/** Returns the internal and external addresses of a Node in canonical form, and none for another kind. */
export function listNodeAddresses(object: KubeObject): readonly string[] {
  const entries = object.kind === 'Node' ? v.parse(NodeStatusFields, object['status']).addresses : []
  return entries.flatMap((entry) => parseIp(entry.address) ?? []).map(formatIp)
}

/** Returns the key of the Service for which k3s ServiceLB runs this DaemonSet, or null for any other object. */
export function getServiceLbKey({ kind, metadata }: KubeObject): string | null {
  const name = metadata.labels[`${K3S_LABEL_PREFIX}svcname`]
  if (kind !== 'DaemonSet' || !name) return null

  const namespace = metadata.labels[`${K3S_LABEL_PREFIX}svcnamespace`] ?? metadata.namespace
  return `${namespace}/${name}`
}
