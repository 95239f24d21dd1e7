// SPDX-License-Identifier: Apache-2.0
/** Defines `-o` for the commands that print their result with `formatStructuredOutput`. */
import { InvalidArgumentError, Option } from 'commander'

/** Creates `-o, --output` with the formats `table` (the default), `textFormats`, `json`, `yaml` and `jsonpath=…`. */
export function createStructuredOutputOption(...textFormats: readonly string[]): Option {
  const formats = ['table', ...textFormats, 'json', 'yaml']
  // The choices serve help and completion. The parser replaces their validation, because a template is free text.
  return new Option('-o, --output <format>', 'output format, or jsonpath=TEMPLATE')
    .choices(formats)
    .argParser((format) => {
      if (formats.includes(format) || /^jsonpath=./s.test(format)) return format
      throw new InvalidArgumentError(`Expected one of: ${formats.join(', ')}, jsonpath=TEMPLATE.`)
    })
    .default('table')
}
