// SPDX-License-Identifier: Apache-2.0
/** Path attributes in hex, and the table runner that the tests of UPDATE decoding share. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeBgpMessage } from '../../../../src/bgp/codec/codec.ts'
import type { BgpMessage, CodecOptions, MalformedMessage } from '../../../../src/bgp/codec/message-types.ts'
import { formatCidr } from '../../../../src/net/prefix.ts'
import { buildUpdateFromHex, FOUR_OCTET_AS_OPTIONS } from './bgp-vectors.ts'

export const ORIGIN = '40 01 01 00'
export const AS_PATH = '40 02 06 0201 0000fbf6'
export const NEXT_HOP = '40 03 04 0a090002'
export const BASE = `${ORIGIN} ${AS_PATH} ${NEXT_HOP}`
export const BASE6 = `${ORIGIN} ${AS_PATH}`
export const NET = '18 c00002'
export const HOP6 = '20010db8000900000000000000000002'
export const LINK6 = 'fe800000000000000000000000000002'
export const MP_REACH = `80 0e 1c 0002 01 10 ${HOP6} 00 30 20010db8000c`
export const MP_UNREACH = '80 0f 0a 0002 01 30 20010db8000d'
export const EXTENDED: CodecOptions = { ...FOUR_OCTET_AS_OPTIONS, maxBytes: 65_535 }
export const NO_EXTENDED_NEXT_HOP: CodecOptions = { ...FOUR_OCTET_AS_OPTIONS, extendedNextHop: new Set() }
export const ONLY_IPV4: CodecOptions = { ...FOUR_OCTET_AS_OPTIONS, families: new Set(['ipv4']) }
export const ONLY_IPV6: CodecOptions = { ...FOUR_OCTET_AS_OPTIONS, families: new Set(['ipv6']) }

const TREATMENT_LABELS = { treatAsWithdraw: 'withdraw', attributeDiscard: 'discard' }

/**
 * Summarizes a decode result as the treatment of its most severe error, followed by withdrawn (`-`) and reachable (`+`)
 * prefixes.
 */
export function summarizeResult(result: BgpMessage | MalformedMessage): string {
  if ('malformed' in result) return `reset ${result.malformed.code}/${result.malformed.subcode}`
  assert(result.type === 'update')
  assert([...result.reach, ...result.unreach].every(({ prefixes }) => prefixes.length > 0))
  if (result.updateError?.treatment === 'treatAsWithdraw') assert.deepEqual(result.attributes, {})

  const parts = [
    result.updateError === null ? 'fine' : TREATMENT_LABELS[result.updateError.treatment],
    ...result.unreach.flatMap(({ prefixes }) => prefixes.map((prefix) => `-${formatCidr(prefix)}`)),
    ...result.reach.flatMap(({ prefixes }) => prefixes.map((prefix) => `+${formatCidr(prefix)}`)),
    ...(result.endOfRib ? [`end of ${result.endOfRib}`] : []),
  ]
  return parts.join(' ')
}

export type UpdateCase = Readonly<{
  name: string
  attributes: string
  outcome: string
  overrides?: Partial<{ nlri: string; withdrawn: string; codecOptions: CodecOptions }>
}>

/** Registers one test per case. Each UPDATE announces 192.0.2.0/24 unless the case overrides the NLRI. */
export function runUpdateCases(cases: readonly UpdateCase[]): void {
  for (const { name, attributes, outcome, overrides = {} } of cases) {
    const { nlri = NET, withdrawn = '', codecOptions = FOUR_OCTET_AS_OPTIONS } = overrides
    test(`decodeUpdate handles an UPDATE with ${name} (result: ${outcome})`, () => {
      const result = decodeBgpMessage(buildUpdateFromHex(attributes, nlri, withdrawn), codecOptions)
      assert.equal(summarizeResult(result), outcome)
    })
  }
}
