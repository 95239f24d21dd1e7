// SPDX-License-Identifier: Apache-2.0
import type { GateKey } from '../../../plan/gate.ts'
import type { GateStates } from './gate-states.ts'

/** The members that pass a health check and the members that fail it. */
type Verdicts = Readonly<{ passing: Set<string>; failing: Set<string> }>

const NOTHING: GateStates = new Map()

/**
 * Aggregates the health check results that members publish. It tracks which checks each change affects, so that a
 * flapping port replans only the Services that use it.
 */
export class GateTally {
  readonly #told = new Map<string, GateStates>()
  readonly #verdicts = new Map<GateKey, Verdicts>()
  readonly #changed = new Set<GateKey>()
  #beginner: string | null = null
  #unheard: ReadonlySet<string> = new Set()

  /**
   * Replaces the health check results of all members, keyed by name. `startingMember` has no results yet and must not
   * take over from a healthy member. `noBgpSession` lists the members that cannot take over routes because they have no
   * BGP session.
   */
  update(
    members: ReadonlyMap<string, GateStates>,
    { beginner, unheard }: Readonly<{ beginner: string | null; unheard: ReadonlySet<string> }>,
  ): void {
    for (const name of this.#told.keys()) if (!members.has(name)) this.#hear(name, NOTHING)
    for (const [name, states] of members) this.#hear(name, states)
    const isSame = this.#unheard.symmetricDifference(unheard).size === 0
    this.#unheard = unheard
    for (const gate of isSame ? [] : this.#verdicts.keys()) if (this.get(gate)?.size) this.#changed.add(gate)
    if (beginner === this.#beginner) return
    this.#beginner = beginner
    for (const gate of this.#verdicts.keys()) this.#changed.add(gate)
  }

  /** Returns whether at least one member passes the health check. */
  isPassed(gate: GateKey): boolean {
    return (this.#verdicts.get(gate)?.passing.size ?? 0) > 0
  }

  /**
   * Returns the members that fail the health check. Returns undefined if no member passes it, in which case the check
   * has no effect.
   */
  get(gate: GateKey): ReadonlySet<string> | undefined {
    const { passing, failing } = this.#verdicts.get(gate) ?? {}
    if (!passing || !failing || passing.size === 0) return undefined
    const beginner = this.#beginner
    return beginner === null || passing.has(beginner) ? failing : new Set([...failing, beginner])
  }

  /** Returns and clears the health checks whose effect may have changed since the last call. */
  takeChanged(): readonly GateKey[] {
    const changed = [...this.#changed]
    this.#changed.clear()
    return changed
  }

  #hear(name: string, states: GateStates): void {
    const before = this.#told.get(name) ?? NOTHING
    if (states === before) return
    if (states.size > 0) this.#told.set(name, states)
    else this.#told.delete(name)
    for (const gate of new Set([...before.keys(), ...states.keys()])) {
      if (before.get(gate) !== states.get(gate)) this.#judge(gate, name, states.get(gate))
    }
  }

  #judge(gate: GateKey, name: string, state: string | undefined): void {
    const verdicts = this.#verdicts.get(gate) ?? { passing: new Set(), failing: new Set() }
    const before = namesOf(this.get(gate))
    for (const [kind, names] of Object.entries(verdicts)) {
      if (kind === state) names.add(name)
      else names.delete(name)
    }
    if (verdicts.passing.size + verdicts.failing.size > 0) this.#verdicts.set(gate, verdicts)
    else this.#verdicts.delete(gate)
    if (namesOf(this.get(gate)) !== before) this.#changed.add(gate)
  }
}

function namesOf(nodes: ReadonlySet<string> | undefined): string {
  return [...(nodes ?? [])].toSorted().join()
}
