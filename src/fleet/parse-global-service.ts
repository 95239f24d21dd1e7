// SPDX-License-Identifier: Apache-2.0

import { parseIp } from '../lib/ip.ts'
import { type KubeObject, refOf } from '../lib/object.ts'
import { describeLimit, findTruncated } from '../lib/object-limits.ts'
import type { Problem } from '../lib/problem.ts'
import { reportDuplicates } from '../model/duplicates.ts'
import { parseDuration } from '../model/duration.ts'
import { ObjectProblems, Section } from '../model/read.ts'
import type { GlobalService, HealthCheck, HealthProbe } from './global-service.ts'
import { isName } from './report.ts'

/**
 * Error codes for conflicting or oversized fields of a GlobalService. A field that is invalid by itself has the code
 * `schema`.
 */
export const GLOBAL_SERVICE_CODES = [
  'missingClusters',
  'invalidHealthCheck',
  'invalidFailback',
  'invalidWeight',
  'invalidStrict',
  'objectTooLarge',
] as const

export type ParsedGlobalService =
  | Readonly<{ ok: true; service: GlobalService }>
  | Readonly<{ ok: false; problems: readonly Problem[] }>

/**
 * Validates a GlobalService from any source and applies the defaults. Enforces the rules of the CRD and additional
 * cross-field rules. Returns all problems if the object is invalid.
 */
export function parseGlobalService(object: KubeObject): ParsedGlobalService {
  const { namespace, name, creationTimestamp = '' } = object.metadata
  const flaws = new ObjectProblems(refOf(object))
  const truncated = findTruncated(object.metadata, 'spec', 'metadata.annotations')
  if (truncated) flaws.error('objectTooLarge', truncated, `${describeLimit(truncated)}; make that field smaller`)
  const spec = new Section(object.spec, 'spec', flaws)
  const policy = spec.oneOf('policy', ['all', 'failover', 'weighted']) ?? 'all'
  const members = spec.sections('clusters')
  const clusters = readClusters(members, flaws)
  const address = readAddress(spec)
  if (policy === 'failover' && clusters.length === 0) {
    const message = 'the policy failover needs the clusters in order of preference; list them here'
    flaws.error('missingClusters', 'spec.clusters', message)
  }
  const isStrict = spec.boolean('strict') ?? false
  if (isStrict && policy !== 'failover') {
    flaws.error('invalidStrict', 'spec.strict', `strict only works with policy: failover; the policy is ${policy}`)
  }
  const service = {
    namespace,
    name,
    createdMs: Date.parse(creationTimestamp) || 0,
    address,
    hostnames: readHostnames(spec, flaws),
    ttlSeconds: Math.round((readDuration(spec, 'ttl', { least: '1s', most: '24h' }) ?? 10_000) / 1000),
    clusters: clusters.length === 0 ? null : clusters,
    policy,
    weights: readWeights(members, { policy, address }, flaws),
    healthCheck: spec.has('healthCheck') ? readHealthCheck(spec.section('healthCheck'), flaws) : null,
    failbackMs: readFailback(spec, policy, flaws),
    isStrict,
  }
  return flaws.problems.length === 0 ? { ok: true, service } : { ok: false, problems: flaws.problems }
}

function readAddress(spec: Section): GlobalService['address'] {
  const text = spec.string('address')
  if (text === undefined) return null
  const ip = parseIp(text)
  if (!ip) spec.refuse('address', 'one IPv4 or IPv6 address, without a prefix length', text)
  return ip ?? null
}

function readClusters(members: readonly Section[], flaws: ObjectProblems): readonly string[] {
  const names = members.map((cluster) => {
    const name = cluster.string('name') ?? ''
    if (!isName(name))
      cluster.refuse('name', 'a name of at most 63 letters and digits, with "-", "_" and "." between them', name)
    return name
  })
  reportDuplicates(names, 'spec.clusters', { reporter: flaws, what: 'this cluster' })
  return names
}

/** Matches an RFC 1123 hostname, optionally with a leading wildcard label (RFC 4592). */
const HOSTNAME = /^(?=.{1,253}$)(?:\*\.)?(?:[a-z\d](?:[-a-z\d]{0,61}[a-z\d])?\.)+[a-z\d](?:[-a-z\d]{0,61}[a-z\d])?$/

/**
 * Maximum number of hostnames per GlobalService. It is limited because all GlobalServices of a zone share one DNS
 * server.
 */
const MOST_HOSTNAMES = 100

