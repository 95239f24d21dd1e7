// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { KubeObject, ObjectWatchEvent } from '../lib/kube-object.ts'
import { buildObjectKey } from '../lib/kube-object.ts'
import { SERVICES } from './api-resources.ts'
import { ObjectVersionStore } from './reflector-store.ts'
import { ResourceVersionTracker } from './resource-versions.ts'
import { ObjectTrimmer } from './trim-cached-objects.ts'

const buildService = (name: string, version: number): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'default', labels: {}, annotations: {}, resourceVersion: String(version) },
})

const formatEvent = (event: ObjectWatchEvent | null): string[] =>
  event ? [`${event.type} ${event.object.metadata.name} ${event.object.metadata.resourceVersion ?? ''}`.trim()] : []

class StoreFixture {
  readonly versions = new ResourceVersionTracker()
  readonly store = new ObjectVersionStore(this.versions, new ObjectTrimmer(SERVICES))

  list(...objects: readonly KubeObject[]): string[] {
    return [...this.store.replace(objects)].flatMap(formatEvent)
  }

  apply(name: string, version: number): string[] {
    return formatEvent(this.store.apply(buildService(name, version)))
  }

  delete(name: string, version: number): string[] {
    return formatEvent(this.store.delete(buildService(name, version)))
  }
}

const SCENARIOS: Readonly<{ name: string; run: (fixture: StoreFixture) => string[][]; expected: string[][] }>[] = [
  {
    name: 'ObjectVersionStore emits every object of the first list and nothing for an identical relist',
    run: (fixture) => [
      fixture.list(buildService('a', 1), buildService('b', 2)),
      fixture.list(buildService('a', 1), buildService('b', 2)),
    ],
    expected: [['applied a 1', 'applied b 2'], []],
  },
  {
    name: 'ObjectVersionStore emits only the changes of a relist, deletions first',
    run: (fixture) => [
      fixture.list(buildService('a', 1), buildService('b', 2), buildService('c', 3)),
      fixture.list(buildService('b', 5), buildService('c', 3), buildService('d', 6)),
    ],
    expected: [
      ['applied a 1', 'applied b 2', 'applied c 3'],
      ['deleted a', 'applied b 5', 'applied d 6'],
    ],
  },
  {
    name: 'ObjectVersionStore drops duplicate and older watch events',
    run: (fixture) => [fixture.apply('a', 4), fixture.apply('a', 4), fixture.apply('a', 3), fixture.apply('a', 5)],
    expected: [['applied a 4'], [], [], ['applied a 5']],
  },
  {
    name: 'ObjectVersionStore ignores the deletion of an object that was never delivered',
    run: (fixture) => [fixture.delete('a', 4)],
    expected: [[]],
  },
  {
    name: 'ObjectVersionStore emits a recreated object even if its resourceVersion is older',
    run: (fixture) => [fixture.apply('a', 4), fixture.delete('a', 5), fixture.delete('a', 5), fixture.apply('a', 3)],
    expected: [['applied a 4'], ['deleted a 5'], [], ['applied a 3']],
  },
  {
    name: 'ObjectVersionStore drops events older than a local write and emits that write once',
    run: (fixture) => {
      const first = fixture.apply('a', 4)
      fixture.versions.recordWrite(buildObjectKey('Service', 'default', 'a'), '7')
      return [first, fixture.apply('a', 6), fixture.apply('a', 7), fixture.apply('a', 7)]
    },
    expected: [['applied a 4'], [], ['applied a 7'], []],
  },
  {
    name: 'ObjectVersionStore treats a listed version below the delivered one as an etcd restore, but drops one that only predates a local write',
    run: (fixture) => {
      const first = [...fixture.list(buildService('a', 4), buildService('b', 5)), ...fixture.apply('a', 9)]
      fixture.versions.recordWrite(buildObjectKey('Service', 'default', 'b'), '12')
      return [first, fixture.list(buildService('a', 7), buildService('b', 10)), fixture.apply('a', 8)]
    },
    expected: [['applied a 4', 'applied b 5', 'applied a 9'], ['applied a 7'], ['applied a 8']],
  },
  {
    name: 'ObjectVersionStore emits the restored objects once after resetVersions',
    run: (fixture) => {
      const first = fixture.list(buildService('a', 104), buildService('b', 105))
      fixture.store.resetVersions()
      return [first, fixture.list(buildService('a', 4)), fixture.list(buildService('a', 4))]
    },
    expected: [['applied a 104', 'applied b 105'], ['deleted b', 'applied a 4'], []],
  },
]
for (const { name, run, expected } of SCENARIOS) {
  test(name, () => assert.deepEqual(run(new StoreFixture()), expected))
}

test('ObjectVersionStore tracks at most maxObjects Kubernetes objects, and a deletion frees a slot', () => {
  const versions = new ResourceVersionTracker()
  const store = new ObjectVersionStore(versions, new ObjectTrimmer(SERVICES), 2)
  const delivered = ['a', 'b', 'c'].flatMap((name) => formatEvent(store.apply(buildService(name, 1))))
  assert.deepEqual([delivered, versions.size], [['applied a 1', 'applied b 1'], 2])
  store.delete(buildService('a', 2))
  assert.deepEqual(
    [buildService('c', 3), buildService('b', 4), buildService('d', 5)].map(
      (one) => formatEvent(store.apply(one)).length,
    ),
    [1, 1, 0],
  )
})

test('replaying the events that ObjectVersionStore emits always reproduces the most recent list of Kubernetes objects', async () => {
  const lists = fc.array(fc.dictionary(fc.constantFrom('a', 'b', 'c', 'd'), fc.boolean()), { maxLength: 8 })
  await fc.assert(
    fc.property(lists, (rounds) => {
      const fixture = new StoreFixture()
      const mirror = new Map<string, string>()
      const versions = new Map<string, number>()
      let version = 0

      for (const round of rounds) {
        const objects = Object.entries(round).map(([name, changed]) => {
          const now = changed || !versions.has(name) ? ++version : (versions.get(name) ?? 0)
          versions.set(name, now)
          return buildService(name, now)
        })
        for (const name of versions.keys()) if (!(name in round)) versions.delete(name)

        for (const event of fixture.store.replace(objects)) {
          if (event?.type === 'applied') {
            mirror.set(event.object.metadata.name, event.object.metadata.resourceVersion ?? '')
          } else if (event) mirror.delete(event.object.metadata.name)
        }

        assert.deepEqual(mirror, new Map([...versions].map(([name, at]) => [name, `${at}`])))
        assert.equal(fixture.versions.size, versions.size)
      }
    }),
  )
})
