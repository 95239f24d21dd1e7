// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the recipes for several addresses (docs/guides/services.md) and for a chosen IPv6 suffix (docs/guides/ipv6.md),
 * by running `metallb simulate` on the manifests of those guides.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { replaceOrFail } from '../framework/builders/replace-or-fail.ts'
import { parseCodeBlocks } from '../framework/markdown-blocks.ts'
import { readRepoFile } from '../framework/repo-files.ts'
import { runSimulate } from '../framework/run-simulate.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-recipes-'))
after(() => rmSync(scratch, { recursive: true }))

type Result = Readonly<{ name: string; ips: readonly string[]; l2: readonly Readonly<{ node: string }>[] }>

function readManifest(guide: string, file: string): string {
  const blocks = parseCodeBlocks(readRepoFile(`docs/guides/${guide}`))
  return blocks.find(({ text }) => text.startsWith(`# ${file}`))?.text ?? assert.fail(`${guide} has no ${file}`)
}

/** Applies each list of manifests as one step, and returns the announced Services by name. */
async function simulate(steps: readonly (readonly string[])[], flags = ''): Promise<ReadonlyMap<string, Result>> {
  const files = steps.map((manifests, at) => {
    const file = join(scratch, `${at}.yaml`)
    writeFileSync(file, manifests.join('\n---\n'))
    return file
  })

  const { text } = await runSimulate(`${files.join(' --then ')} ${flags}`)
  const { services }: { services: Result[] } = JSON.parse(text)
  return new Map(services.filter(({ l2 }) => l2.length > 0).map((service) => [service.name, service]))
}

function buildObject(apiVersion: string, kind: string, metadata: object, spec: object): string {
  return JSON.stringify({ apiVersion, kind, metadata, spec })
}

function buildEndpoints(service: string): string {
  const metadata = { name: service, labels: { 'kubernetes.io/service-name': service } }
  const slice = { metadata, addressType: 'IPv4', endpoints: [{ addresses: ['10.244.0.5'] }] }
  return JSON.stringify({ apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', ...slice })
}

const NODE_NAMES = ['node-1', 'node-2', 'node-3']
const NODES = NODE_NAMES.map((name) =>
  buildObject('v1', 'Node', { name, labels: { 'kubernetes.io/hostname': name } }, {}),
)
const WEB_SPEC = { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 80 }] }

/** What the first tutorial leaves behind. */
const DEFAULT = { name: 'default', namespace: 'metallb-system' }
const TUTORIAL = [
  ...NODES,
  buildObject('metallb.io/v1beta1', 'IPAddressPool', DEFAULT, { addresses: ['192.168.1.240-192.168.1.250'] }),
  buildObject('metallb.io/v1beta1', 'L2Advertisement', DEFAULT, { ipAddressPools: ['default'] }),
  buildObject('v1', 'Service', { name: 'web' }, WEB_SPEC),
  ...['web', 'web-2'].map(buildEndpoints),
]

for (const node of NODE_NAMES) {
  test(`second.yaml of services.md adds an address on ${node}, and leaves the first one alone`, async () => {
    const second = readManifest('services.md', 'second.yaml').replace('node-2', node)
    const before = await simulate([TUTORIAL])

    const services = await simulate([TUTORIAL, [second]])

    assert.deepEqual(services.get('web')?.ips, ['192.168.1.240'])
    assert.deepEqual(services.get('web')?.l2, before.get('web')?.l2)
    assert.deepEqual(services.get('web-2')?.ips, ['192.168.1.241'])
    assert.equal(services.get('web-2')?.l2[0]?.node, node)
  })
}

test('the Service of second.yaml in services.md keeps its address when the first Service is deleted', async () => {
  const second = readManifest('services.md', 'second.yaml')

  const services = await simulate([TUTORIAL, [second], [second]], '--delete Service/default/web')

  assert.deepEqual([...services.keys()], ['web-2'])
  assert.deepEqual(services.get('web-2')?.ips, ['192.168.1.241'])
})

test('vault.yaml of ipv6.md gives its suffix only to the Service that requests the pool, under any prefix', async () => {
  const pool = readManifest('ipv6.md', 'vault.yaml')
  const dual = replaceOrFail(readManifest('ipv6.md', 'dual.yaml'), '[dual]', '[dual, vault]')
  const metadata = { name: 'vault', annotations: { 'metallb.io/address-pool': 'vault' } }
  const vault = buildObject('v1', 'Service', metadata, { ...WEB_SPEC, ipFamilyPolicy: 'RequireDualStack' })
  const cluster = [...NODES, pool, dual, vault, ...['vault', 'web-dual'].map(buildEndpoints)]

  const before = await simulate([cluster])
  const renumbered = await simulate([cluster, [pool, dual].map((text) => text.replaceAll('db8:1:', 'db8:2:'))])

  assert.deepEqual(before.get('vault')?.ips, ['192.168.1.210', '2001:db8:1::443'])
  assert.deepEqual(renumbered.get('vault')?.ips, ['192.168.1.210', '2001:db8:2::443'])
  assert.deepEqual(renumbered.get('web-dual')?.ips, ['192.168.1.200', '2001:db8:2::240'])
})
