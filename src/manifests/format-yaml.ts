// SPDX-License-Identifier: Apache-2.0
import { stringify } from 'yaml'
import { NUMBER_TAGS } from './yaml-schema.ts'

/** Formats a JSON-compatible value as YAML that kubectl reads as the same value. */
export function formatYaml(value: unknown): string {
  return stringify(value, {
    // The output has no anchors, and each string stays on one line.
    aliasDuplicateObjects: false,
    lineWidth: 0,
    blockQuote: false,
    doubleQuotedAsJSON: true,
    // A string is quoted if YAML 1.1 or kubectl would read it as another type, as they would `yes` and `0o17`.
    version: '1.1',
    compat: NUMBER_TAGS,
  })
}
