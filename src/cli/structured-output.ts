// SPDX-License-Identifier: Apache-2.0
/** Formats a command's result for `-o json`, `-o yaml` and `-o jsonpath=TEMPLATE`. */
import { formatJsonOutput } from './exit-codes-and-output.ts'

const JSONPATH_PREFIX = 'jsonpath='

/** Reports whether an output format is meant for programs, so that stdout must contain nothing but the result. */
export function isStructuredFormat(format: string): boolean {
  return format === 'json' || format === 'yaml' || format.startsWith(JSONPATH_PREFIX)
}

/**
 * Formats a JSON-compatible value, or returns null if `format` is not a structured format. Throws a usage error for an
 * invalid JSONPath template.
 */
export async function formatStructuredOutput(value: unknown, format: string): Promise<string | null> {
  if (format === 'json') return formatJsonOutput(value)
  if (format === 'yaml') {
    const { formatYaml } = await import('../manifests/format-yaml.ts')
    return formatYaml(value)
  }

  if (!format.startsWith(JSONPATH_PREFIX)) return null
  const { renderJsonPathTemplate } = await import('./jsonpath-template.ts')
  return renderJsonPathTemplate(format.slice(JSONPATH_PREFIX.length), value)
}
