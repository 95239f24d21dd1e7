// SPDX-License-Identifier: Apache-2.0
/**
 * Recognizes the NetworkPolicies (networking.k8s.io/v1) that reject a data path probe on purpose, because they admit only
 * clients outside the cluster.
 */
import type {
  V1IPBlock,
  V1LabelSelector,
  V1NetworkPolicy,
  V1NetworkPolicyPeer,
  V1NetworkPolicyPort,
} from '@kubernetes/client-node'
import type { Json } from '../../lib/kube-json.ts'
import { type LabelRequirement, type Labels, matchesSelector } from '../../model/label-selector.ts'
import type { Ip } from '../../net/ip.ts'
import { isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'

/** A probe as the Pods of a Service see it. */
export type ProbedConnection = Readonly<{
  /** The Service's selector. The Pods have at least these labels. */
  podLabels: Labels
  targetPort: number | string
  /** The addresses that the probe may have had as its source, all of one IP family. */
  sources: readonly Ip[]
}>

const OPERATORS = ['In', 'NotIn', 'Exists', 'DoesNotExist'] as const

/**
 * Whom the policies of a namespace admit to a port. With `outsideOnly`, `policy` admits an `ipBlock` and no policy admits
 * the probe. With `noClients`, they admit at most Pods. `inconclusive` includes that no policy applies.
 */
export type PolicyVerdict =
  | Readonly<{ type: 'outsideOnly'; policy: string }>
  | Readonly<{ type: 'noClients' | 'inconclusive' }>

/** Evaluates the NetworkPolicies of a Service's namespace for one probe. */
export function evaluateNetworkPolicies(
  policies: readonly Json<V1NetworkPolicy>[],
  connection: ProbedConnection,
): PolicyVerdict {
  const { podLabels, targetPort, sources } = connection
  const selections = policies.filter(restrictsIngress).map((policy) => ({
    policy,
    selection: matchPodSelector(policy.spec?.podSelector, podLabels),
  }))
  if (sources.length === 0 || !selections.some(({ selection }) => selection === 'yes')) return { type: 'inconclusive' }
  const rules = selections.flatMap(({ policy, selection }) =>
    (selection === 'no' ? [] : (policy.spec?.ingress ?? []))
      .filter((rule) => mayAdmitPort(rule.ports ?? [], targetPort))
      .map((rule) => ({
        name: policy.metadata?.name ?? '',
        selection,
        peers: rule.from ?? [],
      })),
  )
  const admitsProbe = (peer: Json<V1NetworkPolicyPeer>) => sources.some((source) => isInIpBlock(peer.ipBlock, source))
  if (rules.some(({ peers }) => peers.length === 0 || peers.some(admitsProbe))) return { type: 'inconclusive' }
  const admitsClients = (peer: Json<V1NetworkPolicyPeer>) =>
    parseCidr(peer.ipBlock?.cidr ?? '')?.family === sources[0]?.family
  const forClients = rules.filter(({ peers }) => peers.some(admitsClients))
  const policy = forClients.find(({ selection }) => selection === 'yes')?.name
  if (policy !== undefined) return { type: 'outsideOnly', policy }
  return { type: forClients.length > 0 ? 'inconclusive' : 'noClients' }
}

function restrictsIngress(policy: Json<V1NetworkPolicy>): boolean {
  const types = policy.spec?.policyTypes ?? []
  return types.length === 0 || types.includes('Ingress')
}

/** The result is `maybe` if it depends on labels that are not known. */
function matchPodSelector(selector: Json<V1LabelSelector> | undefined, labels: Labels): 'yes' | 'no' | 'maybe' {
  const requirements = [
    ...Object.entries(selector?.matchLabels ?? {}).map(
      ([key, value]): LabelRequirement => ({ key, operator: 'In', values: [value] }),
    ),
    ...(selector?.matchExpressions ?? []).map(
      (expression): LabelRequirement => ({
        key: expression.key,
        operator: OPERATORS.find((known) => known === expression.operator) ?? 'In',
        values: expression.values ?? [],
      }),
    ),
  ]
  const known = requirements.filter(({ key }) => Object.hasOwn(labels, key))
  if (!matchesSelector({ requirements: known }, labels)) return 'no'
  return known.length === requirements.length ? 'yes' : 'maybe'
}

/** A name and a number may be the same port, which only the Pods define. */
function mayAdmitPort(ports: readonly Json<V1NetworkPolicyPort>[], targetPort: number | string): boolean {
  const matches = (entry: Json<V1NetworkPolicyPort>) => {
    if ((entry.protocol || 'TCP') !== 'TCP') return false
    const port = entry.port
    if (typeof port !== 'number' || typeof targetPort !== 'number')
      return typeof port !== typeof targetPort || port === targetPort
    return targetPort >= port && targetPort <= (entry.endPort ?? port)
  }
  return ports.length === 0 || ports.some(matches)
}

function isInIpBlock(block: Json<V1IPBlock> | undefined, ip: Ip): boolean {
  const contains = (text: string) => {
    const cidr = parseCidr(text)
    return cidr !== undefined && isIpInCidrPrefix(cidr, ip)
  }
  return contains(block?.cidr ?? '') && !block?.except?.some(contains)
}
