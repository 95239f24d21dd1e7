// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPeerObject, buildPoolObject } from '../../test/framework/builders/model/kube-objects.ts'
import { runCommandLine } from '../../test/framework/fake/cli-command-line.ts'
import type { FakeCommandContext } from '../../test/framework/fake/cli-context.ts'
import { buildLoadBalancer, createDiagnosedCluster } from '../../test/framework/fake/diagnosed-cluster.ts'
import { BGP_PEERS, IP_ADDRESS_POOLS, SERVICES } from '../kube/api-resources.ts'

function createContext(): FakeCommandContext {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  for (const key of ['default/a', 'default/b', 'default/c', 'shop/store', 'shop/old', 'shop/api', 'blog/api']) {
    api.put(SERVICES, buildLoadBalancer(key, ''))
  }
  api.put(SERVICES, buildLoadBalancer('shop/db', '', { type: 'ClusterIP' }))
  api.put(SERVICES, buildLoadBalancer('blog/store', '', { type: 'ClusterIP' }))

  const metadata = { namespace: 'shop', name: 'stray' }
  api.put(IP_ADDRESS_POOLS, { ...buildPoolObject('stray', ['192.0.2.32/28']), metadata })
  api.put(BGP_PEERS, { ...buildPeerObject('stray', { peerAddress: '10.0.0.253' }), metadata })
  return context
}

async function readError(line: string, context = createContext()): Promise<string> {
  const status = await runCommandLine(context, line.split(' '))
  assert.notEqual(status, 0)
  return context.stderr.trimEnd()
}

for (const [line, command] of [
  ['explain service store', 'explain service shop/store'],
  ['explain -o json svc/default/store -n default', 'explain service shop/store -o json'],
  ['explain service db', 'explain service shop/db'],
  ['get service store -o wide', 'get service shop/store -o wide'],
  ['history svc store --since 7d', 'history service shop/store --since 7d'],
  ['logs store --since 5m', 'logs shop/store --since 5m'],
  ['doctor --probe=store', 'doctor --probe=shop/store'],
  ['failover-test store --dry-run=client', 'failover-test shop/store --dry-run=client'],
  ['move web store --dry-run=client', 'move default/web shop/store --dry-run=client'],
  ['move old store', 'move shop/old shop/store'],
  ['move old a', 'move shop/old default/a'],
  ['explain pool stray', 'explain pool stray --metallb-namespace shop'],
  ['explain peer stray', 'explain peer stray --metallb-namespace shop'],
  ['get pool stray', 'get pool stray --metallb-namespace shop'],
  ['get peer stray', 'get peer stray --metallb-namespace shop'],
] as const) {
  test(`${line} gives the command for the object of that name in another namespace`, async () => {
    const error = await readError(line)
    assert.equal(error.split(/run: /i)[1], `kubectl metallb ${command}`, error)
  })
}

test('explain gives a command for each namespace that has a Service of that name', async () => {
  assert.equal(
    await readError('explain service api'),
    'error: Service default/api does not exist. Did you mean blog/api or shop/api? Run: kubectl metallb explain service blog/api (or: kubectl metallb explain service shop/api)',
  )
})

for (const line of ['explain service nowhere', 'get service db', 'explain pool nowhere']) {
  test(`${line} suggests no command if no other namespace has such an object`, async () => {
    assert.doesNotMatch(await readError(line), /run:/i)
  })
}

for (const verb of ['explain', 'get']) {
  test(`${verb} says that it could not search the other namespaces without the permission to list them`, async () => {
    const context = createContext()
    context.cluster.api.fail(({ namespace }) => namespace !== 'default', 'forbidden')
    const error = await readError(`${verb} service store`, context)
    assert.match(error, /You may not list the Services of all namespaces\./)
    assert.ok(error.endsWith(`run: kubectl metallb ${verb} service NAMESPACE/store`), error)
  })
}
