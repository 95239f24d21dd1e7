// SPDX-License-Identifier: Apache-2.0
/** Builds one check for each topic of the controller's findings. */
import { CONTROLLER_TOPICS } from '../../findings/controller-findings.ts'
import { type DoctorCheck, defineCheck, summarizeFindings } from './check.ts'

const CONTROLLER_CHECKS: readonly DoctorCheck[] = CONTROLLER_TOPICS.map(({ topic, group, subject, ...summaries }) =>
  defineCheck({
    group,
    subject,
    inputs: ['ControllerReport'],
    isInstalled: ({ controllerFindings = [] }) => controllerFindings.some((published) => published.topic === topic),
    run: ({ controllerFindings = [] }) => {
      const findings = controllerFindings.find((published) => published.topic === topic)?.findings ?? []
      return summarizeFindings(findings, summaries)
    },
  }),
)

/** Returns the checks of the controller's topics that belong to a group. */
export function listControllerChecks(group: DoctorCheck['group']): readonly DoctorCheck[] {
  return CONTROLLER_CHECKS.filter((check) => check.group === group)
}
