// SPDX-License-Identifier: Apache-2.0
import type { KubeObject } from '../../lib/kube-object.ts'
import type { ProblemCollector } from '../config/problem-collector.ts'
import { formatDidYouMeanHint, quoteUserString } from '../message-format.ts'
import type { CommunitySpec } from '../resources.generated.ts'
import type { BgpCommunity } from './advertisement.ts'

/** BGP communities by alias name, from all Community objects. Null marks an alias that is defined but invalid. */
export type CommunityAliases = ReadonlyMap<string, BgpCommunity | null>

const MAX_16 = 0xffff
const MAX_32 = 0xffff_ffff

/** Parses all Community objects into a map of aliases, and reports invalid values and duplicate names. */
export function parseCommunityAliases(objects: readonly KubeObject[], report: ProblemCollector): CommunityAliases {
  const aliases = new Map<string, BgpCommunity | null>()
  const definedAt = new Map<string, string>()

  for (const { kind, metadata, spec } of objects) {
    const reporter = report.forName(kind, metadata.name)
    const entries = ((spec ?? {}) as CommunitySpec).communities ?? []

    for (const [index, { name = '', value = '' }] of entries.entries()) {
      const field = `spec.communities[${index}]`
      const community = parseCommunity(value)
      const isInvalid = typeof community === 'string'
      if (isInvalid) {
        reporter.error(
          'invalidCommunity',
          `${field}.value`,
          `The community ${quoteUserString(name)} has the invalid value ${quoteUserString(value)}. ${BGP_COMMUNITY_ERROR_HINTS[community]}`,
        )
      }

      const firstDefinition = definedAt.get(name)
      if (firstDefinition !== undefined) {
        const message = `The community ${quoteUserString(name)} is defined here and by ${firstDefinition}. Remove one of the two.`
        reporter.error('duplicateCommunity', `${field}.name`, message)
        continue
      }

      definedAt.set(name, `Community ${metadata.name} (${field})`)
      aliases.set(name, isInvalid ? null : community)
    }
  }

  return aliases
}

/**
 * Resolves a community of a BGPAdvertisement, first as an alias and otherwise as a literal value. Returns null for an
 * invalid alias, which is reported on its Community object. Returns the error `value` for a literal with invalid
 * numbers. Returns the error `format` if the text is not a literal, and thus probably an alias that does not exist yet.
 */
export function lookUpCommunity(text: string, aliases: CommunityAliases): BgpCommunity | null | 'format' | 'value' {
  const alias = aliases.get(text)
  return alias === undefined ? parseCommunity(text) : alias
}

/**
 * Returns the error message for an unknown community alias, with a suggestion. `names` are all defined aliases, sorted.
 */
export function describeUnknownCommunity(text: string, names: readonly string[]): string {
  const remediation = formatDidYouMeanHint(text, names, 'named communities')
  return `${quoteUserString(text)} is neither a name from a Community object nor a value such as 64512:100. ${remediation}`
}

export const BGP_COMMUNITY_ERROR_HINTS = {
  format: 'Write a standard community such as 64512:100, or a large one such as large:64512:100:200.',
  value:
    'Write two numbers up to 65535, as in 64512:100, or three numbers up to 4294967295, as in large:64512:100:200.',
} as const

/**
 * Parses a standard community (`64512:100`) or a large one (`large:64512:100:200`). Returns the error `format` if the
 * text has neither two nor four fields, and the error `value` if one of the fields is invalid.
 */
function parseCommunity(text: string): BgpCommunity | 'format' | 'value' {
  // A fifth field is enough to tell that there are too many.
  const fields = text.split(':', 5)
  if (fields.length === 2) {
    const [high, low] = fields.map((field) => parseNumber(field, MAX_16))
    if (high === undefined || low === undefined) return 'value'
    return { type: 'standard', value: high * (MAX_16 + 1) + low, text: `${high}:${low}` }
  }

  if (fields.length !== 4) return 'format'
  if (fields[0] !== 'large') return 'value'

  const [global, local1, local2] = fields.slice(1).map((field) => parseNumber(field, MAX_32))
  if (global === undefined || local1 === undefined || local2 === undefined) return 'value'
  return { type: 'large', global, local1, local2, text: `${global}:${local1}:${local2}` }
}

function parseNumber(text: string, max: number): number | undefined {
  if (!/^\d+$/.test(text)) return undefined
  const value = Number(text)
  return value <= max ? value : undefined
}
