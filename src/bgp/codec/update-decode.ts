// SPDX-License-Identifier: Apache-2.0
/**
 * Decodes BGP UPDATE messages (RFC 4271 §4.3) from untrusted peers, with the error handling of RFC 7606. The layout
 * after the header is, with sizes in bytes:
 *
 *     length 2 | withdrawn IPv4 prefixes | length 2 | path attributes | IPv4 prefixes up to the end
 */
import type { Ip } from '../../net/ip.ts'
import type { Cidr } from '../../net/prefix.ts'
import { ATTRIBUTE_TYPE_CODES, UPDATE_ERROR_SUBCODES } from './attribute-definitions.ts'
import { type DecodedAttributes, decodePathAttributes } from './attributes.ts'
import { BGP_HEADER_BYTES, buildMalformedResult, NOTIFICATION_ERROR_CODES } from './header.ts'
import type {
  AddressFamily,
  CodecOptions,
  MalformedMessage,
  ReachableNlri,
  UpdateMessage,
  WithdrawnNlri,
} from './message-types.ts'
import { decodeNlriPrefixes } from './nlri.ts'
import {
  buildAttributeDiscardError,
  toSessionResetError,
  type UpdateError,
  UpdateErrorCollector,
} from './update-errors.ts'

/** Size of the two length fields that every UPDATE has. */
const LENGTHS_BYTES = 4
const EMPTY_UPDATE: Omit<UpdateMessage, 'endOfRib'> = {
  type: 'update',
  reach: [],
  unreach: [],
  attributes: {},
  updateError: null,
}

/** The three variable-length fields of an UPDATE, with the prefixes decoded. */
type UpdateFields = Readonly<{ withdrawn: Cidr[]; attributes: Uint8Array; announced: Cidr[] }>

/**
 * Decodes an UPDATE message whose header is already validated, so that it has at least 23 bytes. Returns the UPDATE
 * error if the session must be reset.
 */
export function decodeUpdate(bytes: Uint8Array, codecOptions: CodecOptions): UpdateMessage | MalformedMessage {
  const body = bytes.subarray(BGP_HEADER_BYTES)
  const fields = splitUpdate(body)
  if ('malformed' in fields) return fields

  // RFC 4724 §2: an empty UPDATE is the End-of-RIB marker for IPv4.
  if (body.length === LENGTHS_BYTES) {
    return { ...EMPTY_UPDATE, endOfRib: codecOptions.families.has('ipv4') ? 'ipv4' : null }
  }

  const errors = new UpdateErrorCollector()
  const decoded = decodePathAttributes(fields, codecOptions, errors)
  const missing = findMissingAttribute(fields, decoded)
  if (missing !== null) errors.add(missing)
  if (!codecOptions.families.has('ipv4') && fields.withdrawn.length + fields.announced.length > 0) {
    errors.add(buildAttributeDiscardError('IPv4 prefixes, which were not negotiated'))
  }

  const worst = errors.worst
  if (worst !== null && requiresSessionReset(worst, fields, decoded)) return toSessionResetError(worst)
  return assembleUpdate(fields, decoded, { codecOptions, updateError: worst })
}

function splitUpdate(body: Uint8Array): UpdateFields | MalformedMessage {
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength)
  const withdrawnEnd = 2 + view.getUint16(0)
  const attributesStart = withdrawnEnd + 2
  const hasAttributesLength = attributesStart <= body.length
  const attributesEnd = attributesStart + (hasAttributesLength ? view.getUint16(withdrawnEnd) : 0)
  if (!hasAttributesLength || attributesEnd > body.length) {
    return buildMalformedResult(
      { code: NOTIFICATION_ERROR_CODES.update, subcode: UPDATE_ERROR_SUBCODES.malformedList },
      'field lengths exceed the UPDATE length',
    )
  }

  const withdrawn = decodeNlriPrefixes(body.subarray(2, withdrawnEnd), 'ipv4')
  const announced = decodeNlriPrefixes(body.subarray(attributesEnd), 'ipv4')
  // RFC 7606 §5.3: prefixes that cannot be parsed cannot be withdrawn, so the session is reset.
  if (withdrawn === null || announced === null) {
    const reason = 'invalid IPv4 prefix length or truncated prefix'
    return buildMalformedResult(
      { code: NOTIFICATION_ERROR_CODES.update, subcode: UPDATE_ERROR_SUBCODES.network },
      reason,
    )
  }
  return { withdrawn, attributes: body.subarray(attributesStart, attributesEnd), announced }
}

/**
 * Returns the error for a missing mandatory attribute (RFC 7606 §3 d), or null. NEXT_HOP is mandatory only with
 * prefixes in the IPv4 NLRI field (RFC 4760 §3).
 */
