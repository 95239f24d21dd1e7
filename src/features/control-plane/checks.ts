// SPDX-License-Identifier: Apache-2.0
/** Checks the VIP of the API server, in clusters that have one. */

import {
  type CheckOutcome,
  type ClusterSnapshot,
  type DoctorCheck,
  defineCheck,
} from '../../diagnostics/checks/check.ts'
import type { Finding } from '../../findings/finding.ts'
import { canonicalizeAddresses, getStatusAddresses } from '../../ipam/service-address-index.ts'
import type { Service } from '../../model/service/service.ts'
import type { ControlPlaneReport } from './report.ts'
import { buildControlPlaneFinding, diagnoseControlPlane } from './status-findings.ts'
import { formatControlPlaneHeadline } from './summary.ts'

declare module '../../diagnostics/checks/check.ts' {
  interface FeatureSnapshot {
    /** The VIPs of the API server, and the findings about Services that claim one. Absent without a VIP. */
    readonly controlPlane?: Readonly<{ reports: readonly ControlPlaneReport[]; serviceFindings: readonly Finding[] }>
  }
}

export const CONTROL_PLANE_CHECK: DoctorCheck = defineCheck({
  group: 'control plane',
  subject: 'VIP of the API server',
  inputs: ['ControllerReport'],
  isInstalled: ({ controlPlane }) => controlPlane !== undefined,
  run: checkControlPlane,
})

function checkControlPlane({ controlPlane, overview }: ClusterSnapshot<'ControllerReport'>): CheckOutcome {
  const { reports = [], serviceFindings = [] } = controlPlane ?? {}

  // The statuses of the control-plane speakers are dropped from a stale controller report. The VIPs are then not
  // diagnosed, because a VIP without statuses would wrongly be reported as having no Pods.
  const isCurrent = overview.unreadable?.ControllerReport === undefined
  const visible = reports.filter(({ arePodsHidden }) => !arePodsHidden)
  const findings = [...(isCurrent ? visible.flatMap(diagnoseVip) : []), ...serviceFindings]

  const notChecked = reports.flatMap(({ address, arePodsHidden }) =>
    arePodsHidden ? `The static Pods of the VIP ${address} are not checked, because rbac.listPods is false.` : [],
  )
  if (visible.length === 0 && findings.length === 0) return { notApplicable: 'its Pods are not watched', notChecked }

  const clauses = (overview.controlPlane ?? []).map(formatControlPlaneHeadline)
  return { findings, summary: clauses.join('; '), notChecked }
}

function diagnoseVip({ address, observations }: ControlPlaneReport): readonly Finding[] {
  if (observations.length > 0) return diagnoseControlPlane(address, observations)

  const message = `No node has a control-plane speaker for the VIP ${address}. If it was removed on purpose, unset the Helm value controlPlane.address. The address is then released 10 minutes after its last Pod.`
  return [buildControlPlaneFinding('controlPlaneStatusUnavailable', message)]
}

/**
 * Returns a warning for each Service that has a VIP in spec.externalIPs, and for each Service in `foreign` that has a
 * VIP in its status. The Services in `foreign` belong to another load balancer class.
 */
export function findServicesClaimingVip(
  vips: ReadonlySet<string>,
  { handled, foreign }: Readonly<Record<'handled' | 'foreign', readonly Service[]>>,
): readonly Finding[] {
  const buildFindings = ({ key }: Service, addresses: readonly string[], advice: string) => {
    const claimedVips = addresses.filter((address) => vips.has(address))
    return claimedVips.map((address) => {
      const message = `The Service uses ${address}, which is the VIP of the API server. ${advice}`
      return {
        ...buildControlPlaneFinding('controlPlaneAddressClaimed', message),
        concerns: [`Service ${key}` as const],
      }
    })
  }

  const externalIpAdvice =
    'On worker nodes, kube-proxy may send API requests to this Service. Remove the address from spec.externalIPs.'
  const externalIpFindings = [...handled, ...foreign].flatMap((service) =>
    buildFindings(service, canonicalizeAddresses(service.externalIps), externalIpAdvice),
  )

  const statusAdvice = 'Another load balancer has assigned it to this Service. Choose another address there.'
  const statusFindings = foreign.flatMap((service) => buildFindings(service, getStatusAddresses(service), statusAdvice))

  return [...externalIpFindings, ...statusFindings]
}
