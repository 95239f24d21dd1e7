// SPDX-License-Identifier: Apache-2.0
/**
 * Tests multi-cluster DNS with a corporate DNS server: a real ExternalDNS in each of two clusters writes the records to
 * BIND.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests, readManifests } from '../../../framework/apiserver/apply-manifests.ts'
import type { ManagedChildProcess } from '../../../framework/apiserver/child-process.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { buildFleetSecret } from '../../../framework/apiserver/fleet-secret.ts'
import { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildNamespace,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { BindServer, buildExternalDns } from '../../../framework/fleet/external-dns-fixture.ts'
import { mention } from '../../../framework/mention.ts'
import { run } from '../../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../../framework/netns/sandbox.ts'

// Temporary directories are named by PID, and PIDs are unique only within the sandbox.
process.env['TMPDIR'] = getSandboxDirectory()

const ROOT = join(import.meta.dirname, '../../../..')
const [ACCOUNT, READER] = ['fleet', 'metallb-fleet-reader'] as const
const [NAME, WILDCARD] = ['shop.example.com', '*.apps.example.com'] as const
const GLOBAL = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'
const ENDPOINTS = '/apis/externaldns.k8s.io/v1alpha1/namespaces/default/dnsendpoints'
const CRDS_PATH = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const PORT = 18_080
const CONDITION = ['status', 'conditions', 0] as const
/** The ExternalDNS flags, read from the guide. */
const [, FLAGS = ''] =
  /```\n(--source=crd\n[^]*?)\n```/.exec(readFileSync(join(ROOT, 'docs/guides/multi-cluster/dns.md'), 'utf8')) ?? []

const MANIFEST_VALUES = readFileSync(join(ROOT, 'deploy/manifests/values.yaml'), 'utf8')
const ENABLE_EXTERNAL_DNS = ['--set', 'fleet.enabled=true,fleet.externalDNS.enabled=true']
const RBAC_OBJECTS = [
  ...readManifests(join(ROOT, 'deploy/manifests/fleet/fleet.yaml')),
  ...readManifests(
    renderChart(MANIFEST_VALUES, '--show-only', 'templates/fleet-external-dns.yaml', ...ENABLE_EXTERNAL_DNS),
  ),
].filter(({ kind }) => /^(?:Cluster)?Role(?:Binding)?$/.test(kind))

class Cluster {
  readonly name: string
  /** IPv4 address of the cluster's Service. */
  readonly address: string
  readonly server: ApiServer
  #apps: readonly Server[] = []
  #fleet: MetallbProcess | undefined
  #externalDns: ManagedChildProcess | undefined

  constructor(name: string, address: string, server: ApiServer) {
    this.name = name
    this.address = address
    this.server = server
  }

  /** IPv6 address of the cluster's Service. */
  get address6(): string {
    return `2001:db8::${this.name}`
  }

  get client(): ApiClient {
    return this.server.client
  }

  async install(crd: string): Promise<void> {
    await run(['ip', 'address', 'add', this.address6, 'dev', 'lo', 'nodad'])
    await applyCrds(this.client)
    const shop = buildService('shop', { ports: [{ name: 'http', protocol: 'TCP', port: PORT }] })
    await applyManifests(this.client, [
      buildNamespace(),
      ...readManifests(crd),
      ...RBAC_OBJECTS,
      shop,
      buildEndpointSlice('shop', ['node']),
    ])
    await createNode(this.client, 'node', { address: this.address })
    // Write the status in place of the controller, which does not run here.
    await this.client.patchStatus(shop, { loadBalancer: { ingress: [{ ip: this.address }, { ip: this.address6 }] } })
  }

