// SPDX-License-Identifier: Apache-2.0
/** Defines commands. */
import type { DocumentedCommand } from './define-command.ts'

export function defineRevertCommands(): DocumentedCommand[] {
  return []
}
