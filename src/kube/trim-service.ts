// SPDX-License-Identifier: Apache-2.0
/** The parts of a Service and of an EndpointSlice that are kept. Tenants write both kinds, so every field is bounded. */
import { MOST_EXTERNAL_IPS } from '../lib/object.ts'
import { type Fields, fieldAt, isRecord, textAt } from '../lib/unchecked.ts'
import { copyString, type Limiter, measureJson } from './limiter.ts'

type FieldTrimmers = Readonly<Record<string, (value: unknown, limiter: Limiter) => unknown>>

/** A DNS subdomain (RFC 1123), such as the name of a Node. */
const MAX_NAME_CHARS = 253
/** A DNS subdomain, a slash and 63 characters. */
const MAX_CLASS_CHARS = 317
/** Kubernetes allows one cluster IP of each family. A third one is kept, so that an invalid list stays invalid. */
const MAX_FAMILIES = 3

const scalar = (value: unknown, limiter: Limiter) => limiter.scalar(value)
const perFamily = (value: unknown, limiter: Limiter) => limiter.list(value, MAX_FAMILIES)

/** Any other field of the spec is dropped, including those of future Kubernetes releases. */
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
  // The ranges are an allowlist, so the first ones admit fewer clients than all of them, and never more.
  loadBalancerSourceRanges: (value, limiter) =>
    limiter.list(value, 'spec.loadBalancerSourceRanges', (range) => limiter.scalar(stripPadding(range))),
  selector: trimSelector,
  ports: (value, limiter) =>
    limiter.list(value, 'spec.ports', (port) => limiter.record(port, ['protocol', 'port', 'targetPort', 'nodePort'])),
}

const SERVICE_STATUS: FieldTrimmers = { loadBalancer: trimLoadBalancer, conditions: trimConditions }

/** Returns `spec` and `status` of a Service. */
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

/** The API server accepts any amount of white space around a source range. */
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

/** The conditions of other programs are kept, because the controller writes them back together with ours. */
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
 * Keeps the node and the conditions of each endpoint. Only whether it has an address matters, not which one, so that the
 * result stays the same when Pods are replaced. An endpoint whose node name exceeds the limit is kept without a node, so
 * externalTrafficPolicy Local sends no traffic to it.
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

/** There are at most 27 valid combinations, and each is stored once. */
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
