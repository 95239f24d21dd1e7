// SPDX-License-Identifier: Apache-2.0
/** Runs the real kube-proxy in IPVS mode. A stub serves its objects, because an emulator is too slow for an API server. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { TestContext } from 'node:test'
import { type AddressPair, buildServiceObjects, fixture, runOn, SWITCH_IP, waitForValue } from './probes-fixture.ts'

const API_PORT = 8080

/** Starts the program that KUBE_PROXY names on each node until the test ends, and waits until it has set up the Service. */
export async function startKubeProxies(t: TestContext, ips: AddressPair): Promise<void> {
  const program =
    process.env['KUBE_PROXY'] ?? assert.fail('KUBE_PROXY is unset; run this file with make test-matrix STAGES=kernels')
  await serveObjects(t, ips)
  const flags = [
    `--master=http://${SWITCH_IP}:${API_PORT}`,
    '--proxy-mode=ipvs',
    '--ipvs-strict-arp',
    '--cluster-cidr=10.244.0.0/24,fd00:244::/64',
    '--ipvs-sync-period=1h',
    '--conntrack-max-per-core=0', // Only the host's network namespace can set this limit.
  ]
  const proxies = fixture.nodes.map((node) =>
    fixture.startProcess(node, `kube-proxy-${node}`, [program, `--hostname-override=${node}`, ...flags]),
  )
  t.after(() => {
    for (const proxy of proxies) proxy.signal('SIGKILL')
  })
  for (const node of fixture.nodes) {
    const listLocal = async () => {
      const addresses = await runOn(node, 'ip address show dev kube-ipvs0')
      return ips.filter((ip) => addresses.includes(` ${ip}/`))
    }
    await waitForValue(listLocal, [...ips]).catch((cause: unknown) => {
      throw new Error(proxies.map(({ log }) => log).join('\n'), { cause })
    })
  }
}

/** Answers each list request, and leaves each watch open. */
async function serveObjects(t: TestContext, ips: AddressPair): Promise<void> {
  const { service, slices } = buildServiceObjects(ips)
  const nodes = fixture.nodes.map((name) => ({
    metadata: { name },
    status: { addresses: [{ type: 'InternalIP', address: fixture.host(name).config.address }] },
  }))
  const server = createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://localhost')
    const ownNodes = nodes.filter(({ metadata }) => searchParams.get('fieldSelector')?.endsWith(metadata.name))
    const lists: Record<string, object> = {
      '/api/v1/nodes': { kind: 'NodeList', items: ownNodes },
      '/api/v1/services': { kind: 'ServiceList', items: [service] },
      '/apis/discovery.k8s.io/v1/endpointslices': { kind: 'EndpointSliceList', items: slices },
      '/apis/networking.k8s.io/v1/servicecidrs': { kind: 'ServiceCIDRList', items: [] },
    }
    const list = lists[pathname]
    const apiVersion = pathname.split('/').slice(2, -1).join('/')
    response.writeHead(list ? 200 : 404, { 'content-type': 'application/json' })
    if (searchParams.has('watch')) response.flushHeaders()
    else response.end(JSON.stringify({ apiVersion, metadata: { resourceVersion: '1' }, ...list }))
  })
  t.after(() => server.close())
  await once(server.listen(API_PORT, SWITCH_IP), 'listening')
}
