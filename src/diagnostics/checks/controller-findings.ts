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
      isInstalled: ({ controllerFindings = [] }) => controllerFindings.some((one) => one.topic === topic),
      run: ({ controllerFindings = [] }) =>
        summarizeFindings(controllerFindings.find((one) => one.topic === topic)?.findings ?? [], summaries),
    }),
)
