// SPDX-License-Identifier: Apache-2.0
/**
 * Decodes the path attributes of an UPDATE (RFC 4271 §4.3) and classifies their errors (RFC 7606 §3 and §4). Each
 * attribute has this layout, with sizes in bytes:
 *
 *     flags 1 | code 1 | length 1, or 2 with the extended length flag | value
 *
 * Decoding takes linear time for any input.
 */
import type { Cidr } from '../../net/prefix.ts'
import { AS_TRANS, mergeAs4Path, removeConfederationSegments } from './as-path.ts'
import {
  ATTRIBUTE_CATEGORY_MASK,
  ATTRIBUTE_FLAGS,
  ATTRIBUTE_TYPE_CODES,
  findAttributeRule,
  type PathAttributeRule,
  UPDATE_ERROR_SUBCODES,
  type UpdateErrorTreatment,
} from './attribute-definitions.ts'
import { decodeAttributeValue, isValidNextHop, type PartialAttributes } from './attribute-value-decode.ts'
import type { CodecOptions, PathAttributes } from './message-types.ts'
import { decodeMpReachNlri, decodeMpUnreachNlri, type MpNlriDecodeFailure } from './multiprotocol.ts'
import { buildAttributeDiscardError, type UpdateError, type UpdateErrorCollector } from './update-errors.ts'

/** A path attribute before decoding. `whole` includes the header, and serves as the data of a NOTIFICATION. */
type RawAttribute = Readonly<{ flags: number; code: number; value: Uint8Array; whole: Uint8Array }>
type Unknown = NonNullable<PathAttributes['unknown']>[number]

/**
 * Result of decoding the path attributes of an UPDATE. `present` has the type codes of all attributes in the message,
 * and `draft` has the values of the valid ones.
 */
export type DecodedAttributes = Readonly<{ draft: PartialAttributes; present: ReadonlySet<number> }>

/**
 * Decodes the path attributes field of an UPDATE. Adds attribute errors to `errors` and continues decoding after them.
 * NEXT_HOP is ignored unless `announced`, the IPv4 NLRI field, has a prefix (RFC 4760 §3).
 */
export function decodePathAttributes(
  { attributes, announced }: Readonly<{ attributes: Uint8Array; announced: readonly Cidr[] }>,
  codecOptions: CodecOptions,
  errors: UpdateErrorCollector,
): DecodedAttributes {
  const draft: PartialAttributes = {}
  const unknown: Unknown[] = []
  const present = new Set<number>()

  for (const raw of splitAttributes(attributes, errors)) {
    if (present.has(raw.code)) {
      errors.add(buildDuplicateError(raw))
      continue
    }
    present.add(raw.code)
    if (raw.code === ATTRIBUTE_TYPE_CODES.nextHop && announced.length === 0) continue

    const rule = findAttributeRule(raw.code)
    if (rule === undefined) handleUnknownAttribute(raw, unknown, errors)
    else handleKnownAttribute(raw, rule, { draft, unknown, codecOptions, errors })
  }

  mergeAs4Attributes(draft)
  if (unknown.length > 0) draft.unknown = unknown.toSorted((a, b) => a.code - b.code)
  return { draft, present }
}

/**
 * Yields the raw attributes of the path attributes field. A truncated attribute ends the iteration and adds a
 * treat-as-withdraw error to `errors`. The session need not be reset, because the length of the field still shows where
 * the NLRI begins (RFC 7606 §4).
 */
function* splitAttributes(bytes: Uint8Array, errors: UpdateErrorCollector): Generator<RawAttribute> {
  for (let at = 0; at < bytes.length;) {
    const flags = bytes[at] ?? 0
    const code = bytes[at + 1] ?? 0
    const isExtended = (flags & ATTRIBUTE_FLAGS.extendedLength) !== 0
    const firstLengthByte = bytes[at + 2] ?? 0
    const length = isExtended ? (firstLengthByte << 8) | (bytes[at + 3] ?? 0) : firstLengthByte

    const start = at + (isExtended ? 4 : 3)
    const end = start + length
    if (end > bytes.length) {
      const data = bytes.subarray(at)
      const reason = `attribute ${code} overruns the attributes field`
      errors.add({ treatment: 'treatAsWithdraw', subcode: UPDATE_ERROR_SUBCODES.malformedList, data, reason })
      return
    }

    yield { flags, code, value: bytes.subarray(start, end), whole: bytes.subarray(at, end) }
    at = end
  }
}

/**
 * Returns the error for a duplicate attribute. The first occurrence applies, but a duplicate MP_REACH_NLRI or
 * MP_UNREACH_NLRI resets the session (RFC 7606 §3 g).
 */
function buildDuplicateError({ code, whole }: RawAttribute): UpdateError {
  const carriesPrefixes = code === ATTRIBUTE_TYPE_CODES.mpReach || code === ATTRIBUTE_TYPE_CODES.mpUnreach
  const treatment = carriesPrefixes ? 'reset' : 'attributeDiscard'
  return { treatment, subcode: UPDATE_ERROR_SUBCODES.malformedList, data: whole, reason: `duplicate attribute ${code}` }
}

/**
 * Handles an attribute with an unknown type code (RFC 4271 §5, §6.3). A well-known attribute is an error, an optional
 * transitive one is kept in `unknown`, and an optional non-transitive one is ignored.
 */
