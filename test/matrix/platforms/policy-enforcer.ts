// SPDX-License-Identifier: Apache-2.0
/**
 * Emulates a network plugin that enforces NetworkPolicies in the forward hook of a node, and thus before masquerading. It
 * knows only what the tests use: IPv4, numbered TCP ports, and peers that are an `ipBlock`.
 */
import assert from 'node:assert/strict'
import type { V1NetworkPolicy, V1NetworkPolicyPeer, V1NetworkPolicyPort } from '@kubernetes/client-node'
import type { Json } from '../../../src/lib/kube-json.ts'
import { replaceTable } from './doctor-fixture.ts'

export type Policy = Json<V1NetworkPolicy>
export type EnforcedPod = Readonly<{ namespace: string; labels: Readonly<Record<string, string>>; ip: string }>

type Rule = Readonly<{ peers: readonly Json<V1NetworkPolicyPeer>[]; ports: readonly Json<V1NetworkPolicyPort>[] }>

const DIRECTIONS = [
  { type: 'Ingress', pod: 'daddr', peer: 'saddr' },
  { type: 'Egress', pod: 'saddr', peer: 'daddr' },
] as const

/** Replaces the rules. Calico and Cilium drop what no policy admits, and k3s rejects it. */
export async function enforcePolicies(
  policies: readonly Policy[],
  pods: readonly EnforcedPod[],
  action: 'drop' | 'reject',
  node = 'node-1',
): Promise<void> {
  const deny = action === 'drop' ? 'drop' : 'meta l4proto tcp reject with tcp reset'
  const chains = DIRECTIONS.map(({ type, pod: podField, peer: peerField }) => {
    const lines = pods.flatMap((pod) => {
      const selecting = policies.filter((policy) => selectsPod(policy, pod) && policy.spec?.policyTypes?.includes(type))
      const admitted = selecting.flatMap((policy) => listRules(policy, type)).map((rule) => renderRule(rule, peerField))
      return selecting.length === 0 ? [] : [...admitted, deny].map((line) => `ip ${podField} ${pod.ip} ${line}`)
    })
    return `chain ${type} { type filter hook forward priority 0\nct state established,related accept\n${lines.join('\n')}\n}`
  })
  await replaceTable('policies', chains.join('\n'), node)
}

function selectsPod({ metadata, spec }: Policy, { namespace, labels }: EnforcedPod): boolean {
  const { matchLabels = {}, matchExpressions = [] } = spec?.podSelector ?? {}
  return (
    metadata?.namespace === namespace &&
    Object.entries(matchLabels).every(([key, value]) => labels[key] === value) &&
    matchExpressions.every(({ key, operator, values = [] }) => {
      assert.equal(operator, 'NotIn')
      return !values.includes(labels[key] ?? '')
    })
  )
}

function listRules({ spec }: Policy, type: 'Ingress' | 'Egress'): readonly Rule[] {
  return type === 'Ingress'
    ? (spec?.ingress ?? []).map(({ from = [], ports = [] }) => ({ peers: from, ports }))
    : (spec?.egress ?? []).map(({ to = [], ports = [] }) => ({ peers: to, ports }))
}

function renderRule({ peers, ports }: Rule, peerField: string): string {
  const cidrs = peers.map(({ ipBlock }) => ipBlock?.cidr ?? assert.fail('only an ipBlock is emulated'))
  const addressMatch = peers.length === 0 ? '' : `ip ${peerField} { ${cidrs.join()} }`
  const portMatch = ports.length === 0 ? '' : `tcp dport { ${ports.map(({ port }) => port).join()} }`
  return `${addressMatch} ${portMatch} accept`
}
