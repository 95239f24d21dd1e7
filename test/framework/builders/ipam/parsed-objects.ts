// SPDX-License-Identifier: Apache-2.0
/** Builders of parsed pools, Services and reservations for allocation tests and benchmarks. */
import assert from 'node:assert/strict'
import type { ConvergeResult } from '../../../../src/ipam/converge-service.ts'
import { ALLOCATED_FROM_POOL_ANNOTATION } from '../../../../src/ipam/converge-service.ts'
import type { Selector } from '../../../../src/model/label-selector.ts'
import type { AddressBlock, Pool, ServiceAllocation } from '../../../../src/model/pool/pool.ts'
import type { Reservation } from '../../../../src/model/pool/reservation.ts'
import type { Service } from '../../../../src/model/service/service.ts'
import { parseIp } from '../../../../src/net/ip.ts'
import { convertCidrToRange, type IpRange, parseCidr } from '../../../../src/net/prefix.ts'

/** Builds a parsed pool from space-separated entries such as `192.0.2.0/28` or `192.0.2.1-192.0.2.9`. */
export function buildPool(name: string, addresses: string, fields: Partial<Pool> = {}): Pool {
  const blocks = addresses === '' ? [] : addresses.split(' ').map(parseBlock)
  const defaults = {
    autoAssign: true,
    avoidBuggyIps: false,
    allowExternalIps: false,
    announceClasses: [],
    gateways: {},
  }
  return { name, labels: {}, blocks, ...defaults, allocation: null, ...fields }
}

function parseBlock(text: string): AddressBlock {
  return { text, range: text.includes('/') ? parseCidrRange(text) : parseDashRange(text) }
}

function parseCidrRange(text: string): IpRange {
  const cidr = parseCidr(text)
  assert(cidr, text)
  return convertCidrToRange(cidr)
}

function parseDashRange(text: string): IpRange {
  const [first, last] = text.split('-').map((end) => parseIp(end))
  assert(first && last && first.family === last.family, text)
  return { family: first.family, first: first.bits, last: last.bits }
}

/** Returns the pool fields for a serviceAllocation with this priority, these namespaces and these selectors. */
export function withServiceAllocation({ priority = 0, namespaces, selectors = [] }: ServiceAllocationFields): {
  allocation: ServiceAllocation
} {
  return { allocation: { priority, namespaces: namespaces ? new Set(namespaces) : null, serviceSelectors: selectors } }
}

type ServiceAllocationFields = Readonly<{
  priority?: number
  namespaces?: readonly string[]
  selectors?: readonly Selector[]
}>

export function buildLabelSelector(key: string, ...values: string[]): Selector {
  return { requirements: [{ key, operator: 'In', values }] }
}

/**
 * Builds a parsed LoadBalancer Service with one IPv4 cluster IP and port TCP/80. `key` is `name` or `namespace/name`.
 */
export function buildService(key: string, fields: Partial<Service> = {}): Service {
  // The parts are reversed because the optional one, the namespace, comes first.
  const [name = '', namespace = 'default'] = key.split('/').toReversed()

  return {
    key: `${namespace}/${name}`,
    namespace,
    name,
    labels: {},
    annotations: {},
    createdMs: 0,
    version: '',
    type: 'LoadBalancer',
    loadBalancerClass: null,
    ipFamilyPolicy: 'SingleStack',
    ipFamilies: [],
    clusterFamilies: ['ipv4'],
    headless: false,
    externalTrafficPolicy: 'Cluster',
    podSelector: {},
    ports: [{ protocol: 'TCP', port: 80 }],
    loadBalancerIp: '',
    externalIps: [],
    healthCheckNodePort: null,
    ingress: [],
    ...fields,
  }
}

/** Builds a parsed AddressReservation for these space-separated addresses. */
export function buildReservation(name: string, addresses: string, fields: Partial<Reservation> = {}): Reservation {
  const defaults = { createdMs: 0, pool: '', namespaces: [], service: '', takeFrom: '', moveId: '', error: null }
  const history = { movedFrom: '', movedTo: '', boundServices: [] }
  return { name, addresses: addresses === '' ? [] : addresses.split(' '), ...defaults, ...history, ...fields }
}

export const PREFER_DUAL_STACK = { clusterFamilies: ['ipv4', 'ipv6'], ipFamilyPolicy: 'PreferDualStack' } as const
export const REQUIRE_DUAL_STACK = { ...PREFER_DUAL_STACK, ipFamilyPolicy: 'RequireDualStack' } as const
export const IPV6_ONLY = { clusterFamilies: ['ipv6'], ipFamilies: ['ipv6'] } as const

export function withMetallbAnnotations(annotations: Readonly<Record<string, string>>): {
  annotations: Service['annotations']
} {
  return {
    annotations: Object.fromEntries(Object.entries(annotations).map(([key, value]) => [`metallb.io/${key}`, value])),
  }
}

export function withIngressIps(...ips: string[]): { ingress: Service['ingress'] } {
  return { ingress: ips.map((ip) => ({ ip })) }
}

export function withPorts(...texts: string[]): { ports: Service['ports'] } {
  return {
    ports: texts.map((text) => {
      const [protocol = '', port] = text.split('/')
      return { protocol, port: Number(port) }
    }),
  }
}

/** Returns the Service as it is after the allocation has been written to its status and pool annotation. */
export function applyAllocationToService(before: Service, { allocation }: Pick<ConvergeResult, 'allocation'>): Service {
  const { [ALLOCATED_FROM_POOL_ANNOTATION]: _, ...annotations } = before.annotations
  return {
    ...before,
    ingress: (allocation?.ips ?? []).map((ip) => ({ ip })),
    annotations: allocation ? { ...annotations, [ALLOCATED_FROM_POOL_ANNOTATION]: allocation.pool } : annotations,
  }
}
