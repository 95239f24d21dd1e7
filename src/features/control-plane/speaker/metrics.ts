// SPDX-License-Identifier: Apache-2.0
/** Registers the metrics of the control-plane speaker. docs/reference/metrics.md describes them. */

import type { MetricRegistry } from '../../../lib/metric-registry.ts'
import { BACKEND_STATES } from '../../../model/node/control-plane.ts'
import { CONTROL_PLANE_PROBLEM_CODES, type ControlPlaneStatus } from '../status.ts'

export type ControlPlaneMetricSources = Readonly<{
  readStatus(): ControlPlaneStatus
  readCounters(): Readonly<{ changes: number; resets: number; proxyConnections: number }>
}>

type VipMetric = Readonly<{
  type: 'gauge' | 'counter'
  name: string
  help: string
  read(status: ControlPlaneStatus, counters: ReturnType<ControlPlaneMetricSources['readCounters']>): number
}>

/** The metrics whose only label is the VIP. */
const VIP_METRICS: readonly VipMetric[] = [
  {
    type: 'gauge',
    name: 'metallb_control_plane_owner',
    help: 'Whether this node answers ARP or NDP for the VIP of the API server.',
    read: ({ owner, node }) => Number(owner === node),
  },
  {
    type: 'gauge',
    name: 'metallb_control_plane_active',
    help: 'Whether this node forwards connections to the VIP and takes part in the election.',
    read: ({ phase }) => Number(phase === 'Active'),
  },
  {
    type: 'gauge',
    name: 'metallb_control_plane_members',
    help: 'Live members of the control-plane memberlist, including this node.',
    read: ({ members }) => members.length,
  },
  {
    type: 'gauge',
    name: 'metallb_control_plane_proxy_connections',
    help: 'Open connections through this node’s proxy to the API servers of other nodes.',
    read: (_, { proxyConnections }) => proxyConnections,
  },
  {
    type: 'counter',
    name: 'metallb_control_plane_backend_changes_total',
    help: 'Times that this node has selected another API server.',
    read: (_, { changes }) => changes,
  },
  {
    type: 'counter',
    name: 'metallb_control_plane_backend_resets_total',
    help: 'Times that this node has reset its connections to a failed API server.',
    read: (_, { resets }) => resets,
  },
]

export function registerControlPlaneMetrics(
  metrics: MetricRegistry,
  { readStatus, readCounters }: ControlPlaneMetricSources,
): void {
  for (const { type, name, help, read } of VIP_METRICS) {
    metrics[type](name, help, ['address']).setCollector(() => {
      const status = readStatus()
      return [[{ address: status.address }, read(status, readCounters())]]
    })
  }

  registerLabelledMetrics(metrics, readStatus)
}

function registerLabelledMetrics(metrics: MetricRegistry, readStatus: () => ControlPlaneStatus): void {
  const stateGauge = metrics.gauge(
    'metallb_control_plane_backend_state',
    'Whether an API server is in this state, as seen from this node.',
    ['address', 'backend', 'state'],
  )
  stateGauge.setCollector(() => {
    const { address, backends } = readStatus()
    return backends.flatMap((backend) =>
      BACKEND_STATES.map((state) => {
        const labels = { address, backend: backend.address, state }
        return [labels, Number(state === backend.state)] as const
      }),
    )
  })

  const selectedGauge = metrics.gauge(
    'metallb_control_plane_backend_selected',
    'Whether this node sends new connections to this API server.',
    ['address', 'backend'],
  )
  selectedGauge.setCollector(() => {
    const { address, backends } = readStatus()
    return backends.map((backend) => [{ address, backend: backend.address }, Number(backend.isSelected)])
  })

  const problemGauge = metrics.gauge(
    'metallb_control_plane_problem',
    'Whether the control-plane speaker of this node has this problem.',
    ['address', 'code'],
  )
  problemGauge.setCollector(() => {
    const { address, problems } = readStatus()
    return CONTROL_PLANE_PROBLEM_CODES.map((code) => {
      const hasProblem = problems.some((problem) => problem.code === code)
      return [{ address, code }, Number(hasProblem)]
    })
  })
}
