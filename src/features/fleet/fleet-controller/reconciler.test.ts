// SPDX-License-Identifier: Apache-2.0
/** Tests how the ranks of real reconcilers change when they lose configuration or information, and in a recovery. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildCoreObject } from '../../../../test/framework/builders/model/kube-objects.ts'
import {
  SIM_CLUSTER_ADDRESSES,
  SimFleet,
  SimFleetController,
} from '../../../../test/framework/fake/fleet-controllers.ts'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { toStringMap } from '../../../lib/unstructured.ts'
import { DRAIN_ANNOTATION, FLEET_ROUTE_RANK_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'

const KEY = 'default/shop'
const ADDRESS = '203.0.113.10'
const DNS = { policy: 'failover', clusters: [{ name: 'a' }, { name: 'b' }], healthCheck: { tcp: {} } }
const ANYCAST = { ...DNS, address: ADDRESS }

type State = {
  spec: object | null
  ip: string
  endpoints: number
  isDrained: boolean
  isAnnounced: boolean
  hasNode: boolean
}

/** The objects of one cluster, which outlast its fleet controller. */
class Member {
  /** Each value that the Service's rank annotation has had. */
  ranks: string[] = []
  readonly #fleet: SimFleet
  readonly #name: string
  readonly #state: State
  #annotations: Readonly<Record<string, string>> = {}

  constructor(fleet: SimFleet, name: string, spec: object) {
    this.#fleet = fleet
    this.#name = name
    const ip = 'address' in spec ? ADDRESS : (SIM_CLUSTER_ADDRESSES[name] ?? '')
    this.#state = { spec, ip, endpoints: 1, isDrained: false, isAnnounced: true, hasNode: true }
  }

  get evaluation() {
    return this.#fleet.get(this.#name).published.get(KEY)
  }

