// SPDX-License-Identifier: Apache-2.0
/** Builds the response of `metallb explain` for a Service, address, pool, BGP peer or node. */

import {
  EXPLAINED_KINDS,
  type ExplainedKind,
  type ExplainResponse,
  type ExplainStep,
} from '../../diagnostics/explain-response.ts'
import { adoptRootCause } from '../../diagnostics/merge-findings.ts'
import { type Finding, getAffectedObjectNames, needsAttention } from '../../findings/finding.ts'
import { findClosestMatch } from '../../lib/did-you-mean.ts'
import { formatList, getNames, quoteUserString } from '../../model/message-format.ts'
import type { Service } from '../../model/service/service.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { CachedService, OtherClassService } from '../service-cache.ts'
import { explainAddress, explainInvalidObject, explainNode, explainPeer, explainPool } from './explain-objects.ts'
import { explainNonLoadBalancer, explainOtherClassService } from './explain-other-class-service.ts'
import { explainService } from './explain-service.ts'
import type { ExplainContext, ExplainedObjectPool, ExplainInputs, Explanation } from './explain-types.ts'
import { buildStatusWithSymptoms } from './status-and-doctor-responses.ts'

export type ExplainQuery = Readonly<{ kind: string; name: string; nowMs: number }>

/**
 * Returns the `metallb explain` report for the named object. An unknown name does not throw: the response then suggests
 * what was probably meant.
 */
export async function explain(inputs: ExplainInputs, { kind, name, nowMs }: ExplainQuery): Promise<ExplainResponse> {
  const explainedKind = parseKind(kind)
  const { status, backends } =
    inputs.prebuiltStatus ?? (await buildStatusWithSymptoms({ ...inputs, leader: () => null, nowMs }))
  const context = { ...inputs, cluster: { ...inputs.cluster, backends }, status }
  const explanation = await buildExplanation(context, explainedKind, name)

  const common = { at: status.at, version: status.version, kind: explainedKind, name }
  const isNotFoundMessage = typeof explanation === 'string'
  if (isNotFoundMessage) return { ...common, found: false, ...EMPTY_RESPONSE, summary: explanation }

  const { concerns, network, ...rest } = explanation
  const concernedObjects = new Set(concerns)
  const findings = status.findings.filter((finding) => {
    const namesObject = finding.concerns?.some((label) => concernedObjects.has(label))
    return namesObject || (network && concernsPoolNetwork(finding, network))
  })

  const isUnhealthy = findings.some(needsAttention)
  return {
    ...common,
    found: true,
    ...adoptRootCause(rest, findings),
    steps: isUnhealthy ? rest.steps : clearFaults(rest.steps),
    isUnhealthy,
    findings,
  }
}

/**
 * Returns the Service that a query is about, whose endpoints and Pods must be among the facts, or null if there is
 * none.
 */
export function findExplainedService(view: ClusterView, { kind, name }: Omit<ExplainQuery, 'nowMs'>): Service | null {
  if (parseKind(kind) !== 'service') return null

  const entry = findService({ view }, name)
  return typeof entry === 'string' ? null : entry.service
}

function parseKind(kind: string): ExplainedKind {
  return EXPLAINED_KINDS.find((known) => known === kind) ?? 'service'
}

/** Makes every unfavorable fact neutral. Only the doctor checks decide whether something is a fault. */
function clearFaults(steps: readonly ExplainStep[]): readonly ExplainStep[] {
  return steps.map((step) => ({ ...step, facts: step.facts.map((fact) => ({ ...fact, ok: fact.ok || null })) }))
}

/**
 * Returns whether a finding names the pool that is being explained. If the finding is about nodes and `announcers` is
 * given, the finding must also name an announcing node.
 */
function concernsPoolNetwork(finding: Finding, { pool, announcers }: ExplainedObjectPool): boolean {
  if (pool === null || !finding.pools?.includes(pool)) return false
  const nodes = new Set(getAffectedObjectNames(finding, 'Node'))
  return nodes.size === 0 || (announcers?.some(({ node }) => nodes.has(node)) ?? true)
}

const EMPTY_RESPONSE = {
  isUnhealthy: true,
  findings: [],
  code: null,
  since: null,
  steps: [],
  history: [],
  remediation: null,
}

/** Returns the explanation of an object, or an error message if it does not exist. */
async function buildExplanation(
  context: ExplainContext,
  kind: ExplainedKind,
  name: string,
): Promise<Explanation | string> {
  const { model } = context.view.configuration

  switch (kind) {
    case 'service': {
      const entry = findService(context, name)
      if (typeof entry === 'string') return entry
      if (entry.service.type !== 'LoadBalancer') return explainNonLoadBalancer(entry.service)

      const isHandled = 'object' in entry
      if (isHandled) return await explainService(entry, context)
      return await explainOtherClassService(entry.service, context)
    }
    case 'address': {
      const ip = parseIp(name)
      return ip ? explainAddress(formatIp(ip), context) : `${quoteUserString(name)} is not an IP address`
    }
    case 'pool': {
      const pools = model?.pools ?? []
      const pool = pools.find((candidate) => candidate.name === name)
      if (pool) return explainPool(pool, context)
      return (
        explainInvalidObject({ kind: 'IPAddressPool', name }, context) ??
        formatNotFound('IPAddressPool', name, getNames(pools))
      )
    }
    case 'peer': {
      const peers = model?.peers ?? []
      const peer = peers.find((candidate) => candidate.name === name)
      if (peer) return explainPeer(peer, context)
      return (
        explainInvalidObject({ kind: 'BGPPeer', name }, context) ?? formatNotFound('BGPPeer', name, getNames(peers))
      )
    }
    case 'node': {
      const node = model?.nodes.get(name)
      return node ? explainNode(node, context) : formatNotFound('Node', name, [...(model?.nodes.keys() ?? [])])
    }
  }
}

/**
 * Finds a Service by `namespace/name`, or by name alone if that is unambiguous, preferring LoadBalancers. Returns an
 * error message if there is no single match.
 */
function findService(
  { view: { services } }: Pick<ExplainInputs, 'view'>,
  name: string,
): CachedService | OtherClassService | string {
  const loadBalancerKeys = [...services.values(), ...services.foreign.values()].flatMap(({ service }) =>
    service.type === 'LoadBalancer' ? service.key : [],
  )

  // A `name` that includes its namespace has no match here, and is looked up as it is.
  const filterByName = (candidates: readonly string[]) => candidates.filter((key) => key.endsWith(`/${name}`))
  let matches = filterByName(loadBalancerKeys)
  if (matches.length === 0) matches = filterByName(Array.from(services.values(), ({ service }) => service.key))

  const serviceKey = matches.length === 1 ? (matches[0] ?? '') : name
  const entry = services.get(serviceKey) ?? services.foreign.get(serviceKey)
  if (entry) return entry

  if (matches.length > 1) return `several Services have that name: ${formatList(matches.toSorted())}`

  const suggestions = name.includes('/') ? loadBalancerKeys : loadBalancerKeys.map(removeNamespace)
  return formatNotFound('Service of type LoadBalancer', name, suggestions)
}

function removeNamespace(key: string): string {
  return key.slice(key.indexOf('/') + 1)
}

function formatNotFound(what: string, name: string, names: readonly string[]): string {
  const none = `there is no ${what} with the name ${quoteUserString(name)}`
  const suggestion = findClosestMatch(name, names)
  if (suggestion !== undefined) return `${none}. Did you mean ${suggestion}?`
  return names.length === 0 ? none : `${none}. The cluster has ${formatList(names.toSorted())}`
}
