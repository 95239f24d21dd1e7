// SPDX-License-Identifier: Apache-2.0
/** The faults of the control-plane histories. To add one, add a row to the table. */
import { type ControlPlaneCluster, HEALTHY, type NodeConditions } from './control-plane-cluster.ts'
import type { Fault } from './history.ts'
import { SPEAKER_FAULTS } from './speaker-faults.ts'

type ControlPlaneFault = Fault<ControlPlaneCluster>

export const CONTROL_PLANE_FAULTS: Readonly<Record<string, ControlPlaneFault>> = {
  // A side of a partition that has no majority also loses etcd's quorum.
  ...SPEAKER_FAULTS,

  // The conditions of one node
  carrierLoss: setCondition('hasCarrier', false, 'has no carrier'),
  apiServerExit: setCondition('apiServer', 'exited', 'has no API server'),
  apiServerHang: setCondition('apiServer', 'hung', 'has an API server that hangs'),
  apiServerNotReady: setCondition('apiServer', 'notReady', 'has an API server that is not ready'),
  agentExit: setCondition('agent', 'missing', 'has no nftables agent'),
  agentHang: setCondition('agent', 'hung', 'has an nftables agent that hangs'),
}

/** Returns a fault that gives a condition of a node an unhealthy value for a while. */
function setCondition<Name extends keyof NodeConditions>(
  name: Name,
  value: NodeConditions[Name],
  phrase: string,
): ControlPlaneFault {
  return async (cluster, { target, durationMs }) => {
    const node = cluster.pickNode(target)
    if (node.conditions[name] !== HEALTHY[name]) return

    cluster.note(`${node.name} ${phrase} for ${durationMs} ms`)
    cluster.update(node, { [name]: value })
    await cluster.sleep(durationMs)
    cluster.update(node, { [name]: HEALTHY[name] })
  }
}
