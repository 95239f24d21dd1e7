// SPDX-License-Identifier: Apache-2.0
/** Recognizes the chart's DaemonSet for the API server's VIP. Commands that remove a release must warn about it. */
import type { V1DaemonSet, V1Deployment } from '@kubernetes/client-node'
import type { Json } from '../../lib/kube-json.ts'
import { CONTROL_PLANE_APP_NAME } from '../../model/node/control-plane.ts'

/** Returns a warning about the loss of the VIP if one of the workloads provides it, or else null. */
export function describeChartVip(workloads: readonly Json<V1DaemonSet | V1Deployment>[]): string | null {
  const daemonSet = workloads.find(
    ({ spec }) => spec?.template?.metadata?.labels?.['app.kubernetes.io/name'] === CONTROL_PLANE_APP_NAME,
  )
  if (daemonSet === undefined) return null

  const args = (daemonSet.spec?.template?.spec?.containers ?? []).flatMap((container) => container.args ?? [])
  const address = /--address=([\da-f.:]{2,45})/i.exec(args.join(' '))?.[1]
  const vip = address ? `virtual IP ${address}` : 'virtual IP'
  return (
    `the release provides the API server's ${vip} (controlPlane.enabled), and removing the release removes that address. ` +
    'Before you remove the release, switch all kubeconfigs and nodes to another address of the API server'
  )
}