function readHostnames(spec: Section, flaws: ObjectProblems): readonly string[] {
  const names = spec.strings('hostnames').map((text) => text.toLowerCase())
  if (names.length > MOST_HOSTNAMES) {
    const message = `these are ${names.length} names, and a GlobalService has ${MOST_HOSTNAMES} at most; remove some`
    flaws.error('schema', 'spec.hostnames', message)
  }
  for (const [index, name] of names.entries()) {
    if (!HOSTNAME.test(name)) flaws.add(`spec.hostnames[${index}]`, 'a name such as shop.example.com', name)
  }
  reportDuplicates(names, 'spec.hostnames', { reporter: flaws, what: 'this name' })
  return names
}

const MOST_WEIGHT = 1000

function readWeights(
  members: readonly Section[],
  { policy, address }: Pick<GlobalService, 'policy' | 'address'>,
  flaws: ObjectProblems,
): GlobalService['weights'] {
  const weights = new Map<string, number>()
  for (const cluster of members) {
    const weight = cluster.integer('weight', { least: 0, most: MOST_WEIGHT })
    if (weight !== undefined) weights.set(cluster.string('name') ?? '', weight)
  }
  const wrong = (field: string, message: string) => flaws.error('invalidWeight', field, message)
  if (policy !== 'weighted' && weights.size > 0) {
    wrong('spec.clusters', `a weight only counts with policy: weighted; the policy is ${policy}`)
  }
  if (policy === 'weighted' && address) {
    wrong(
      'spec.address',
      'routers cannot share one address by weight; remove it, so that each cluster has its own, and set hostnames',
    )
  }
  return weights
}

const TIMES = { least: 1, most: 100 }

function readHealthCheck(section: Section, flaws: ObjectProblems): HealthCheck {
  const [http, tcp] = [section.has('http'), section.has('tcp')]
  if (http === tcp) {
    const message = http
      ? 'http and tcp are both set; remove one of the two'
      : 'neither http nor tcp is set; add one of the two, such as http: {path: /health}'
    flaws.error('invalidHealthCheck', 'spec.healthCheck', message)
  }
  return {
    probe: http
      ? readHttp(section.section('http'))
      : { type: 'tcp', port: section.section('tcp').port('port') ?? null },
    intervalMs: readDuration(section, 'interval', { least: '1s', most: '1h' }) ?? 5000,
    timeoutMs: readDuration(section, 'timeout', { least: '100ms', most: '1m' }) ?? 1000,
    passes: section.integer('passes', TIMES) ?? 2,
    fails: section.integer('fails', TIMES) ?? 3,
  }
}

const HOST = /^[a-zA-Z\d][-.a-zA-Z\d]{0,252}$/

function readHttp(http: Section): HealthProbe {
  const path = http.string('path') ?? '/'
  if (!/^\/[!-~]*$/.test(path)) http.refuse('path', 'a path that starts with "/" and has no spaces', path)
  const host = http.string('host') ?? null
  if (host !== null && !HOST.test(host)) http.refuse('host', 'a name such as shop.example.com, without a port', host)
  const type = http.oneOf('scheme', ['HTTP', 'HTTPS']) === 'HTTPS' ? 'https' : 'http'
  return { type, path, host, port: http.port('port') ?? null }
}

type Durations = Readonly<{ least: string; most: string }>

/**
 * Returns a duration field in milliseconds, or undefined if it is unset or invalid. Reports an error for an invalid or
 * out-of-range value.
 */
function readDuration(section: Section, key: string, { least, most }: Durations): number | undefined {
  const text = section.string(key)
  const ms = parseDuration(text ?? '') ?? NaN
  const isInRange = ms >= (parseDuration(least) ?? 0) && ms <= (parseDuration(most) ?? 0)
  if (text !== undefined && !isInRange) section.refuse(key, `a duration from ${least} to ${most}`, text)
  return isInRange ? ms : undefined
}

function readFailback(
  spec: Section,
  policy: GlobalService['policy'],
  flaws: ObjectProblems,
): GlobalService['failbackMs'] {
  const text = spec.string('failback') ?? 'immediate'
  if (text === 'immediate') return 0
  const ms = text === 'manual' ? text : (parseDuration(text) ?? 0)
  if (ms !== 'manual' && ms <= 0) spec.refuse('failback', 'immediate, manual, or a duration such as 5m', text)
  const lacking = policy === 'failover' ? (spec.has('healthCheck') ? null : 'a healthCheck') : 'the policy failover'
  if (lacking !== null) {
    const message = `only immediate works without ${lacking}; add that, or remove failback`
    flaws.error('invalidFailback', 'spec.failback', message)
  }
  return ms
}
