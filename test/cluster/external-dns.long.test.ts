// SPDX-License-Identifier: Apache-2.0
/**
 * Tests multi-cluster DNS with a corporate DNS server: a real ExternalDNS in each of two clusters writes the records to
 * BIND.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, readManifests } from '../../lab/cluster/apply.ts'
import type { Child } from '../../lab/cluster/child.ts'
import { serviceAccount } from '../../lab/cluster/credentials.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { fleetSecret } from '../../lab/cluster/fleet-secret.ts'
import { createNode, endpointSlice, namespace, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { render } from '../../tools/chart.ts'
import { builtExternalDns, DnsServer } from './external-dns-scene.ts'

const ROOT = join(import.meta.dirname, '../..')
const [ACCOUNT, READER] = ['fleet', 'metallb-fleet-reader'] as const
const [NAME, WILDCARD] = ['shop.example.com', '*.apps.example.com'] as const
const GLOBAL = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'
const ENDPOINTS = '/apis/externaldns.k8s.io/v1alpha1/namespaces/default/dnsendpoints'
const DEFINITIONS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const PORT = 18_080
const CONDITION = ['status', 'conditions', 0] as const
/** The ExternalDNS flags, read from the guide. */
const [, FLAGS = ''] =
  /```\n(--source=crd\n[^]*?)\n```/.exec(readFileSync(join(ROOT, 'docs/guides/one-name.md'), 'utf8')) ?? []

const PLAIN = readFileSync(join(ROOT, 'deploy/manifests/values.yaml'), 'utf8')
const SWITCHED_ON = ['--set', 'fleet.enabled=true,fleet.externalDNS.enabled=true']
const RIGHTS = [
  ...readManifests(join(ROOT, 'deploy/manifests/fleet/fleet.yaml')),
  ...readManifests(render(PLAIN, '--show-only', 'templates/fleet-external-dns.yaml', ...SWITCHED_ON)),
].filter(({ kind }) => /^(?:Cluster)?Role(?:Binding)?$/.test(kind))

class Cluster {
  readonly name: string
  /** IPv4 address of the cluster's Service. */
  readonly address: string
  readonly server: ApiServer
  #app: Server | undefined
  #fleet: ClusterProgram | undefined
  #externalDns: Child | undefined

  constructor(name: string, address: string, server: ApiServer) {
    this.name = name
    this.address = address
    this.server = server
  }

  /** IPv6 address of the cluster's Service. Nothing listens on it. */
  get address6(): string {
    return `2001:db8::${this.name}`
  }

  get client(): ApiClient {
    return this.server.client
  }

  async furnish(definition: string): Promise<void> {
    await applyCrds(this.client)
    const shop = service('shop', { ports: [{ name: 'http', protocol: 'TCP', port: PORT }] })
    await apply(this.client, [
      namespace(),
      ...readManifests(definition),
      ...RIGHTS,
      shop,
      endpointSlice('shop', ['node']),
    ])
    await createNode(this.client, 'node', { address: this.address })
    // Write the status in place of the controller, which does not run here.
    await this.client.patchStatus(shop, { loadBalancer: { ingress: [{ ip: this.address }, { ip: this.address6 }] } })
  }

