// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what a compromised cluster can do to a cluster that reads from it. fleet-controller.test.ts runs these tests
 * and provides the victim cluster.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server, type ServerResponse } from 'node:http'
import { test } from 'node:test'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { apply } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { endpointSlice, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { until } from '../../lab/wait.ts'
import { StolenCluster } from './stolen-cluster.ts'

const GLOBAL = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'
const SERVICES = '/api/v1/namespaces/default/services'

type Victim = Readonly<{
  server: ApiServer
  /** Address on which the cluster's node ports are reachable. */
  node: string
  /** Address that the GlobalService `victim` requests. */
  address: string
  /** The cluster's fleet controller process. */
  program: ClusterProgram
  /** Starts the Service `web`, which is behind the balancer. */
  web(): Promise<Readonly<{ server: Server }>>
  /** Waits until clients of the balancer get this response. */
  arrive(expected: string): Promise<void>
}>

/** Cluster IP of the Service `kubernetes`. */
const WITHIN = '10.96.0.1'

/** Builds a GlobalService whose members are the victim and the compromised cluster. */
function globalService(spec: object, name = 'victim'): Manifest {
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

function lies({ metadata, spec }: Manifest, status: object): object {
  const serves = { cluster: 'evil', endpoints: 2, announces: true, rank: 0, connected: true, traffic: 'evil' }
  return { metadata: { ...metadata, resourceVersion: '5' }, spec, status: { ...serves, ...status } }
}

const member = (cluster: string, health: string) => ({ cluster, health, addresses: ['127.0.0.9', '169.254.1.1'] })

/** Reports whether the status shows that cluster `a` has probed itself as up. */
function knows(one: Manifest | undefined): boolean {
  const found = [fieldAt(one, 'status', 'members')].flat()
  return found.some((each) => fieldAt(each, 'cluster') === 'a' && fieldAt(each, 'health') === 'Up')
}

/** Streams an endless list of large GlobalServices. */
function answerEndlessly(url: string, response: ServerResponse): void {
  if (url.includes('limit=1')) return void response.end('{"metadata":{"resourceVersion":"9"},"items":[]}')
  let count = 0
  const item = () => {
    const object = globalService({ address: 'x'.repeat(1000) }, `s${count++}`)
    return `${JSON.stringify(lies(object, { message: 'x'.repeat(100_000) }))},`
  }
  const send = () => {
    while (!response.destroyed && response.write(item()));
  }
  response.on('drain', send).write('{"items":[')
  send()
}

/** Registers the tests of a compromised remote cluster against the given victim. */
export function testStolenCluster(victim: () => Victim): void {
  test('the fleet controller ignores a compromised cluster that reports the local cluster as down and publishes forbidden addresses', async () => {
    const { server, node, address } = victim()
    const { client } = server
    const evil = new StolenCluster()
    const web = createServer((_, response) => response.end('ok'))
    const own = service('victim', { allocateLoadBalancerNodePorts: true })
    const members = [member('a', 'Down'), member('evil', 'Up')]
    evil.globalServices = [lies(globalService({ address }), { members, probeAt: ['127.0.0.9:80'] })]
    const ranks = new Set<unknown>()
    let isOver = false
    try {
      await evil.open()
      await apply(client, [own, endpointSlice('victim', ['n1']), evil.secret])
      await client.patchStatus(own, { loadBalancer: { ingress: [{ ip: address }] } })
      const port = fieldAt([fieldAt((await client.get(`${SERVICES}/victim`)).spec, 'ports')].flat()[0], 'nodePort')
      await once(web.listen(Number(port), node), 'listening')
      const seen = observed(
        client,
        { path: SERVICES, name: 'victim' },
        (one) => {
          ranks.add(one?.metadata.annotations?.['fleet.metallb.io/rank'])
          return isOver && ranks.size > 1
        },
        'the rank annotation is set',
      )
      await evil.counts()
      await client.create(globalService({ address }))
      const said = await observed(client, { path: GLOBAL, name: 'victim' }, knows, 'a has probed itself')
      isOver = true
      await client.apply({ ...own, metadata: { ...own.metadata, labels: { over: 'true' } } })
      await seen
      assert.deepEqual([...ranks], [undefined, '1'])
      const problem = [fieldAt(said, 'status', 'members')].flat().find((each) => fieldAt(each, 'cluster') === 'evil')
      assert.equal(fieldAt(problem, 'code'), 'addressRefused')
      assert.deepEqual(fieldAt(problem, 'addresses'), [])
      assert.match(String(fieldAt(problem, 'message')), /^cluster evil names 127\.0\.0\.9, which is a loopback address/)
    } finally {
      await client.delete(globalService({}))
      await client.delete(evil.secret)
      await client.delete(own)
      web.close()
      evil.close()
    }
  })
  test('the balancer sends no client to a cluster-internal address that a compromised cluster publishes', async () => {
    const { server, web, arrive } = victim()
    const { client } = server
    const evil = new StolenCluster()
    const own = await web()
    const object = globalService({ clusters: [{ name: 'evil' }, { name: 'a' }], healthCheck: { tcp: {} } }, 'web')
    evil.globalServices = [lies(object, { members: [{ cluster: 'evil', health: 'Up', addresses: [WITHIN] }] })]
    try {
      await evil.open()
      await client.apply(evil.secret)
      await client.create(object)
      await arrive('a 200')
      const refused = (one: Manifest | undefined) =>
        JSON.stringify(one).includes(`cluster evil names ${WITHIN}, which is`)
      await observed(client, { path: GLOBAL, name: 'web' }, refused, 'the address is rejected')
      await arrive('a 200')
    } finally {
      await client.delete(object)
      await client.delete(evil.secret)
      own.server.close()
      evil.close()
    }
  })

  test('the fleet controller aborts an endless response from a compromised cluster with bounded memory', async () => {
    const { server, program } = victim()
    const evil = new StolenCluster()
    let isCut = false
    evil.attack = (url, response) => {
      response.on('close', () => {
        isCut ||= !response.writableFinished
      })
      answerEndlessly(url, response)
    }
    const before = program.workingSetMb()
    try {
      await evil.open()
      await server.client.apply(evil.secret)
      await until(
        () => isCut || undefined,
        () => `it keeps reading and uses ${program.workingSetMb()} MB`,
        30_000,
      )
      const more = program.workingSetMb() - before
      assert.ok(more < 150, `${more} MB`)
    } finally {
      await server.client.delete(evil.secret)
      evil.close()
    }
  })
}
