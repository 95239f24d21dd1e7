// SPDX-License-Identifier: Apache-2.0
/** Warns about acknowledgements that name no known code. */

import { CATALOGUE } from '../findings/catalogue.ts'
import { ALLOCATION_ERROR_CODES } from '../ipam/allocation-error.ts'
import { ADDRESS_CONFLICT_CODES } from '../ipam/unallocated-pool-address-use.ts'
import { formatFieldPath, type Problem } from '../lib/config-problem.ts'
import { findClosestMatch } from '../lib/did-you-mean.ts'
import { ACKNOWLEDGED_WARNINGS_ANNOTATION } from '../lib/kube-object.ts'
import { listAcknowledgedCodes } from '../model/config/acknowledgement-annotation.ts'
import { CONFIG_PROBLEM_CODES } from '../model/config/problem-codes.ts'
import { quoteUserString } from '../model/message-format.ts'
import { NOT_ANNOUNCED_REASONS } from '../plan/not-announced-reason.ts'
import { SKIP_REASONS } from '../plan/skip-reason.ts'
import { buildLintWarning, type LintContext } from './lint-context.ts'

/** The codes that findings about a cluster can have. */
export const FINDING_CODES: ReadonlySet<string> = new Set([
  ...CONFIG_PROBLEM_CODES,
  ...CATALOGUE.keys(),
  ...ALLOCATION_ERROR_CODES,
  ...SKIP_REASONS,
  ...NOT_ANNOUNCED_REASONS,
  ...ADDRESS_CONFLICT_CODES,
])

const FIELD = formatFieldPath(['metadata', 'annotations', ACKNOWLEDGED_WARNINGS_ANNOTATION])
const MAX_WARNINGS_PER_OBJECT = 3

/** Yields a warning for each unknown code in the annotation of a Node or a metallb.io object. */
export function* lintAcknowledgedCodes({ objects }: LintContext): Iterable<Problem> {
  for (const object of objects) {
    if (object.kind !== 'Node' && !object.apiVersion.startsWith('metallb.io/')) continue

    const unknown = listAcknowledgedCodes(object).filter((code) => !FINDING_CODES.has(code))
    for (const code of unknown.slice(0, MAX_WARNINGS_PER_OBJECT)) {
      const suggestion = findClosestMatch(code, FINDING_CODES)
      const hint =
        suggestion === undefined ? 'List the codes of warnings, separated by commas.' : `Did you mean ${suggestion}?`
      const message = `There is no warning with the code ${quoteUserString(code)}, so this entry acknowledges nothing. ${hint}`
      yield buildLintWarning(object, { field: FIELD, code: 'unknownAcknowledgement', message })
    }
  }
}
