// SPDX-License-Identifier: Apache-2.0
/** Admission warnings: the object is accepted, and its author hears what comes of it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgp, NAMESPACE, peer, profile } from '../../../../test/model/objects.ts'
import { createLog } from '../../../lib/log.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { routeOf } from './routes.ts'

const PLURALS: Readonly<Record<string, string>> = { BFDProfile: 'bfdprofiles', Secret: 'secrets' }

/** What the API server hears of a cluster with these objects; `asked` gets the resources that are listed for it. */
function comparedWith(objects: readonly KubeObject[], asked: string[] = []) {
  const api = {
    async request({ path }: Readonly<{ path: string }>) {
      const plural = path.split('/').at(-1) ?? ''
      asked.push(plural)
      return { metadata: {}, items: objects.filter(({ kind }) => PLURALS[kind] === plural) }
    },
    async *stream() {},
    close() {},
  }
  const route = routeOf('/secret', true, { api, namespace: NAMESPACE, log: createLog('none'), losses: () => [] })
  assert.ok(route.review === 'admission')
  return route
}

const secret: KubeObject = {
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 's', namespace: NAMESPACE, labels: {}, annotations: {} },
  data: { password: 'eA==' },
}
const MISSING: [
  name: string,
  objects: readonly KubeObject[],
  object: KubeObject,
  code: string | null,
  asked: string,
][] = [
  ['a BFD profile', [], peer('p', { bfdProfile: 'fast' }), 'unknownBfdProfile', 'bfdprofiles'],
  ['a BFD profile that exists', [profile('fast')], peer('p', { bfdProfile: 'fast' }), null, 'bfdprofiles'],
  ['a Secret', [], peer('p', { passwordSecret: { name: 's' } }), 'unknownSecret', 'secrets'],
  ['a Secret that exists', [secret], peer('p', { passwordSecret: { name: 's' } }), null, 'secrets'],
  ['a key of a Secret', [secret], peer('p', { passwordSecret: { name: 's', key: 'x' } }), 'invalidSecret', 'secrets'],
  ['a community', [], bgp('x', { communities: ['red'] }), 'unknownCommunity', 'communities'],
]
for (const [name, objects, object, code, last] of MISSING) {
  test(`an object that names ${name} is accepted, with a warning if it holds something back`, async () => {
    const asked: string[] = []
    const route = comparedWith(objects, asked)
    const request = { uid: 'u', operation: 'CREATE', object, oldObject: null } as const
    const { refusal, warnings } = await route.decide(request, async (work) => work())
    assert.equal(refusal, null)
    const said = warnings.map((warning) => /\((\w+)\); until then BGP stays as it was/.exec(warning)?.[1])
    assert.deepEqual(said, code === null ? [] : [code])
    assert.ok(warnings.every(({ length }) => length <= 256))
    assert.equal(asked.at(-1), last)
  })
}
