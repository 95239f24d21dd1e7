// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the errors in one BGP UPDATE. The most severe error determines how the UPDATE is handled (RFC 7606 §3 h).
 */
import { UPDATE_ERROR_SUBCODES, type UpdateErrorTreatment } from './attribute-definitions.ts'
import { buildMalformedResult, NOTIFICATION_ERROR_CODES } from './header.ts'
import type { MalformedMessage } from './message-types.ts'

/**
 * An error in a BGP UPDATE and its RFC 7606 treatment. `reset` ends the session with a NOTIFICATION that carries
 * `subcode` and `data`.
 */
export type UpdateError = Readonly<{
  treatment: UpdateErrorTreatment | 'reset'
  subcode: number
  data: Uint8Array
  reason: string
}>

const SEVERITY = { attributeDiscard: 1, treatAsWithdraw: 2, reset: 3 } as const

export class UpdateErrorCollector {
  #worst: UpdateError | null = null

  /** Records an UPDATE error if it is the most severe so far. The first of equally severe errors is kept. */
  add(updateError: UpdateError): void {
    if (this.#worst === null || SEVERITY[updateError.treatment] > SEVERITY[this.#worst.treatment]) {
      this.#worst = updateError
    }
  }

  get worst(): UpdateError | null {
    return this.#worst
  }
}

/** Builds an UPDATE error that is handled by discarding the attribute (RFC 7606). */
export function buildAttributeDiscardError(reason: string): UpdateError {
  return { treatment: 'attributeDiscard', subcode: UPDATE_ERROR_SUBCODES.optional, data: new Uint8Array(0), reason }
}

/** Converts an UPDATE error to a malformed-message result, which resets the BGP session. */
export function toSessionResetError({ subcode, data, reason }: UpdateError): MalformedMessage {
  return buildMalformedResult({ code: NOTIFICATION_ERROR_CODES.update, subcode, data }, reason)
}
