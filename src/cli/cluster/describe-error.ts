// SPDX-License-Identifier: Apache-2.0
/** Turns the error that ends a command into a message that names its cause. */
import type { OperationalError } from '../../lib/errors.ts'

/** Describes an error for the user: what failed, and what to do about it. */
export function describeError(error: OperationalError<{ code: string }>): string {
  return error.message
}
