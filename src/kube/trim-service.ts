// SPDX-License-Identifier: Apache-2.0
/**
 * Cache transforms for Services and EndpointSlices. Tenants write both kinds, so every cached field is bounded in size.
 */
import { MOST_EXTERNAL_IPS } from '../lib/object.ts'
import { type Fields, fieldAt, isRecord, textAt } from '../lib/unchecked.ts'
import { copyString, type Limiter, measureJson } from './limiter.ts'

type FieldTrimmers = Readonly<Record<string, (value: unknown, limiter: Limiter) => unknown>>

/** Maximum length of a DNS subdomain (RFC 1123), such as a Node name. */
const MAX_NAME_CHARS = 253
/** Maximum length of loadBalancerClass: a DNS subdomain, a slash and 63 characters. */
const MAX_CLASS_CHARS = 317
/**
 * Maximum number of cached entries of a per-family list. Kubernetes allows two; a third is kept so that an invalid list
 * stays invalid.
 */
const MAX_FAMILIES = 3

const scalar = (value: unknown, limiter: Limiter) => limiter.scalar(value)
const perFamily = (value: unknown, limiter: Limiter) => limiter.list(value, MAX_FAMILIES)

/** The cached fields of a Service spec. All other fields are dropped, including those of future Kubernetes releases. */
const SERVICE_SPEC: FieldTrimmers = {
  type: scalar,
  clusterIP: scalar,
  clusterIPs: perFamily,
  ipFamilies: perFamily,
  ipFamilyPolicy: scalar,
  externalTrafficPolicy: scalar,
  healthCheckNodePort: scalar,
  loadBalancerIP: scalar,
  loadBalancerClass: (value, limiter) => limiter.scalar(value, MAX_CLASS_CHARS),
  externalIPs: (value, limiter) => limiter.list(value, MOST_EXTERNAL_IPS),
  // The ranges are an allowlist, so truncating them can only admit fewer clients, never more.
  loadBalancerSourceRanges: (value, limiter) =>
    limiter.list(value, 'spec.loadBalancerSourceRanges', (range) => limiter.scalar(stripPadding(range))),
  selector: trimSelector,
  ports: (value, limiter) =>
    limiter.list(value, 'spec.ports', (port) => limiter.record(port, ['protocol', 'port', 'targetPort', 'nodePort'])),
}

const SERVICE_STATUS: FieldTrimmers = { loadBalancer: trimLoadBalancer, conditions: trimConditions }

/** Returns the `spec` and `status` of a Service, reduced to the cached fields and bounded in size. */
export function trimService({ spec, status }: Fields, limiter: Limiter): Fields {
  return {
    spec: trimFields(spec, SERVICE_SPEC, limiter),
    ...(status !== undefined && { status: trimFields(status, SERVICE_STATUS, limiter) }),
  }
}

function trimFields(section: unknown, trimmers: FieldTrimmers, limiter: Limiter): unknown {
  if (!isRecord(section)) return limiter.scalar(section)
  const known = Object.keys(section).filter((key) => Object.hasOwn(trimmers, key))
  return Object.fromEntries(known.map((key) => [key, trimmers[key]?.(section[key], limiter)]))
}

/** Trims whitespace from a source range, because the API server accepts any amount of it. */
function stripPadding(range: unknown): unknown {
  return typeof range === 'string' && range.trim() !== range ? copyString(range.trim()) : range
}

function trimSelector(selector: unknown, limiter: Limiter): unknown {
  if (!isRecord(selector)) return limiter.scalar(selector)
  return shareValues(limiter.allOrNone('spec.selector', Object.entries(selector)), limiter)
}

function trimLoadBalancer(loadBalancer: unknown, limiter: Limiter): unknown {
  if (limiter.fits('status.loadBalancer', { chars: measureJson(loadBalancer) })) return loadBalancer
  const ingress = fieldAt(loadBalancer, 'ingress')
  return { ingress: limiter.list(ingress, 'status.loadBalancer.ingress', (entry) => limiter.record(entry, ['ip'])) }
}

function isOurs(condition: unknown): boolean {
  return textAt(condition, 'type').startsWith('metallb.io/')
}

/**
 * Bounds the conditions of a Service. Those of other controllers are kept, because they are written back together with
 * MetalLB's.
 */
function trimConditions(conditions: unknown, limiter: Limiter): unknown {
  if (!Array.isArray(conditions)) return limiter.scalar(conditions)
  const chosen = limiter.choose<unknown>('status.conditions', conditions, { measure: measureJson, isOurs })
  if (chosen.length < conditions.length) limiter.mark('status.conditions')
  return chosen.map((one) => (isRecord(one) ? shareValues(Object.entries(one), limiter) : one))
}

function shareValues(entries: readonly (readonly [string, unknown])[], { strings }: Limiter): Fields {
  return Object.fromEntries(entries.map(([key, value]) => [key, strings.share(value)]))
}

const SOME_ADDRESS: readonly string[] = Object.freeze([''])

/**
 * Reduces an EndpointSlice to the node name and conditions of each endpoint. Addresses are replaced by a placeholder,
 * because only their presence matters and the result then stays equal when Pods are replaced. An endpoint whose node
 * name exceeds the limit is kept without a node, so externalTrafficPolicy Local sends no traffic to it.
 */
export function trimEndpointSlice({ endpoints }: Fields, limiter: Limiter): Fields {
  const nodes = new Set<unknown>()
  let chars = 0
  const admitNode = (name: unknown): boolean => {
    if (typeof name !== 'string' || nodes.has(name)) return true
    if (!limiter.fits('endpoints', { chars: chars + name.length })) return false
    nodes.add(name)
    chars += name.length
    return true
  }
  const trimEndpoint = (endpoint: unknown): unknown => {
    if (!isRecord(endpoint)) return limiter.scalar(endpoint)
    const { conditions, addresses } = endpoint
    const nodeName = limiter.scalar(endpoint['nodeName'], MAX_NAME_CHARS)
    return {
      ...(nodeName !== undefined && admitNode(nodeName) && { nodeName }),
      ...(conditions !== undefined && { conditions: shareConditions(conditions, limiter) }),
      addresses: Array.isArray(addresses) && addresses.length > 0 ? SOME_ADDRESS : [],
    }
  }
  return { endpoints: limiter.list(endpoints, 'endpoints', trimEndpoint) }
}

const ENDPOINT_CONDITIONS = ['ready', 'serving', 'terminating']
const SHARED_CONDITIONS = new Map<string, unknown>()

/**
 * Returns a shared object for the conditions of an endpoint. There are at most 27 valid combinations, and each is
 * stored once.
 */
function shareConditions(conditions: unknown, limiter: Limiter): unknown {
  if (!isRecord(conditions)) return limiter.scalar(conditions)
  const values = ENDPOINT_CONDITIONS.map((name) => conditions[name])
  if (!values.every((value) => value === undefined || typeof value === 'boolean'))
    return limiter.record(conditions, ENDPOINT_CONDITIONS)
  const key = values.join()
  if (!SHARED_CONDITIONS.has(key))
    SHARED_CONDITIONS.set(key, Object.freeze(limiter.record(conditions, ENDPOINT_CONDITIONS)))
  return SHARED_CONDITIONS.get(key)
}