function handleUnknownAttribute(
  { flags, code, value, whole }: RawAttribute,
  unknown: Unknown[],
  errors: UpdateErrorCollector,
): void {
  const isWellKnown = (flags & ATTRIBUTE_FLAGS.optional) === 0
  const isTransitive = (flags & ATTRIBUTE_FLAGS.transitive) !== 0

  if (isWellKnown) {
    const reason = `unrecognized well-known attribute ${code}`
    errors.add({ treatment: 'reset', subcode: UPDATE_ERROR_SUBCODES.unrecognizedWellKnown, data: whole, reason })
  } else if (isTransitive) {
    unknown.push({ flags, code, value: value.slice() })
  }
}

type DecodeContext = Readonly<{
  draft: PartialAttributes
  unknown: Unknown[]
  codecOptions: CodecOptions
  errors: UpdateErrorCollector
}>

/**
 * Validates an attribute against its rule. Adds its decoded value to `draft`, or its error to `errors`. A valid
 * attribute that has no decoder is added to `unknown`.
 */
function handleKnownAttribute(raw: RawAttribute, rule: PathAttributeRule, context: DecodeContext): void {
  const { draft, unknown, codecOptions, errors } = context
  const { name } = rule
  if (rule.internal && !codecOptions.internal) {
    errors.add(buildAttributeDiscardError(`${name} from an external peer`))
    return
  }

  // RFC 6793 §4.1: these attributes are meaningless between two speakers that support 4-octet AS numbers.
  const isAs4Attribute = name === 'as4Path' || name === 'as4Aggregator'
  if (isAs4Attribute && codecOptions.fourOctetAs) {
    errors.add(buildAttributeDiscardError(`${name} from a 4-octet AS speaker`))
    return
  }

  const reportError = (subcode: number, reason: string, treatment: UpdateErrorTreatment = rule.treatment): void =>
    errors.add({ treatment, subcode, data: raw.whole, reason: `${name}: ${reason}` })

  // RFC 7606 §3 c: wrong flags cause treat-as-withdraw. The prefixes are still decoded so that they can be
  // withdrawn.
  const flagsWrong = (raw.flags & ATTRIBUTE_CATEGORY_MASK) !== rule.flags
  if (flagsWrong) reportError(UPDATE_ERROR_SUBCODES.flags, `flags ${raw.flags.toString(16)}`, 'treatAsWithdraw')
  if (name === 'mpReach' || name === 'mpUnreach') {
    handleMultiprotocolAttribute(raw, name, context)
    return
  }
  if (flagsWrong) return

  if (!rule.isValidLength(raw.value.length, codecOptions.fourOctetAs)) {
    reportError(UPDATE_ERROR_SUBCODES.length, `${raw.value.length} bytes`)
    return
  }

  const decoded = decodeAttributeValue(name, raw.value, codecOptions)
  const hasNoDecoder = decoded === undefined // Extended communities, for example, are validated but kept as bytes.
  const isErrorMessage = typeof decoded === 'string'

  if (hasNoDecoder) unknown.push({ flags: raw.flags, code: raw.code, value: raw.value.slice() })
  else if (isErrorMessage) reportError(rule.subcode, decoded)
  else Object.assign(draft, decoded)
}

/**
 * Decodes MP_REACH_NLRI or MP_UNREACH_NLRI into `draft`. An attribute for a family that was not negotiated is
 * discarded. An unreadable one resets the session, because its prefixes cannot be withdrawn (RFC 7606 §7.11).
 * An MP_REACH_NLRI without a valid next hop causes treat-as-withdraw.
 */
function handleMultiprotocolAttribute(
  raw: RawAttribute,
  name: 'mpReach' | 'mpUnreach',
  { draft, codecOptions, errors }: DecodeContext,
): void {
  const errorFields = { subcode: UPDATE_ERROR_SUBCODES.optional, data: raw.whole }
  const reportUndecoded = (undecoded: MpNlriDecodeFailure): void => {
    if ('ignored' in undecoded) errors.add(buildAttributeDiscardError(`${name}: ${undecoded.ignored}`))
    else errors.add({ treatment: 'reset', ...errorFields, reason: `${name}: ${undecoded.unreadable}` })
  }

  if (name === 'mpUnreach') {
    const unreach = decodeMpUnreachNlri(raw.value, codecOptions)
    const isDecoded = 'family' in unreach
    if (isDecoded) draft.mpUnreach = unreach
    else reportUndecoded(unreach)
    return
  }

  const reach = decodeMpReachNlri(raw.value, codecOptions)
  const isDecoded = 'family' in reach
  if (!isDecoded) {
    reportUndecoded(reach)
    return
  }
  draft.mpReach = reach

  if (reach.nextHops.some(isValidNextHop)) return
  errors.add({
    treatment: 'treatAsWithdraw',
    ...errorFields,
    reason: `${name}: the next hop is not a unicast host address`,
  })
}

/**
 * Merges AS4_AGGREGATOR and AS4_PATH into AGGREGATOR and AS_PATH. If AS4_AGGREGATOR accompanies an AGGREGATOR other
 * than AS_TRANS, both AS4 attributes are outdated and ignored (RFC 6793 §4.2.3).
 */
function mergeAs4Attributes(draft: PartialAttributes): void {
  const { as4Path, as4Aggregator } = draft
  delete draft.as4Path
  delete draft.as4Aggregator

  if (draft.aggregator && as4Aggregator) {
    if (draft.aggregator.asn !== AS_TRANS) return
    draft.aggregator = as4Aggregator
  }

  if (draft.asPath && as4Path) draft.asPath = mergeAs4Path(draft.asPath, removeConfederationSegments(as4Path))
}