  async start(dns: BindServer, externalDnsBinary: string): Promise<void> {
    const { server, name } = this
    const flags = [
      `--cluster=${name}`,
      `--kubeconfig=${server.createKubeconfig(ACCOUNT)}`,
      '--pod-name=fleet-1',
      '--external-dns',
      '--cluster-networks=a=127.0.1.1/32,a=2001:db8::a/128,b=127.0.1.2/32,b=2001:db8::b/128',
    ]
    const commonFlags = [
      '--port=0',
      '--health-probe-port=0',
      `--run-dir=${createScratchDirectory('run')}`,
      '--log-level=debug',
    ]
    this.#fleet = new MetallbProcess(['fleet-controller', ...flags, ...commonFlags])
    this.#externalDns = dns.startExternalDns(externalDnsBinary, {
      kubeconfig: server.kubeconfig,
      port: 7979 + name.charCodeAt(0),
      flags: FLAGS.split('\n'),
    })
    await this.setBackendUp(true)
  }

  /** Starts or stops the HTTP server behind the Service. */
  async setBackendUp(isUp: boolean): Promise<void> {
    for (const app of this.#apps) app.close().closeAllConnections()
    const addresses = isUp ? [this.address, this.address6] : []
    this.#apps = addresses.map((address) => createServer((_, response) => response.end('ok')).listen(PORT, address))
    await Promise.all(this.#apps.map((app) => once(app, 'listening')))
  }

  /** Kills all processes of the cluster at once. */
  async killAll(): Promise<void> {
    await Promise.all([
      this.setBackendUp(false),
      this.#fleet?.kill(),
      this.#externalDns?.terminate(),
      this.server.kill(),
    ])
  }

  async stop(): Promise<void> {
    await this.killAll()
    await this.server.stop()
  }

  getLogTail(): string {
    return `${this.#fleet?.formatLogTail()}\n${this.#externalDns?.formatLogTail()}`
  }
}

let dns: BindServer
let externalDnsBinary: string
let [a, b]: Cluster[] = []

before(async () => {
  const directory = await buildExternalDns()
  externalDnsBinary = join(directory, 'external-dns')
  const users = [ACCOUNT, READER].map((name) => createServiceAccountUser(name))
  const [one, other] = await Promise.all([startApiServer({ users }), startApiServer({ users })])
  dns = new BindServer()
  a = new Cluster('a', '127.0.1.1', one)
  b = new Cluster('b', '127.0.1.2', other)
  const clusters = [a, b]
  const crd = join(directory, 'dnsendpoints.externaldns.k8s.io.yaml')
  await Promise.all(clusters.map((cluster) => cluster.install(crd)))
  const secrets = clusters.map(({ name, server }) => buildFleetSecret(name, server, server.getToken(READER)))
  for (const cluster of clusters) {
    await applyManifests(cluster.client, secrets)
    await cluster.start(dns, externalDnsBinary)
  }
})
after(async () => {
  await Promise.all([a?.stop(), b?.stop(), dns?.stop()])
})

function globalService(hostnames: readonly string[]): Manifest {
  const healthCheck = { tcp: {}, interval: '1s', timeout: '1s', failureThreshold: 2, successThreshold: 1 }
  const spec = { hostnames, policy: 'failover', clusters: [{ name: 'a' }, { name: 'b' }], healthCheck }
  const metadata = { name: 'shop', namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}

function getClusters(): [Cluster, Cluster] {
  assert.ok(a && b)
  return [a, b]
}

/** Waits until the hostname resolves to the address of this cluster only. */
async function waitForDnsTarget({ address }: Cluster): Promise<void> {
  try {
    await dns.waitForAddresses(NAME, address)
  } catch (thrown) {
    throw new Error(
      `${String(thrown)}\n${getClusters()
        .map((one) => one.getLogTail())
        .join('\n')}`,
      { cause: thrown },
    )
  }
}

/** Waits until only this cluster has the DNSEndpoint. */
async function waitForDnsEndpointWriter(by: Cluster): Promise<Manifest | undefined> {
  const target = { path: ENDPOINTS, name: 'metallb-shop' }
  for (const one of getClusters()) {
    await waitForObject(
      one.client,
      target,
      (found) => (found !== undefined) === (one === by),
      `only ${by.name} has the DNSEndpoint (checking ${one.name})`,
    )
  }
  return await waitForObject(by.client, target, (found) => found !== undefined, 'the DNSEndpoint exists')
}

test('ExternalDNS publishes the address of the active cluster and follows a failover', async () => {
  const [first, second] = getClusters()
  for (const { client } of getClusters()) await client.apply(globalService([NAME, WILDCARD]))
  await waitForDnsTarget(first)
  dns.monitorGaps(NAME)
  const endpoint = await waitForDnsEndpointWriter(first)
  const { metadata } = await first.client.get(`${GLOBAL}/shop`)
  // The owner reference makes Kubernetes delete the DNSEndpoint with the GlobalService.
  assert.equal(getNestedField(endpoint, 'metadata', 'ownerReferences', 0, 'uid'), metadata.uid)
  assert.equal(await dns.dig(NAME), first.address)
  assert.equal(await dns.dig(NAME, 'AAAA'), first.address6)
  assert.equal(await dns.dig('any.apps.example.com'), first.address)
  await first.setBackendUp(false)
  await waitForDnsTarget(second)
  await first.setBackendUp(true)
  await waitForDnsTarget(first)
})

test('the other cluster takes over the DNSEndpoint when its writer is lost, and hands it back on recovery', async () => {
  const [first, second] = getClusters()
  await first.killAll()
  await waitForDnsTarget(second)
  await first.server.start()
  await first.start(dns, externalDnsBinary)
  await waitForDnsEndpointWriter(first)
  await waitForDnsTarget(first)
})

/** Waits until the Ready condition has this reason, and returns its message. */
async function waitForReadyReason({ client }: Cluster, expected: string): Promise<string> {
  const holds = (one: Manifest | undefined) => getNestedField(one, ...CONDITION, 'reason') === expected
  const object = await waitForObject(client, { path: GLOBAL, name: 'shop' }, holds, expected)
  return String(getNestedField(object, ...CONDITION, 'message'))
}

test('the GlobalService status reports duplicate and ignored hostname annotations and a missing DNSEndpoint CRD', async () => {
  const [first, second] = getClusters()
  const annotate = async (annotations: object) => {
    const body = { metadata: { annotations } }
    const path = '/api/v1/namespaces/default/services/shop'
    await first.client.request('PATCH', path, { body, type: 'application/merge-patch+json' })
  }

  await annotate({ 'external-dns.kubernetes.io/hostname': NAME })
  assert.match(
    await waitForReadyReason(first, 'DuplicateDnsRecord'),
    mention('external-dns.kubernetes.io/hostname', 'Service default/shop', NAME),
  )

  await annotate({
    'external-dns.kubernetes.io/hostname': null,
    'external-dns.alpha.kubernetes.io/hostname': 'old.example.com',
  })
  assert.match(await waitForReadyReason(first, 'HostnameIgnored'), mention('old.example.com'))

  await annotate({ 'external-dns.alpha.kubernetes.io/hostname': null })
  await waitForReadyReason(first, 'Ready')

  const crd = { path: CRDS_PATH, name: 'dnsendpoints.externaldns.k8s.io' }
  await second.client.request('DELETE', `${crd.path}/${crd.name}`)
  await waitForObject(second.client, crd, (found) => found === undefined, 'the CRD is deleted')
  await second.client.apply(globalService([NAME]))
  assert.match(
    await waitForReadyReason(second, 'DnsEndpointNotWritten'),
    mention('CRD dnsendpoints.externaldns.k8s.io', 'does not exist'),
  )
})

test('the hostname resolved to an address throughout all ExternalDNS failovers', () => {
  assert.deepEqual(dns.gaps, [])
})
