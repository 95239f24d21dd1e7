// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the errors in one BGP UPDATE. The most severe error determines how the UPDATE is handled (RFC 7606 §3 h).
 */
import { SUBCODES, type Treatment } from './attribute-table.ts'
import { ERROR_CODES, malformed } from './header.ts'
import type { Malformed } from './message.ts'

/**
 * An error in a BGP UPDATE and its RFC 7606 treatment. `reset` ends the session with a NOTIFICATION that carries
 * `subcode` and `data`.
 */
export type Flaw = Readonly<{ treatment: Treatment | 'reset'; subcode: number; data: Uint8Array; why: string }>

const SEVERITY = { attributeDiscard: 1, treatAsWithdraw: 2, reset: 3 } as const

export class Flaws {
  #worst: Flaw | null = null

  /** Records an UPDATE error if it is the most severe so far. The first of equally severe errors is kept. */
  add(flaw: Flaw): void {
    if (this.#worst === null || SEVERITY[flaw.treatment] > SEVERITY[this.#worst.treatment]) this.#worst = flaw
  }

  get worst(): Flaw | null {
    return this.#worst
  }
}

/** Builds an UPDATE error that is handled by discarding the attribute (RFC 7606). */
export function discarded(why: string): Flaw {
  return { treatment: 'attributeDiscard', subcode: SUBCODES.optional, data: new Uint8Array(0), why }
}

/** Converts an UPDATE error to a malformed-message result, which resets the BGP session. */
export function asMalformed({ subcode, data, why }: Flaw): Malformed {
  return malformed({ code: ERROR_CODES.update, subcode, data }, why)
}
