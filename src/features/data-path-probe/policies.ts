// SPDX-License-Identifier: Apache-2.0
/** Evaluates whether NetworkPolicies (networking.k8s.io/v1) explain a failed probe, and whom they admit instead. */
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

type Peer = Json<V1NetworkPolicyPeer>
/** `maybe` depends on something that only the Pods define. */
type Match = 'yes' | 'no' | 'maybe'

const OPERATORS = ['In', 'NotIn', 'Exists', 'DoesNotExist'] as const

/**
 * What the policies of a namespace do to the connections to a port.
 * - `ruledOut`: none selects the Pods, or they admit all sources.
 * - `outsideOnly`: `policy` admits an `ipBlock`, and no policy admits the probe.
 * - `noClients`: `policy` selects the Pods, and the policies admit at most Pods.
 * - `possible`: `policy` may block the probe. That depends on the Pods' other labels or port names, or on the network
 *   plugin: masquerading may change the source, and for Cilium an `ipBlock` matches no node.
 */
export type PolicyVerdict = Readonly<
  { type: 'outsideOnly' | 'noClients' | 'possible'; policy: string } | { type: 'ruledOut'; policy?: never }
>

/**
 * Evaluates the NetworkPolicies of a Service's namespace for one probe. Policies are additive: a connection is admitted
 * if any policy that selects the Pods admits it, and a rule with an empty `from` admits every source.
 *
 * Only the labels in the Service's selector are known, so a policy may select the Pods certainly or only possibly.
 */
export function evaluateNetworkPolicies(
  policies: readonly Json<V1NetworkPolicy>[],
  { podLabels, targetPort, sources }: ProbedConnection,
): PolicyVerdict {
  // The policies that may select the Pods, each with those of its rules that may apply to the port.
  const candidates = policies.filter(restrictsIngress).flatMap(({ metadata, spec }) => {
    const selection = matchPodSelector(spec?.podSelector, podLabels)
    if (selection === 'no') return []

    const rules = (spec?.ingress ?? []).flatMap(({ ports = [], from = [] }) => {
      const portMatch = matchPort(ports, targetPort)
      return portMatch === 'no' ? [] : { portMatch, from }
    })
    const admitsAll = rules.some(({ portMatch, from }) => portMatch === 'yes' && from.length === 0)
    return { name: metadata?.name ?? '', certainlySelects: selection === 'yes', admitsAll, rules }
  })

  // The suspect is a policy that restricts the sources, preferably one that certainly selects the Pods.
  const selecting = candidates.filter(({ certainlySelects }) => certainlySelects)
  const suspect = [...selecting, ...candidates].find(({ admitsAll }) => !admitsAll)
  if (!suspect || selecting.some(({ admitsAll }) => admitsAll)) return { type: 'ruledOut' }

  const admitsProbe = ({ ipBlock }: Peer) => sources.some((source) => isInIpBlock(ipBlock, source))
  const mayAdmitProbe = candidates.some(({ rules }) =>
    rules.some(({ from }) => from.length === 0 || from.some(admitsProbe)),
  )
  const possible = { type: 'possible', policy: suspect.name } as const
  if (!suspect.certainlySelects || sources.length === 0 || mayAdmitProbe) return possible

  // The probe is certainly blocked. Outside clients get through only if a rule has an ipBlock of the same IP family.
  const admitsClients = ({ ipBlock }: Peer) => parseCidr(ipBlock?.cidr ?? '')?.family === sources[0]?.family
  const admittingClients = candidates.filter(({ rules }) => rules.some(({ from }) => from.some(admitsClients)))
  if (admittingClients.length === 0) return { type: 'noClients', policy: suspect.name }

  const certainlyAdmitting = admittingClients.find(({ certainlySelects }) => certainlySelects)
  return certainlyAdmitting ? { type: 'outsideOnly', policy: certainlyAdmitting.name } : possible
}

function restrictsIngress(policy: Json<V1NetworkPolicy>): boolean {
  const types = policy.spec?.policyTypes ?? []
  return types.length === 0 || types.includes('Ingress')
}

/** `labels` are only some of the Pods' labels, so a requirement on any other key cannot be decided and gives `maybe`. */
function matchPodSelector(selector: Json<V1LabelSelector> | undefined, labels: Labels): Match {
  const fromLabels = Object.entries(selector?.matchLabels ?? {}).map(
    ([key, value]): LabelRequirement => ({ key, operator: 'In', values: [value] }),
  )
  const fromExpressions = (selector?.matchExpressions ?? []).map(
    (expression): LabelRequirement => ({
      key: expression.key,
      operator: OPERATORS.find((known) => known === expression.operator) ?? 'In',
      values: expression.values ?? [],
    }),
  )
  const requirements = [...fromLabels, ...fromExpressions]

  const decidable = requirements.filter(({ key }) => Object.hasOwn(labels, key))
  if (!matchesSelector({ requirements: decidable }, labels)) return 'no'
  return decidable.length === requirements.length ? 'yes' : 'maybe'
}

/** Returns `maybe` if one side has a port name and the other a number, because the two may be the same port. */
function matchPort(ports: readonly Json<V1NetworkPolicyPort>[], targetPort: number | string): Match {
  const tcp = ports.filter(({ protocol }) => (protocol || 'TCP') === 'TCP')
  const matches = ({ port, endPort }: Json<V1NetworkPolicyPort>) => {
    // An entry without a port applies to all ports, so it is treated as if it named `targetPort`.
    const firstPort = port === undefined ? targetPort : port
    if (typeof firstPort !== 'number' || typeof targetPort !== 'number') return firstPort === targetPort

    return targetPort >= firstPort && targetPort <= (endPort ?? firstPort)
  }

  if (ports.length === 0 || tcp.some(matches)) return 'yes'
  return tcp.some(({ port }) => typeof port !== typeof targetPort) ? 'maybe' : 'no'
}

function isInIpBlock(block: Json<V1IPBlock> | undefined, ip: Ip): boolean {
  const contains = (text: string) => {
    const cidr = parseCidr(text)
    return cidr !== undefined && isIpInCidrPrefix(cidr, ip)
  }
  return contains(block?.cidr ?? '') && !block?.except?.some(contains)
}
