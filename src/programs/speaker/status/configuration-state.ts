// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the ConfigurationState `speaker-<node>` equal to the current problems (metallb-crds: ConfigurationState), to what
 * the speaker finds wrong with its node, and to what it says while the node is drained.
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
  /** `isUrgent`: somebody may wait for it. */
  write(write: StatusWrite, isUrgent: boolean): void
}>

export class ConfigurationState {
  readonly #options: ConfigurationStateOptions
  readonly #name: string
  #summary: string | null = null
  /** By topic. */
  readonly #findings = new Map<string, readonly Finding[]>()
  /** Further status fields, by topic. */
  readonly #fields = new Map<string, Fields>()
  #drained: DrainResult | null = null
  #openConnections: number | null = null
  #surrounding: Surrounding = EMPTY_SURROUNDING
  /** The status that the object has, or is about to have. */
  #told: Fields | null = null
  #begun = false

  constructor(options: ConfigurationStateOptions) {
    this.#options = options
    this.#name = `speaker-${options.node}`
  }

  /** Returns true if the event is about this object. If somebody else changed or deleted it, it is written again. */
  take({ type, object }: ObjectEvent): boolean {
    if (object.kind !== 'ConfigurationState' || object.metadata.name !== this.#name) return false
    this.#told = type === 'applied' ? fieldsOf(object['status']) : null
    this.#put()
    return true
  }

  /** Takes the complete list of problems. */
  report(problems: readonly Problem[]): void {
    const summary = summaryOf(problems)
    if (summary === this.#summary) return
    this.#summary = summary
    this.#put()
  }

  /** Takes all that is wrong with the node, one finding of each code. Other parts name a `topic` of their own. */
  found(findings: readonly Finding[], topic = 'node', fields: Fields = {}): void {
    this.#findings.set(topic, findings)
    this.#fields.set(topic, fields)
    this.#put()
  }

  /** Takes the networks that this speaker tells of, and the strangers in them. */
  surrounded(surrounding: Surrounding): void {
    if (isDeepStrictEqual(surrounding, this.#surrounding)) return
    // The controller delays allocations from a new pool until it reads that the pool has been probed.
    const isAwaited = surrounding.probedPools.some((id) => !this.#surrounding.probedPools.includes(id))
    this.#surrounding = surrounding
    this.#put(isAwaited)
  }

  /** Takes what is left on the drained node; null if it is not drained. `kubectl metallb drain` believes only this. */
  drained(result: DrainResult | null): void {
    this.#drained = result
    this.#put()
  }

  /** Sets `status.openConnections`; null removes the field. */
  setOpenConnections(count: number | null): void {
    this.#openConnections = count
    this.#put()
  }

  /** The existing object was read; nothing is written before. */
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
