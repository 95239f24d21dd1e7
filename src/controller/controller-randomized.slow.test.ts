// SPDX-License-Identifier: Apache-2.0
/**
 * Randomized test with one long-running leader while Services, pools and write delays change. The final state must
 * equal the state that a newly started controller computes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPoolObject } from '../../test/framework/builders/model/kube-objects.ts'
import { flushEventLoop } from '../../test/framework/fake/clock.ts'
import { SimControllerReplica } from '../../test/framework/fake/controller-replica.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { createSeededRandomInt, type RandomInt } from '../../test/framework/seeded-random.ts'
import { parseServiceStatus } from '../ipam/service-status.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { Controller } from './controller.ts'

const RUNS = Number(process.env['FUZZ_RUNS'] ?? 200)
const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const STEPS = 40
const NAMES = 20

type ServiceGenerator = (roll: RandomInt) => Readonly<{ spec?: object; annotations?: Readonly<Record<string, string>> }>

/** Generators for the kinds of request that a user can make in a Service. */
const SERVICE_GENERATORS: readonly ServiceGenerator[] = [
  () => ({}),
  () => ({}),
  () => ({}),
  (roll) => ({ spec: { ports: [{ port: 80 + roll(3) }] } }),
  () => ({ spec: { type: 'ClusterIP' } }),
  () => ({ spec: { loadBalancerClass: 'somebody.else/lb' } }),
  (roll) => ({ annotations: { 'metallb.io/loadBalancerIPs': `192.0.2.${10 + roll(7)}` } }),
  (roll) => ({ annotations: { 'metallb.io/address-pool': roll(2) === 0 ? 'a' : 'b' } }),
  (roll) => ({ annotations: { 'metallb.io/address-pool': 'x' }, spec: { ports: [{ port: 80 + roll(3) }] } }),
  (roll) => ({ annotations: { 'metallb.io/allow-shared-ip': 'k' }, spec: { ports: [{ port: 80 + roll(3) }] } }),
]
const POOLS: readonly (readonly KubeObject[])[] = [
  [buildPoolObject('c', ['203.0.113.1/32'])],
  [buildPoolObject('d', ['203.0.113.2/32'])],
  [buildPoolObject('a', ['192.0.2.10-192.0.2.14'])],
  [buildPoolObject('a', ['192.0.2.10-192.0.2.12'])],
  [buildPoolObject('a', ['192.0.2.13-192.0.2.16'], { autoAssign: false })],
  [buildPoolObject('b', ['198.51.100.0/31'])],
  [buildPoolObject('b', ['198.51.100.0/30'], { avoidBuggyIPs: true, serviceAllocation: { priority: 1 } })],
  // This pool makes the configuration invalid, which blocks changes to the other pools.
  [buildPoolObject('z', ['192.0.2.12/32'])],
]

class History {
  readonly api = new MemoryApiServer({ versioned: true })
  readonly #roll: RandomInt
  /** Separate from `#roll`, because the number of delays depends on timers, and a seed must give the same changes. */
  readonly #rollDelay: RandomInt
  #uids = 0

