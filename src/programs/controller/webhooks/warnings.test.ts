// SPDX-License-Identifier: Apache-2.0
/** Tests admission warnings, with which an object is admitted and its author is informed of the consequences. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgp, NAMESPACE, peer, profile } from '../../../../test/model/objects.ts'
import { createLog } from '../../../lib/log.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { routeOf } from './routes.ts'

const PLURALS: Readonly<Record<string, string>> = { BFDProfile: 'bfdprofiles', Secret: 'secrets' }

/**
 * Creates the authenticated webhook route for a cluster with these objects. `requests` records the resources that it
 * lists.
 */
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
  ['a missing BFD profile', [], peer('p', { bfdProfile: 'fast' }), 'unknownBfdProfile', 'bfdprofiles'],
  ['an existing BFD profile', [profile('fast')], peer('p', { bfdProfile: 'fast' }), null, 'bfdprofiles'],
  ['a missing Secret', [], peer('p', { passwordSecret: { name: 's' } }), 'unknownSecret', 'secrets'],
  ['an existing Secret', [secret], peer('p', { passwordSecret: { name: 's' } }), null, 'secrets'],
  [
    'a missing key of a Secret',
    [secret],
    peer('p', { passwordSecret: { name: 's', key: 'x' } }),
    'invalidSecret',
    'secrets',
  ],
  ['a missing community alias', [], bgp('x', { communities: ['red'] }), 'unknownCommunity', 'communities'],
]
for (const [name, objects, object, code, last] of MISSING) {
  test(`webhook admits an object that references ${name}, and warns only if the reference is unresolved`, async () => {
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