function findMissingAttribute({ announced }: UpdateFields, { draft, present }: DecodedAttributes): UpdateError | null {
  if (announced.length === 0 && (draft.mpReach?.prefixes.length ?? 0) === 0) return null

  const mandatory = announced.length > 0 ? (['origin', 'asPath', 'nextHop'] as const) : (['origin', 'asPath'] as const)
  const missing = mandatory.find((name) => !present.has(ATTRIBUTE_TYPE_CODES[name]))
  if (missing === undefined) return null

  const data = Uint8Array.of(ATTRIBUTE_TYPE_CODES[missing])
  return {
    treatment: 'treatAsWithdraw',
    subcode: UPDATE_ERROR_SUBCODES.missingWellKnown,
    data,
    reason: `${missing} is missing`,
  }
}

/**
 * Returns whether an UPDATE error requires a session reset. A treat-as-withdraw error requires one if the UPDATE
 * announces nothing, because the error may have hidden its prefixes (RFC 7606 §5.2). The exception is an UPDATE whose
 * only attribute is MP_UNREACH_NLRI, which is not expected to announce anything.
 */
function requiresSessionReset(
  { treatment }: UpdateError,
  { announced }: UpdateFields,
  { draft, present }: DecodedAttributes,
): boolean {
  if (treatment !== 'treatAsWithdraw') return treatment === 'reset'

  // An MP_REACH_NLRI that was discarded because its family was not negotiated still counts as an announcement.
  const hasOtherFamily = present.has(ATTRIBUTE_TYPE_CODES.mpReach) && draft.mpReach === undefined
  const hasAnnouncements = announced.length > 0 || (draft.mpReach?.prefixes.length ?? 0) > 0 || hasOtherFamily
  const hasOnlyMpUnreach = present.size === 1 && draft.mpUnreach !== undefined
  return !hasAnnouncements && !hasOnlyMpUnreach
}

type AssembleOptions = Readonly<{ codecOptions: CodecOptions; updateError: UpdateError | null }>

/**
 * Builds the decoded UPDATE by combining its IPv4 fields with its multiprotocol attributes. After a treat-as-withdraw
 * error, the announced prefixes become withdrawals and the attributes are dropped (RFC 7606 §2).
 */
function assembleUpdate(
  fields: UpdateFields,
  { draft, present }: DecodedAttributes,
  { codecOptions, updateError }: AssembleOptions,
): UpdateMessage {
  const { nextHop, mpReach, mpUnreach, ...attributes } = draft
  // The IPv4 fields are ignored unless IPv4 was negotiated.
  const ipv4Fields = codecOptions.families.has('ipv4') ? fields : { withdrawn: [], announced: [] }
  const treatsAsWithdraw = updateError?.treatment === 'treatAsWithdraw'

  const withdrawals: WithdrawnNlri[] = [{ family: 'ipv4', prefixes: ipv4Fields.withdrawn }]
  if (mpUnreach) withdrawals.push(mpUnreach)
  if (treatsAsWithdraw) {
    withdrawals.push({ family: 'ipv4', prefixes: ipv4Fields.announced })
    if (mpReach) withdrawals.push(mpReach)
  }
  const unreach = mergeWithdrawalsByFamily(withdrawals)
  const reach = treatsAsWithdraw ? [] : collectReachable(ipv4Fields.announced, { nextHop, mpReach })

  // RFC 4724 §2: an UPDATE with only an empty MP_UNREACH_NLRI is the End-of-RIB marker for that family.
  const hasOnlyMpUnreach = mpUnreach !== undefined && present.size === 1
  const hasPrefixes = unreach.length > 0 || reach.length > 0
  const isEndOfRib = hasOnlyMpUnreach && !hasPrefixes && updateError === null

  return {
    type: 'update',
    reach,
    unreach,
    attributes: treatsAsWithdraw ? {} : attributes,
    endOfRib: isEndOfRib ? mpUnreach.family : null,
    // An error that resets the session never gets here. It is tested only to narrow the type.
    updateError:
      updateError === null || updateError.treatment === 'reset'
        ? null
        : { treatment: updateError.treatment, reason: updateError.reason },
  }
}

type Hops = Readonly<{ nextHop: Ip | undefined; mpReach: ReachableNlri | undefined }>

function collectReachable(announced: readonly Cidr[], { nextHop, mpReach }: Hops): ReachableNlri[] {
  const reach: ReachableNlri[] = []
  if (nextHop && announced.length > 0) reach.push({ family: 'ipv4', nextHops: [nextHop], prefixes: announced })
  if (mpReach && mpReach.prefixes.length > 0) reach.push(mpReach)
  return reach
}

function mergeWithdrawalsByFamily(unreach: readonly WithdrawnNlri[]): WithdrawnNlri[] {
  return (['ipv4', 'ipv6'] as const satisfies AddressFamily[])
    .map((family) => {
      const prefixes = unreach.flatMap((entry) => (entry.family === family ? entry.prefixes : []))
      return { family, prefixes }
    })
    .filter(({ prefixes }) => prefixes.length > 0)
}