  constructor(seed: number) {
    this.#roll = createSeededRandomInt(seed)
    this.#rollDelay = createSeededRandomInt(seed)
    this.api.apply(...POOLS.slice(0, 1 + this.#roll(POOLS.length)).flat())
  }

  async startLeader(): Promise<SimControllerReplica> {
    const replica = new SimControllerReplica(this.api, {
      create: (options) => new Controller(options),
      delay: () => this.#rollDelay(4),
    })
    await replica.controller.start()
    await replica.lead()
    return replica
  }

  /** Applies one random change to a Service or a pool. */
  step(): void {
    const roll = this.#roll
    const name = `s${roll(NAMES)}`
    const action = roll(20)
    if (action < 12) this.api.apply(this.#buildService(name))
    else if (action < 15) this.api.delete('Service', 'default', name)
    else if (action === 15) {
      this.api.delete('Service', 'default', name)
      this.api.apply(this.#buildService(name))
    } else if (action < 18) this.api.apply(...(POOLS[roll(POOLS.length)] ?? []))
    else if (action === 18) this.api.delete('IPAddressPool', 'metallb-system', 'abcdz'[roll(5)] ?? '')
    else this.#clear()
  }

  /** Deletes about half of the Services, as when a namespace is deleted. */
  #clear(): void {
    for (let index = 0; index < NAMES; index++) {
      const isKnown = this.api.objects.has(`Service/default/s${index}`)
      if (isKnown && this.#roll(2) === 0) this.api.delete('Service', 'default', `s${index}`)
    }
  }

  waitRandomTicks(maxTicks: number): Promise<void> {
    return waitTicks(this.#roll(maxTicks))
  }

  readAssignments(): Map<string, string> {
    const services = [...this.api.objects.values()].filter(({ kind }) => kind === 'Service')
    return new Map(
      services.map((object) => [
        object.metadata.name,
        `${parseServiceStatus(object).ips.join()} ${parseServiceStatus(object).condition?.reason ?? ''}`,
      ]),
    )
  }

  /**
   * Maps the conflicts of Services with a sharing key to poolExhausted, because in a full pool their reason depends on
   * the current users of its addresses.
   */
  normalizeReasons(assignments: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
    return new Map(
      [...assignments].map(([name, text]) => {
        const key = this.api.objects.get(`Service/default/${name}`)?.metadata.annotations['metallb.io/allow-shared-ip']
        return [name, key && CONFLICT_REASONS.has(text) ? ' poolExhausted' : text]
      }),
    )
  }

  #buildService(name: string): KubeObject {
    const known = this.api.objects.get(`Service/default/${name}`)
    const uid = known?.metadata.uid ?? `uid-${this.#uids++}`
    const { spec = {}, annotations = {} } =
      SERVICE_GENERATORS[this.#roll(SERVICE_GENERATORS.length)]?.(this.#roll) ?? {}
    return {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name, namespace: 'default', labels: {}, annotations, uid },
      spec: { type: 'LoadBalancer', clusterIP: '10.96.0.1', ports: [{ port: 80 }], ...spec },
    }
  }
}

/**
 * Failure reasons whose messages name the other users of an address and may be outdated. A change of those users does
 * not requeue a Service that would fail again, because the cost of a change would then grow with the number of pending
 * Services.
 */
const CONFLICT_REASONS: ReadonlySet<string> = new Set([' addressInUse', ' portInUse'])

async function waitTicks(count: number): Promise<void> {
  for (let left = count; left > 0; left--) await new Promise(setImmediate)
}

async function waitUntilIdle({ controller }: SimControllerReplica): Promise<void> {
  for (let times = 0; times < 5; times++) {
    await controller.idle()
    await flushEventLoop()
  }
}

test(`Controller converges so that a new leader has nothing to write (${RUNS} random histories)`, async () => {
  let assignedCount = 0
  for (let seed = SEED; seed < SEED + RUNS; seed++) {
    const history = new History(seed)
    const leader = await history.startLeader()

    for (let step = 0; step < STEPS; step++) {
      history.step()
      await history.waitRandomTicks(8)
    }
    history.api.delete('IPAddressPool', 'metallb-system', 'z')
    await waitUntilIdle(leader)

    const before = history.readAssignments()
    const known = history.normalizeReasons(before)
    assignedCount += [...before.values()].filter((text) => !text.startsWith(' ')).length
    const writes = history.api.statusWrites.length

    leader.kill()
    const next = await history.startLeader()
    await waitUntilIdle(next)

    const after = history.readAssignments()
    assert.deepEqual(history.normalizeReasons(after), known, `seed ${seed}`)
    const hasConflictReason = (name: string) => [before, after].some((one) => CONFLICT_REASONS.has(one.get(name) ?? ''))
    const newWrites = history.api.statusWrites.slice(writes).filter(({ object: { kind, name } }) => {
      return kind === 'Service' && !hasConflictReason(name)
    })
    assert.deepEqual(newWrites, [], `seed ${seed}`)

    await next.controller.stop()
  }

  assert.ok(assignedCount > RUNS, 'too few Services got an address')
})
