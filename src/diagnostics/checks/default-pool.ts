// SPDX-License-Identifier: Apache-2.0
/** Checks the pool that the controller manages if it has the flag `--addresses`. */

import { createFinding } from '../finding.ts'
import type { DoctorCheck } from './check.ts'

export const DEFAULT_POOL_CHECK: DoctorCheck = {
  group: 'configuration',
  subject: 'Default pool',
  inputs: ['ControllerReport'],
  isInstalled: ({ defaultPoolWarnings }) => defaultPoolWarnings !== undefined,
  run: ({ defaultPoolWarnings = [] }) => ({
    findings: defaultPoolWarnings.map(({ code, message }) =>
      createFinding(code, message, { concerns: ['IPAddressPool default'] }),
    ),
    summary: `${defaultPoolWarnings.length === 0 ? 'matches' : 'differs from'} --addresses`,
  }),
}
