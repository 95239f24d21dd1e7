// SPDX-License-Identifier: Apache-2.0
import { isDeepStrictEqual } from 'node:util'
import type { ReplicaContext } from '../../../controller/feature.ts'
import { probeTcpPort } from '../../../controller/report/backend-pod-prober.ts'
import { formatIp } from '../../../net/ip.ts'
import { NodeWatcher } from './node-watcher.ts'

/** Connects a NodeWatcher to the controller and to the speakers' memberlist port, and runs it until the replica stops. */
export function watchNodes(port: number, { controller, metrics, ...context }: ReplicaContext): Promise<void> {
  const { view } = controller
  const watcher = new NodeWatcher({
    ...context,
    // Kubernetes has marked the Pods of an unreachable node itself, and only the kubelet may undo that.
    listNodes: () => [...(view.configuration.model?.nodes.values() ?? [])].filter((node) => !node.isUnreachable),
    probe: async ({ addresses: [ip] }) => (ip ? await probeTcpPort(formatIp(ip), port) : 'timeout'),
    publish(findings) {
      const published = view.getFindings().find(({ topic }) => topic === 'deadNodes')
      if (!isDeepStrictEqual(findings, published?.findings)) controller.setFindings('deadNodes', findings)
    },
  })

  registerDeadNodeMetrics(metrics, () => watcher.markedPods)
  return watcher.run()
}

/** Registers the counter of the marks that this replica has set. */
export function registerDeadNodeMetrics(metrics: ReplicaContext['metrics'], count: () => number): void {
  metrics
    .counter('metallb_controller_marked_pods_total', 'Pods of silent nodes that this replica has marked as not ready.')
    .setCollector(() => [[{}, count()]])
}
