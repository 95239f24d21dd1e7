// SPDX-License-Identifier: Apache-2.0
import type { HealthCheckKey } from '../health-check.ts'
import type { HealthCheckResults } from './health-check-codec.ts'

/** The members that pass a health check and the members that fail it. */
type MembersByResult = Readonly<{ passing: Set<string>; failing: Set<string> }>

const NO_RESULTS: HealthCheckResults = new Map()

/**
 * Aggregates the health check results that members publish. It tracks which checks each change affects, so that a
 * flapping port replans only the Services that use it.
 */
export class HealthCheckAggregator {
  readonly #resultsByMember = new Map<string, HealthCheckResults>()
  readonly #membersByCheck = new Map<HealthCheckKey, MembersByResult>()
  readonly #changed = new Set<HealthCheckKey>()
  #startingMember: string | null = null

  /**
   * Replaces the health check results of all members, keyed by name. `startingMember` has no results yet and must not
   * take over from a healthy member.
   */
  update(members: ReadonlyMap<string, HealthCheckResults>, startingMember: string | null): void {
    for (const name of this.#resultsByMember.keys()) {
      if (!members.has(name)) this.#updateMember(name, NO_RESULTS)
    }
    for (const [name, states] of members) this.#updateMember(name, states)

    // The starting member counts as failing every check that it has not passed yet, so any check may be affected.
    if (startingMember !== this.#startingMember) {
      this.#startingMember = startingMember
      for (const check of this.#membersByCheck.keys()) this.#changed.add(check)
    }
  }

  /** Returns whether at least one member passes the health check. */
  isPassed(check: HealthCheckKey): boolean {
    return (this.#membersByCheck.get(check)?.passing.size ?? 0) > 0
  }

  /**
   * Returns the members that fail the health check. Returns undefined if no member passes it, in which case the check
   * has no effect.
   */
  get(check: HealthCheckKey): ReadonlySet<string> | undefined {
    const { passing, failing } = this.#membersByCheck.get(check) ?? {}
    if (!passing || !failing || passing.size === 0) return undefined

    // A starting member counts as failing until it passes the check.
    const startingMember = this.#startingMember
    if (startingMember === null || passing.has(startingMember)) return failing
    return new Set([...failing, startingMember])
  }

  /** Returns and clears the health checks whose effect may have changed since the last call. */
  takeChanged(): readonly HealthCheckKey[] {
    const changed = [...this.#changed]
    this.#changed.clear()
    return changed
  }

  #updateMember(name: string, states: HealthCheckResults): void {
    const before = this.#resultsByMember.get(name) ?? NO_RESULTS
    if (states === before) return

    if (states.size > 0) this.#resultsByMember.set(name, states)
    else this.#resultsByMember.delete(name)

    for (const check of new Set([...before.keys(), ...states.keys()])) {
      if (before.get(check) !== states.get(check)) this.#recordResult(check, name, states.get(check))
    }
  }

  /**
   * Records one member's result for a check, and marks the check as changed if its failing members now differ. A result
   * that is pending, or undefined because the member no longer reports the check, neither passes nor fails.
   */
  #recordResult(check: HealthCheckKey, name: string, state: string | undefined): void {
    const results = this.#membersByCheck.get(check) ?? { passing: new Set(), failing: new Set() }
    const failingBefore = joinSortedNames(this.get(check))

    if (state === 'passing') results.passing.add(name)
    else results.passing.delete(name)
    if (state === 'failing') results.failing.add(name)
    else results.failing.delete(name)

    if (results.passing.size + results.failing.size > 0) this.#membersByCheck.set(check, results)
    else this.#membersByCheck.delete(check)

    if (joinSortedNames(this.get(check)) !== failingBefore) this.#changed.add(check)
  }
}

function joinSortedNames(nodes: ReadonlySet<string> | undefined): string {
  return [...(nodes ?? [])].toSorted().join()
}