  async update(changes: Partial<State> = {}): Promise<void> {
    const { spec, endpoints, isDrained, hasNode } = Object.assign(this.#state, changes)
    const controller = this.#fleet.get(this.#name)
    controller.onWrite = ({ object, annotations }) => {
      if (object.kind !== 'Service') return
      this.#annotations = toStringMap({ ...this.#annotations, ...annotations })
      this.ranks.push(this.#annotations[FLEET_ROUTE_RANK_ANNOTATION] ?? 'none')
      this.#putService()
    }
    controller.apply(KEY, spec, { endpoints, annotations: { [DRAIN_ANNOTATION]: String(isDrained) } })
    const id = this.#name.charCodeAt(0)
    const addresses = hasNode ? [`10.0.0.${id}`, `fd00::${id}`].map((address) => ({ type: 'InternalIP', address })) : []
    this.#put(buildCoreObject('Node', 'node', { status: { addresses } }))
    this.#putService()
    await this.#fleet.settle()
  }

  async restart(): Promise<void> {
    const { fleet, localCluster } = this.#fleet.get(this.#name)
    fleet.stop()
    this.#fleet.controllers.set(
      this.#name,
      new SimFleetController(this.#name, this.#fleet, { services: [], nodes: [] }),
    )
    for (const object of localCluster.globalServices.values()) this.#put(object)
    await this.update()
  }

  #putService(): void {
    const { ip, isAnnounced } = this.#state
    const spec = { type: 'LoadBalancer', ports: [{ port: 80, nodePort: 30_080 }] }
    const conditions = [{ type: 'metallb.io/Announced', status: isAnnounced ? 'True' : 'False' }]
    const status = { loadBalancer: { ingress: [{ ip }] }, conditions }
    this.#put(
      buildCoreObject('Service', 'shop', { spec, status }, { namespace: 'default', annotations: this.#annotations }),
    )
  }

  #put(object: KubeObject): void {
    this.#fleet.get(this.#name).localCluster.applyEvents([{ type: 'applied', object }], true)
  }
}

async function startFleet(spec: object, names = ['a', 'b']) {
  const fleet = new SimFleet(names)
  for (const name of names) fleet.health.set(name, 'up')
  const members = names.map((name) => new Member(fleet, name, spec))
  for (const member of members) await member.update()
  const [a, b] = members
  assert.ok(a && b)
  return { fleet, a, b }
}

type Fixture = Awaited<ReturnType<typeof startFleet>>

/** `expected` has the successive ranks of a and of b. With `ANYCAST`, an orphaned Service has 3, and a is drained at 5 and fails at 7. */
const CASES: readonly Readonly<{
  name: string
  spec?: object
  act(fixture: Fixture): Promise<void>
  expected: readonly [a: string, b: string]
}>[] = [
  {
    name: 'demotes a standby without its GlobalService, also after a restart during a link cut',
    async act({ fleet, b }) {
      await b.update({ spec: null })
      fleet.setPartitioned('a', 'b', true)
      await b.restart()
    },
    expected: ['1', '2 3'],
  },
  {
    name: 'keeps the rank of a standby that loses its credentials and its GlobalService',
    async act({ fleet, b }) {
      fleet.stored.delete('a')
      await b.restart()
      await b.update({ spec: null })
    },
    expected: ['1', '2'],
  },
  {
    name: 'demotes a standby whose GlobalService loses spec.address',
    act: ({ b }) => b.update({ spec: DNS }),
    expected: ['1', '2 3'],
  },
  {
    name: 'ranks a primary without its GlobalService before a drained standby',
    async act({ a, b }) {
      await b.update({ isDrained: true })
      await a.update({ spec: null })
    },
    expected: ['1 3', '2 6'],
  },
  {
    name: 'takes over from an unreadable member that fails after a restart of the standby',
    async act({ fleet, b }) {
      fleet.get('a').fleet.stop()
      fleet.setPartitioned('a', 'b', true)
      await b.restart()
      fleet.health.set('a', 'down')
      await b.update()
    },
    expected: ['1', '2 0'],
  },
  {
    name: 'keeps the order of the clusters when all lose the GlobalService',
    async act({ a, b }) {
      for (const member of [b, a]) await member.update({ spec: null })
    },
    expected: ['1 none', '2 3'],
  },
  {
    name: 'removes the rank once a Service without a GlobalService has another address',
    async act({ b }) {
      await b.update({ spec: null })
      await b.update({ ip: '192.0.2.2' })
    },
    expected: ['1', '2 3 none'],
  },
  {
    name: 'keeps the rank of a drained cluster that loses its credentials, without spec.clusters',
    spec: { address: ADDRESS },
    async act({ fleet, b }) {
      await b.update({ isDrained: true })
      fleet.stored.delete('a')
      await b.restart()
    },
    expected: ['none', 'none 5'],
  },
  {
    name: 'keeps the rank of a failing cluster that loses its probe targets',
    async act({ fleet, a }) {
      fleet.health.set('a', 'down')
      await a.update()
      await a.update({ hasNode: false })
    },
    expected: ['1 7', '2'],
  },
  {
    name: 'does not improve the rank of a recreated GlobalService before its probes are conclusive',
    async act({ fleet, a }) {
      await a.update({ spec: null })
      fleet.health.delete('a')
      await a.update({ spec: ANYCAST })
    },
    expected: ['1 3', '2'],
  },
  {
    name: 'keeps the rank of a drained cluster whose BGP sessions are down',
    async act({ a }) {
      await a.update({ isDrained: true })
      await a.update({ isAnnounced: false })
    },
    expected: ['1 5', '2'],
  },
  {
    name: 'keeps the rank of a healthy cluster whose BGP sessions are down, so that their return moves the address once',
    act: ({ a }) => a.update({ isAnnounced: false }),
    expected: ['1', '2'],
  },
]
for (const { name, spec = ANYCAST, act, expected } of CASES) {
  test(`GlobalServiceReconciler ${name}`, async () => {
    const fixture = await startFleet(spec)
    await act(fixture)
    assert.deepEqual([fixture.a.ranks.join(' '), fixture.b.ranks.join(' ')], expected)
  })
}

test('GlobalServiceReconciler lowers the rank before Pods return, so that their return moves the address once', async () => {
  const { fleet, a } = await startFleet(ANYCAST)
  await a.update({ endpoints: 0 })
  assert.deepEqual(a.ranks, ['1', '7'])
  fleet.health.delete('a')
  await a.update({ endpoints: 1 })
  assert.deepEqual(a.ranks, ['1', '7'])
  fleet.health.set('a', 'up')
  await a.update()
  assert.deepEqual(a.ranks, ['1', '7', '1'])
})

test('GlobalServiceReconciler keeps DNS away from an unreadable, drained cluster after an election and a restart', async () => {
  const { fleet, a, b } = await startFleet({ ...DNS, clusters: [...DNS.clusters, { name: 'c' }] }, ['a', 'b', 'c'])
  await a.update({ isDrained: true })
  fleet.health.set('a', 'down')
  fleet.setPartitioned('a', 'b', true)
  await fleet.settle()
  fleet.get('b').fleet.onStartedLeading()
  fleet.health.set('a', 'up')
  await a.update()
  assert.deepEqual(b.evaluation?.status.serving, ['b'])
  await b.restart()
  assert.deepEqual(b.evaluation?.status.serving, ['b'])
})

test('GlobalServiceReconciler keeps DNS at an unreadable primary that passes the probes after a restart', async () => {
  const { fleet, b } = await startFleet(DNS)
  fleet.setPartitioned('a', 'b', true)
  await b.restart()
  assert.deepEqual(b.evaluation?.status.serving, ['a'])
})

test('GlobalServiceReconciler does not count on an unreadable member that last announced nothing', async () => {
  const { fleet, a, b } = await startFleet(ANYCAST)
  await a.update({ isAnnounced: false })
  fleet.setPartitioned('a', 'b', true)
  await b.update({ endpoints: 0 })
  assert.equal(b.evaluation?.isServed, false)
})

test('GlobalServiceReconciler of a non-member that reads no member reports an outage only if no probe passes', async () => {
  const { fleet, b } = await startFleet({ ...ANYCAST, clusters: [{ name: 'a' }] })
  fleet.setPartitioned('a', 'b', true)
  await fleet.settle()
  const whileProbesPass = b.evaluation?.isServed
  fleet.health.set('a', 'down')
  await b.update()
  assert.deepEqual([whileProbesPass, b.evaluation?.isServed], [null, false])
})

test('GlobalServiceReconciler finds a hostname unserved if no cluster announces its address', async () => {
  const { a, b } = await startFleet(DNS)
  for (const member of [a, b]) await member.update({ isAnnounced: false })
  assert.deepEqual([a.evaluation?.isServed, b.evaluation?.isServed], [false, false])
})

test('GlobalServiceReconciler probes dual-stack nodes in the family of the shared address', async () => {
  const { a } = await startFleet(ANYCAST)
  assert.deepEqual(a.evaluation?.status.probeAt, ['10.0.0.97:30080'])
  await a.update({ spec: { ...ANYCAST, address: '2001:db8::10' } })
  assert.deepEqual(a.evaluation?.status.probeAt, ['[fd00::97]:30080'])
})
