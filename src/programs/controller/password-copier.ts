// SPDX-License-Identifier: Apache-2.0
import { isDeepStrictEqual } from 'node:util'
import { hasCode, type KubeApi, MERGE_PATCH } from '../../kube/api.ts'
import { pathOf, SECRETS } from '../../kube/resource.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { KubeObject, ObjectEvent, ObjectListener, ObjectSource } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { fieldsOf } from '../../lib/unchecked.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import { copyPasswords, PASSWORDS } from '../../model/password-copy.ts'
import { FaultLog } from '../daemon/fault-log.ts'

export type CopierOptions = Readonly<{
  api: KubeApi
  /** The namespace in which MetalLB is installed. */
  namespace: string
  /** Returns whether this controller is the leader. Only the leader writes the password Secret. */
  mayWrite(): boolean
  clock: Clock
  log: Log
}>

/**
 * Wraps an object source and copies the passwords that BGPPeers reference into one Secret for the speakers
 * (model/password-copy.ts). Nothing is written until a BGPPeer references a Secret.
 */
export class PasswordCopier implements ObjectSource {
  readonly #source: ObjectSource
  readonly #options: CopierOptions
  readonly #peers = new Map<string, KubeObject>()
  readonly #secrets = new Map<string, KubeObject>()
  readonly #queue: WorkQueue
  /** Whether the initial list is complete. Before that, a peer whose Secret has not arrived would lose its password. */
  #isComplete = false

  constructor(source: ObjectSource, options: CopierOptions) {
    const { clock, log } = options
    this.#source = source
    this.#options = options
    const faults = new FaultLog(log, 'the passwords of BGP peers could not be copied for speakers')
    this.#queue = new WorkQueue({
      name: 'copying passwords',
      workers: 1,
      work: () => this.#copy(),
      onFault: (secret, fault) => faults.say(fault, { object: `Secret/${secret}` }),
      clock,
      random: Math.random,
    })
  }

  async start({ onEvents, onProblems }: ObjectListener): Promise<void> {
    const take = (events: readonly ObjectEvent[]) => {
      onEvents(events)
      this.#take(events)
    }
    await this.#source.start({ onEvents: take, onProblems })
    this.#isComplete = true
    this.look()
  }

  refresh(): Promise<void> {
    return this.#source.refresh()
  }

  locate(problem: Problem): Problem {
    return this.#source.locate(problem)
  }

  stop(): Promise<void> {
    this.#queue.close()
    return this.#source.stop()
  }

  /** Schedules a reconcile of the password Secret. A new leader calls this because it skipped writes as a follower. */
  look(): void {
    if (this.#isComplete) this.#queue.add(PASSWORDS)
  }

  #take(events: readonly ObjectEvent[]): void {
    let isOurs = false
    for (const { type, object } of events) {
      const known = object.kind === 'BGPPeer' ? this.#peers : object.kind === 'Secret' ? this.#secrets : null
      if (type === 'deleted') known?.delete(object.metadata.name)
      else known?.set(object.metadata.name, object)
      isOurs ||= known !== null
    }
    if (isOurs) this.look()
  }

  async #copy(): Promise<void> {
    const { api, namespace, mayWrite } = this.#options
    const known = this.#secrets.get(PASSWORDS)
    const before = fieldsOf(known?.['data'])
    const data = copyPasswords(this.#peers.values(), (name) => this.#secrets.get(name))
    if (!mayWrite() || isDeepStrictEqual({ ...before }, data)) return
    const place = { namespace, name: PASSWORDS }
    const gone = Object.keys(before).filter((name) => !Object.hasOwn(data, name))
    const patch = {
      metadata: { resourceVersion: known?.metadata.resourceVersion },
      data: { ...data, ...Object.fromEntries(gone.map((name) => [name, null])) },
    }
    const fresh = { apiVersion: 'v1', kind: 'Secret', type: 'Opaque', metadata: place, data }
    try {
      await api.request(
        known
          ? { method: 'PATCH', path: pathOf(SECRETS, place), body: patch, contentType: MERGE_PATCH }
          : { method: 'POST', path: pathOf(SECRETS, { namespace }), body: fresh },
      )
    } catch (thrown) {
      // The Secret has changed. The watch will deliver the new version, which triggers another reconcile.
      if (!hasCode(thrown, 'conflict', 'alreadyExists', 'notFound')) throw thrown
    }
  }
}
