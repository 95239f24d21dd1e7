// SPDX-License-Identifier: Apache-2.0
/** Builds one check for each topic of the controller's findings. */
import { CONTROLLER_TOPICS } from '../controller-findings.ts'
import { type DoctorCheck, defineCheck, summarizeFindings } from './check.ts'

export const CONTROLLER_CHECKS: readonly DoctorCheck[] = CONTROLLER_TOPICS.map(
  ({ topic, group, subject, ...summaries }) =>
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
