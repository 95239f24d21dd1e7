// SPDX-License-Identifier: Apache-2.0
/** Tests admission warnings, with which an object is admitted and its author is informed of the consequences. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildPeerObject,
  NAMESPACE,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { createWebhookRoute } from './routes.ts'

const PLURALS: Readonly<Record<string, string>> = { BFDProfile: 'bfdprofiles', Secret: 'secrets' }

/**
 * Creates the authenticated webhook route for a cluster with these objects. `requests` records the resources that it
 * lists.
 */
function createRoute(objects: readonly KubeObject[], requests: string[] = [], log = createLog('none')) {
  const api = {
    async request({ path }: Readonly<{ path: string }>) {
      const plural = path.split('/').at(-1) ?? ''
      requests.push(plural)
      return { metadata: {}, items: objects.filter(({ kind }) => PLURALS[kind] === plural) }
    },
    async *stream() {},
    close() {},
  }
  const route = createWebhookRoute('/secret', true, {
    api,
    namespace: NAMESPACE,
    log,
  })
  assert.ok(route.review === 'admission')
  return route
}

const secret: KubeObject = {
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 's', namespace: NAMESPACE, labels: {}, annotations: {} },
  data: { password: 'eA==' },
}
const REFERENCE_CASES: Readonly<{
  name: string
  objects: readonly KubeObject[]
  object: KubeObject
  code: string | null
  lastRequest: string
}>[] = [
  {
    name: 'a missing BFD profile',
    objects: [],
    object: buildPeerObject('p', { bfdProfile: 'fast' }),
    code: 'unknownBfdProfile',
    lastRequest: 'bfdprofiles',
  },
  {
    name: 'an existing BFD profile',
    objects: [buildBfdProfile('fast')],
    object: buildPeerObject('p', { bfdProfile: 'fast' }),
    code: null,
    lastRequest: 'bfdprofiles',
  },
  {
    name: 'a missing Secret',
    objects: [],
    object: buildPeerObject('p', { passwordSecret: { name: 's' } }),
    code: 'unknownSecret',
    lastRequest: 'secrets',
  },
  {
    name: 'an existing Secret',
    objects: [secret],
    object: buildPeerObject('p', { passwordSecret: { name: 's' } }),
    code: null,
    lastRequest: 'secrets',
  },
  {
    name: 'a missing key of a Secret',
    objects: [secret],
    object: buildPeerObject('p', { passwordSecret: { name: 's', key: 'x' } }),
    code: 'invalidSecret',
    lastRequest: 'secrets',
  },
  {
    name: 'a missing community alias',
    objects: [],
    object: buildBgpAdvertisement('x', { communities: ['red'] }),
    code: 'unknownCommunity',
    lastRequest: 'communities',
  },
]
for (const { name, objects, object, code, lastRequest } of REFERENCE_CASES) {
  test(`webhook admits an object that references ${name}, and warns only if the reference is unresolved`, async () => {
    const requests: string[] = []
    const route = createRoute(objects, requests)
    const request = { uid: 'u', operation: 'CREATE', object, oldObject: null } as const
    const { denial, warnings } = await route.decide(request, async (work) => work())
    assert.equal(denial, null)
    const codes = warnings.map((warning) => /\((\w+)\) Until then, .* keep their BGP configuration/.exec(warning)?.[1])
    assert.deepEqual(codes, code === null ? [] : [code])
    assert.ok(warnings.every(({ length }) => length <= 256))
    assert.equal(requests.at(-1), lastRequest)
  })
}

test('the webhook logs an admitted BGP object, because users search for that line', async () => {
  const lines: unknown[] = []
  const route = createRoute(
    [],
    [],
    createLog('info', (line) => lines.push(JSON.parse(line))),
  )

  const request = { uid: '1', operation: 'CREATE', object: buildPeerObject('p'), oldObject: null } as const
  await route.decide(request, async (work) => work())

  assert.partialDeepStrictEqual(lines, [{ msg: 'bgp object admitted', object: `BGPPeer/${NAMESPACE}/p` }])
})