  async start(dns: DnsServer, program: string): Promise<void> {
    const { server, name } = this
    const flags = [
      `--cluster=${name}`,
      `--kubeconfig=${server.kubeconfigFor(ACCOUNT)}`,
      '--pod-name=fleet-1',
      '--external-dns',
      '--cluster-networks=a=127.0.1.1/32,a=2001:db8::a/128,b=127.0.1.2/32,b=2001:db8::b/128',
    ]
    const quiet = ['--port=0', '--health-probe-port=0', `--run-dir=${scratchDirectory('run')}`, '--log-level=debug']
    this.#fleet = new ClusterProgram(['fleet-controller', ...flags, ...quiet])
    this.#externalDns = dns.externalDns(program, {
      kubeconfig: server.kubeconfig,
      port: 7979 + name.charCodeAt(0),
      flags: FLAGS.split('\n'),
    })
    await this.answer(true)
  }

  /** Starts or stops the HTTP server behind the Service. */
  async answer(does: boolean): Promise<void> {
    this.#app?.close()
    this.#app?.closeAllConnections()
    if (!does) return
    this.#app = createServer((_, response) => response.end('ok')).listen(PORT, this.address)
    await once(this.#app, 'listening')
  }

  /** Kills all processes of the cluster at once. */
  async lose(): Promise<void> {
    await Promise.all([this.answer(false), this.#fleet?.kill(), this.#externalDns?.end(), this.server.kill()])
  }

  async stop(): Promise<void> {
    await this.lose()
    await this.server.stop()
  }

  lastWords(): string {
    return `${this.#fleet?.lastWords()}\n${this.#externalDns?.lastWords()}`
  }
}

let dns: DnsServer
let program: string
let [a, b]: Cluster[] = []

before(async () => {
  const directory = await builtExternalDns()
  program = join(directory, 'external-dns')
  const users = [ACCOUNT, READER].map((name) => serviceAccount(name))
  const [one, other] = await Promise.all([startApiServer({ users }), startApiServer({ users })])
  dns = new DnsServer()
  a = new Cluster('a', '127.0.1.1', one)
  b = new Cluster('b', '127.0.1.2', other)
  const clusters = [a, b]
  const definition = join(directory, 'dnsendpoints.externaldns.k8s.io.yaml')
  await Promise.all(clusters.map((cluster) => cluster.furnish(definition)))
  const secrets = clusters.map(({ name, server }) => fleetSecret(name, server, server.tokenFor(READER)))
  for (const cluster of clusters) {
    await apply(cluster.client, secrets)
    await cluster.start(dns, program)
  }
})
after(async () => {
  await Promise.all([a?.stop(), b?.stop(), dns?.stop()])
})

function globalService(hostnames: readonly string[]): Manifest {
  const healthCheck = { tcp: {}, interval: '1s', timeout: '1s', fails: 2, passes: 1 }
  const spec = { hostnames, policy: 'failover', clusters: [{ name: 'a' }, { name: 'b' }], healthCheck }
  const metadata = { name: 'shop', namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}

function both(): [Cluster, Cluster] {
  assert.ok(a && b)
  return [a, b]
}

/** Waits until the hostname resolves to the address of this cluster only. */
async function leadsTo({ address }: Cluster): Promise<void> {
  try {
    await dns.answers(NAME, address)
  } catch (thrown) {
    throw new Error(
      `${String(thrown)}\n${both()
        .map((one) => one.lastWords())
        .join('\n')}`,
      { cause: thrown },
    )
  }
}

/** Waits until only this cluster has the DNSEndpoint. */
async function written(by: Cluster): Promise<Manifest | undefined> {
  const place = { path: ENDPOINTS, name: 'metallb-shop' }
  for (const one of both()) {
    await observed(
      one.client,
      place,
      (found) => (found !== undefined) === (one === by),
      `only ${by.name} has the DNSEndpoint (checking ${one.name})`,
    )
  }
  return await observed(by.client, place, (found) => found !== undefined, 'the DNSEndpoint exists')
}

test('ExternalDNS publishes the address of the active cluster and follows a failover', async () => {
  const [first, second] = both()
  for (const { client } of both()) await client.apply(globalService([NAME, WILDCARD]))
  await leadsTo(first)
  dns.watch(NAME)
  const endpoint = await written(first)
  const { metadata } = await first.client.get(`${GLOBAL}/shop`)
  // The owner reference makes Kubernetes delete the DNSEndpoint with the GlobalService.
  assert.equal(fieldAt(endpoint, 'metadata', 'ownerReferences', 0, 'uid'), metadata.uid)
  assert.equal(await dns.dig(NAME), first.address)
  assert.equal(await dns.dig(NAME, 'AAAA'), first.address6)
  assert.equal(await dns.dig('any.apps.example.com'), first.address)
  await first.answer(false)
  await leadsTo(second)
  await first.answer(true)
  await leadsTo(first)
})

test('the other cluster takes over the DNSEndpoint when its writer is lost, and hands it back on recovery', async () => {
  const [first, second] = both()
  await first.lose()
  await leadsTo(second)
  await first.server.start()
  await first.start(dns, program)
  await written(first)
  await leadsTo(first)
})

/** Waits until the Ready condition has this reason, and returns its message. */
async function reason({ client }: Cluster, expected: string): Promise<string> {
  const holds = (one: Manifest | undefined) => fieldAt(one, ...CONDITION, 'reason') === expected
  const object = await observed(client, { path: GLOBAL, name: 'shop' }, holds, expected)
  return String(fieldAt(object, ...CONDITION, 'message'))
}

test('the GlobalService status reports duplicate and ignored hostname annotations and a missing DNSEndpoint CRD', async () => {
  const [first, second] = both()
  const annotate = async (annotations: object) => {
    const body = { metadata: { annotations } }
    const path = '/api/v1/namespaces/default/services/shop'
    await first.client.request('PATCH', path, { body, type: 'application/merge-patch+json' })
  }
  await annotate({ 'external-dns.kubernetes.io/hostname': NAME })
  assert.match(await reason(first, 'hostnameWrittenTwice'), /^the annotation .+ of Service default\/shop has the name/)
  await annotate({
    'external-dns.kubernetes.io/hostname': null,
    'external-dns.alpha.kubernetes.io/hostname': 'old.example.com',
  })
  assert.match(await reason(first, 'hostnameIgnored'), /nobody writes the name old\.example\.com/)
  await annotate({ 'external-dns.alpha.kubernetes.io/hostname': null })
  await reason(first, 'Ready')
  const definition = { path: DEFINITIONS, name: 'dnsendpoints.externaldns.k8s.io' }
  await second.client.request('DELETE', `${definition.path}/${definition.name}`)
  await observed(second.client, definition, (found) => found === undefined, 'the CRD is deleted')
  await second.client.apply(globalService([NAME]))
  assert.match(
    await reason(second, 'dnsEndpointNotWritten'),
    /there is no definition dnsendpoints\.externaldns\.k8s\.io/,
  )
})

test('the hostname resolved to an address throughout all ExternalDNS failovers', () => {
  assert.deepEqual(dns.gaps, [])
})
