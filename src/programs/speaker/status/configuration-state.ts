// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the ConfigurationState `speaker-<node>` (see metallb-crds) up to date with the configuration problems, the
 * findings of the node checks, and the drain status.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Finding } from '../../../advice/finding.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { ObjectEvent, StatusWrite } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { type Fields, fieldsOf } from '../../../lib/unchecked.ts'
import { EMPTY_SURROUNDING, type Surrounding } from '../../../model/network.ts'
import { nextConfigurationState } from '../../daemon/configuration-state.ts'
import { summaryOf } from '../../daemon/problem-log.ts'
import type { DrainResult } from '../drain-report.ts'

export type ConfigurationStateOptions = Readonly<{
  clock: Clock
  namespace: string
  node: string
  /** Writes the status. `isUrgent` is true if a user or the controller may be waiting for it. */
  write(write: StatusWrite, isUrgent: boolean): void
}>

/** Computes and writes the status of this speaker's ConfigurationState. */
export class ConfigurationState {
  readonly #options: ConfigurationStateOptions
  readonly #name: string
  #summary: string | null = null
  /** Findings by topic. */
  readonly #findings = new Map<string, readonly Finding[]>()
  /** Additional status fields by topic. */
  readonly #fields = new Map<string, Fields>()
  #drained: DrainResult | null = null
  #openConnections: number | null = null
  #surrounding: Surrounding = EMPTY_SURROUNDING
  /** The status that the object has or that is being written. */
  #told: Fields | null = null
  #begun = false

  constructor(options: ConfigurationStateOptions) {
    this.#options = options
    this.#name = `speaker-${options.node}`
  }

  /**
   * Handles a watch event and returns whether it concerns this ConfigurationState. Rewrites the object if another
   * client changed or deleted it.
   */
  take({ type, object }: ObjectEvent): boolean {
    if (object.kind !== 'ConfigurationState' || object.metadata.name !== this.#name) return false
    this.#told = type === 'applied' ? fieldsOf(object['status']) : null
    this.#put()
    return true
  }

  /** Replaces the list of configuration problems. */
  report(problems: readonly Problem[]): void {
    const summary = summaryOf(problems)
    if (summary === this.#summary) return
    this.#summary = summary
    this.#put()
  }

  /**
   * Replaces the findings (at most one per code) and the additional status fields of a topic. The node checks use the
   * default topic, and each other component has a separate one.
   */
  found(findings: readonly Finding[], topic = 'node', fields: Fields = {}): void {
    this.#findings.set(topic, findings)
    this.#fields.set(topic, fields)
    this.#put()
  }

  /** Sets the networks that this speaker reports and the external hosts found in them. */
  surrounded(surrounding: Surrounding): void {
    if (isDeepStrictEqual(surrounding, this.#surrounding)) return
    // The controller delays allocations from a new pool until it reads that the pool has been probed.
    const isAwaited = surrounding.probedPools.some((id) => !this.#surrounding.probedPools.includes(id))
    this.#surrounding = surrounding
    this.#put(isAwaited)
  }

  /**
   * Sets what the drained node still announces, or null if it is not drained. `kubectl metallb drain` relies solely on
   * this status.
   */
  drained(result: DrainResult | null): void {
    this.#drained = result
    this.#put()
  }

  /** Sets `status.openConnections`; null removes the field. */
  setOpenConnections(count: number | null): void {
    this.#openConnections = count
    this.#put()
  }

  /** Enables writes. Must be called after the existing object has been read. */
  begin(): void {
    this.#begun = true
    this.#put()
  }

  #put(isUrgent = false): void {
    const { clock, namespace, write } = this.#options
    if (!this.#begun || this.#summary === null) return
    const isDrained = this.#drained !== null
    const drained = {
      code: 'nodeDrained',
      severity: 'warning',
      message: this.#drained?.message ?? '',
      fix: '',
    } as const
    const findings = [...this.#findings.values()].flat()
    const { strangers: externalHosts, ...lists } = this.#surrounding
    const status = nextConfigurationState({
      type: 'configReconcilerValid',
      summary: this.#summary,
      findings: isDrained ? [...findings, drained] : findings,
      fields: {
        ...Object.fromEntries([...this.#fields.values()].flatMap((fields) => Object.entries(fields))),
        ...lists,
        externalHosts,
        drain: this.#drained?.status,
        openConnections: this.#openConnections,
      },
      said: this.#told,
      wallMs: clock.wallMs(),
    })
    if (!status) return
    this.#told = status
    write(
      { object: { kind: 'ConfigurationState', namespace, name: this.#name }, status, annotations: {} },
      isUrgent || isDrained,
    )
  }
}
