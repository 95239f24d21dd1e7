// SPDX-License-Identifier: Apache-2.0
/** Builds the Pods and statuses of control-plane speakers. */
import type { ControlPlaneStatus } from '../../../src/features/control-plane/status.ts'

export const VIP = '192.0.2.1'

/** Builds the status of a node in a healthy cluster of cp-1 and cp-2, of which cp-1 owns the VIP. */
export function buildControlPlaneStatus(node: string, overrides: Partial<ControlPlaneStatus> = {}): ControlPlaneStatus {
  const members = [1, 2].map((number) => ({ node: `cp-${number}`, address: `192.0.2.10${number}` }))
  const backends = members.map((member) => ({ ...member, state: 'Ready', isSelected: member.node === node }) as const)
  const common = { version: '1', address: VIP, ports: ['6443'], phase: 'Active', owner: 'cp-1' } as const
  return { ...common, node, members, backends, problems: [], interfaceWithVip: '', ...overrides }
}

/** Builds the mirror Pod of a control-plane speaker, without a status. */
export function buildControlPlanePod(node: string, args: readonly string[], namespace = 'kube-system') {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      namespace,
      name: `metallb-control-plane-${node}`,
      labels: { 'app.kubernetes.io/name': 'metallb-control-plane' },
      annotations: { 'kubernetes.io/config.mirror': 'hash' },
    },
    spec: {
      nodeName: node,
      containers: [{ name: 'speaker', image: 'none', command: ['/metallb', 'control-plane-speaker'], args }],
    },
  }
}
