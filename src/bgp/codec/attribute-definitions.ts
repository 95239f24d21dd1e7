// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the known BGP path attributes for decoding and encoding. Valid lengths and error handling follow RFC 7606 §7,
 * RFC 6793 §6 and RFC 8092 §6. Optional attributes that are not in the table are not decoded.
 */
export const ATTRIBUTE_FLAGS = { optional: 0x80, transitive: 0x40, partial: 0x20, extendedLength: 0x10 } as const
/** Mask of the Optional and Transitive flags of a BGP path attribute, whose values the attribute type prescribes. */
export const ATTRIBUTE_CATEGORY_MASK = ATTRIBUTE_FLAGS.optional | ATTRIBUTE_FLAGS.transitive
const WELL_KNOWN = ATTRIBUTE_FLAGS.transitive
const NON_TRANSITIVE = ATTRIBUTE_FLAGS.optional
const TRANSITIVE = ATTRIBUTE_FLAGS.optional | ATTRIBUTE_FLAGS.transitive

export const ATTRIBUTE_TYPE_CODES = {
  origin: 1,
  asPath: 2,
  nextHop: 3,
  med: 4,
  localPref: 5,
  atomicAggregate: 6,
  aggregator: 7,
  communities: 8,
  originatorId: 9,
  clusterList: 10,
  mpReach: 14,
  mpUnreach: 15,
  extendedCommunities: 16,
  as4Path: 17,
  as4Aggregator: 18,
  ipv6ExtendedCommunities: 25,
  largeCommunities: 32,
} as const
export type PathAttributeName = keyof typeof ATTRIBUTE_TYPE_CODES

/** Subcodes of the UPDATE Message Error NOTIFICATION (RFC 4271 §6.3). */
export const UPDATE_ERROR_SUBCODES = {
  malformedList: 1,
  unrecognizedWellKnown: 2,
  missingWellKnown: 3,
  flags: 4,
  length: 5,
  origin: 6,
  nextHop: 8,
  optional: 9,
  network: 10,
  asPath: 11,
} as const

export type UpdateErrorTreatment = 'treatAsWithdraw' | 'attributeDiscard'
export type PathAttributeRule = Readonly<{
  name: PathAttributeName
  flags: number
  /** RFC 7606 error handling for a malformed attribute, except for wrong flags. */
  treatment: UpdateErrorTreatment
  /** Returns whether an attribute value of this length in bytes is valid. */
  isValidLength: (length: number, fourOctetAs: boolean) => boolean
  /** UPDATE error subcode for a malformed value. */
  subcode: number
  /** If true, the attribute is valid only on iBGP and is discarded when received from an external peer. */
  internal: boolean
}>

type RuleOverrides = Partial<Pick<PathAttributeRule, 'treatment' | 'subcode' | 'internal'>>

/** Builds the rule for a path attribute. By default it is valid from any peer, and errors cause treat-as-withdraw. */
function defineRule(
  name: PathAttributeName,
  flags: number,
  isValidLength: PathAttributeRule['isValidLength'],
  overrides: RuleOverrides = {},
): PathAttributeRule {
  const isOptional = (flags & ATTRIBUTE_FLAGS.optional) !== 0
  const subcode = isOptional ? UPDATE_ERROR_SUBCODES.optional : UPDATE_ERROR_SUBCODES.malformedList
  return { name, flags, isValidLength, treatment: 'treatAsWithdraw', subcode, internal: false, ...overrides }
}

/** Length validators. Only AS_PATH and ATOMIC_AGGREGATE may be empty (RFC 7606 §4). */
const exactly = (bytes: number) => (length: number) => length === bytes
const multiplesOfBytes = (bytes: number) => (length: number) => length > 0 && length % bytes === 0
const atLeast = (bytes: number) => (length: number) => length >= bytes
const discard = { treatment: 'attributeDiscard' } as const

const RULES: readonly PathAttributeRule[] = [
  defineRule('origin', WELL_KNOWN, exactly(1), { subcode: UPDATE_ERROR_SUBCODES.origin }),
  defineRule('asPath', WELL_KNOWN, atLeast(0), { subcode: UPDATE_ERROR_SUBCODES.asPath }),
  defineRule('nextHop', WELL_KNOWN, exactly(4), { subcode: UPDATE_ERROR_SUBCODES.nextHop }),
  defineRule('med', NON_TRANSITIVE, exactly(4)),
  defineRule('localPref', WELL_KNOWN, exactly(4), { internal: true }),
  defineRule('atomicAggregate', WELL_KNOWN, exactly(0), discard),
  defineRule('aggregator', TRANSITIVE, (length, fourOctetAs) => length === (fourOctetAs ? 8 : 6), discard),
  defineRule('communities', TRANSITIVE, multiplesOfBytes(4)),
  defineRule('originatorId', NON_TRANSITIVE, exactly(4), { internal: true }),
  defineRule('clusterList', NON_TRANSITIVE, multiplesOfBytes(4), { internal: true }),
  // A wrong length of these two attributes resets the session, so multiprotocol.ts validates it.
  defineRule('mpReach', NON_TRANSITIVE, atLeast(0)),
  defineRule('mpUnreach', NON_TRANSITIVE, atLeast(0)),
  defineRule('extendedCommunities', TRANSITIVE, multiplesOfBytes(8)),
  defineRule('as4Path', TRANSITIVE, atLeast(6), discard),
  defineRule('as4Aggregator', TRANSITIVE, exactly(8), discard),
  defineRule('ipv6ExtendedCommunities', TRANSITIVE, multiplesOfBytes(20)),
  defineRule('largeCommunities', TRANSITIVE, multiplesOfBytes(12)),
]
const BY_CODE = new Map(RULES.map((entry) => [ATTRIBUTE_TYPE_CODES[entry.name] as number, entry]))

/** Returns the validation rule for a path attribute type code, or undefined if the attribute is unknown. */
export function findAttributeRule(code: number): PathAttributeRule | undefined {
  return BY_CODE.get(code)
}

/** Returns the flags with which a path attribute is sent. */
export function getAttributeFlags(name: PathAttributeName): number {
  return BY_CODE.get(ATTRIBUTE_TYPE_CODES[name])?.flags ?? 0
}
