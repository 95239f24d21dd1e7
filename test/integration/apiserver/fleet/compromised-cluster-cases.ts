// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what a compromised cluster can do to a cluster that reads from it. fleet-controller.test.ts runs these tests
 * and provides the victim cluster.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server, type ServerResponse } from 'node:http'
import { test } from 'node:test'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildEndpointSlice, buildService } from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { CompromisedApiServer } from './compromised-api-server.ts'

const GLOBAL = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'
const SERVICES = '/api/v1/namespaces/default/services'

type VictimCluster = Readonly<{
  server: ApiServer
  /** Address on which the cluster's node ports are reachable. */
  node: string
  /** Address that the GlobalService `victim` requests. */
  address: string
  /** The cluster's fleet controller process. */
  program: MetallbProcess
  /** Starts the Service `web`, which is behind the balancer. */
  startWebBackend(): Promise<Readonly<{ server: Server }>>
  /** Waits until clients of the balancer get this response. */
  waitForBalancerResponse(expected: string): Promise<void>
}>

/** Cluster IP of the Service `kubernetes`. */
const KUBERNETES_SERVICE_IP = '10.96.0.1'

/** Builds a GlobalService whose members are the victim and the compromised cluster. */
function buildGlobalService(spec: object, name = 'victim'): Manifest {
  const metadata = { name, namespace: 'default' }
  const clusters = [{ name: 'a' }, { name: 'evil' }]
  const healthCheck = { http: { path: '/' }, interval: '1s' }
  return {
    apiVersion: 'fleet.metallb.io/v1alpha1',
    kind: 'GlobalService',
    metadata,
    spec: { clusters, policy: 'failover', healthCheck, ...spec },
  }
}

function withForgedStatus({ metadata, spec }: Manifest, status: object): object {
  const serves = { cluster: 'evil', endpoints: 2, announces: true, rank: 0, connected: true, traffic: 'evil' }
  return { metadata: { ...metadata, resourceVersion: '5' }, spec, status: { ...serves, ...status } }
}

const buildForgedMember = (cluster: string, health: string) => ({
  cluster,
  health,
  addresses: ['127.0.0.9', '169.254.1.1'],
})

/** Reports whether the status shows that cluster `a` has probed itself as up. */
function reportsSelfUp(one: Manifest | undefined): boolean {
  const found = [getNestedField(one, 'status', 'members')].flat()
  return found.some((each) => getNestedField(each, 'cluster') === 'a' && getNestedField(each, 'health') === 'Up')
}

/** Streams an endless list of large GlobalServices. */
function streamEndlessList(url: string, response: ServerResponse): void {
  if (url.includes('limit=1')) return void response.end('{"metadata":{"resourceVersion":"9"},"items":[]}')
  let count = 0
  const item = () => {
    const object = buildGlobalService({ address: 'x'.repeat(1000) }, `s${count++}`)
    return `${JSON.stringify(withForgedStatus(object, { message: 'x'.repeat(100_000) }))},`
  }
  const send = () => {
    while (!response.destroyed && response.write(item()));
  }
  response.on('drain', send).write('{"items":[')
  send()
}

/** Registers the tests of a compromised remote cluster against the given victim. */
export function testCompromisedCluster(victim: () => VictimCluster): void {
  test('the fleet controller ignores a compromised cluster that reports the local cluster as down and publishes forbidden addresses', async () => {
    const { server, node, address } = victim()
    const { client } = server
    const evil = new CompromisedApiServer()
    const web = createServer((_, response) => response.end('ok'))
    const local = buildService('victim', { allocateLoadBalancerNodePorts: true })
    const members = [buildForgedMember('a', 'Down'), buildForgedMember('evil', 'Up')]
    evil.globalServices = [withForgedStatus(buildGlobalService({ address }), { members, probeAt: ['127.0.0.9:80'] })]
    const ranks = new Set<unknown>()
    let isOver = false
    try {
      await evil.listen()
      await applyManifests(client, [local, buildEndpointSlice('victim', ['n1']), evil.secret])
      await client.patchStatus(local, { loadBalancer: { ingress: [{ ip: address }] } })
      const port = getNestedField(
        [getNestedField((await client.get(`${SERVICES}/victim`)).spec, 'ports')].flat()[0],
        'nodePort',
      )
      await once(web.listen(Number(port), node), 'listening')
      const seen = waitForObject(
        client,
        { path: SERVICES, name: 'victim' },
        (one) => {
          ranks.add(one?.metadata.annotations?.['fleet.metallb.io/rank'])
          return isOver && ranks.size > 1
        },
        'the rank annotation is set',
      )
      await evil.waitUntilTrusted()
      await client.create(buildGlobalService({ address }))
      const probed = await waitForObject(client, { path: GLOBAL, name: 'victim' }, reportsSelfUp, 'a has probed itself')
      isOver = true
      await client.apply({ ...local, metadata: { ...local.metadata, labels: { over: 'true' } } })
      await seen
      assert.deepEqual([...ranks], [undefined, '1'])
      const problem = [getNestedField(probed, 'status', 'members')]
        .flat()
        .find((each) => getNestedField(each, 'cluster') === 'evil')
      assert.equal(getNestedField(problem, 'code'), 'addressNotAllowed')
      assert.deepEqual(getNestedField(problem, 'addresses'), [])
      assert.match(
        String(getNestedField(problem, 'message')),
        /^Cluster evil reports 127\.0\.0\.9, which is a loopback address/,
      )
    } finally {
      await client.delete(buildGlobalService({}))
      await client.delete(evil.secret)
      await client.delete(local)
      web.close()
      evil.close()
    }
  })
  test('the balancer sends no client to a cluster-internal address that a compromised cluster publishes', async () => {
    const { server, startWebBackend, waitForBalancerResponse } = victim()
    const { client } = server
    const evil = new CompromisedApiServer()
    const local = await startWebBackend()
    const object = buildGlobalService({ clusters: [{ name: 'evil' }, { name: 'a' }], healthCheck: { tcp: {} } }, 'web')
    evil.globalServices = [
      withForgedStatus(object, { members: [{ cluster: 'evil', health: 'Up', addresses: [KUBERNETES_SERVICE_IP] }] }),
    ]
    try {
      await evil.listen()
      await client.apply(evil.secret)
      await client.create(object)
      await waitForBalancerResponse('a 200')
      const isAddressRejected = (one: Manifest | undefined) =>
        JSON.stringify(one).includes(`Cluster evil reports ${KUBERNETES_SERVICE_IP}, which is`)
      await waitForObject(client, { path: GLOBAL, name: 'web' }, isAddressRejected, 'the address is rejected')
      await waitForBalancerResponse('a 200')
    } finally {
      await client.delete(object)
      await client.delete(evil.secret)
      local.server.close()
      evil.close()
    }
  })

  test('the fleet controller aborts an endless response from a compromised cluster with bounded memory', async () => {
    const { server, program } = victim()
    const evil = new CompromisedApiServer()
    let isCut = false
    evil.attack = (url, response) => {
      response.on('close', () => {
        isCut ||= !response.writableFinished
      })
      streamEndlessList(url, response)
    }
    const before = program.workingSetMb()
    try {
      await evil.listen()
      await server.client.apply(evil.secret)
      await pollUntil(
        () => isCut || undefined,
        () => `it keeps reading and uses ${program.workingSetMb()} MB`,
        30_000,
      )
      const growthMb = program.workingSetMb() - before
      assert.ok(growthMb < 150, `${growthMb} MB`)
    } finally {
      await server.client.delete(evil.secret)
      evil.close()
    }
  })
}
