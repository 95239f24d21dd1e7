// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  formatBgpAdYaml,
  formatEndpointSliceYaml,
  formatGlobalServiceYaml,
  formatL2AdYaml,
  formatNodeYaml,
  formatPeerYaml,
  formatPoolYaml,
  formatServiceYaml,
} from '../../../test/framework/builders/manifest-builders.ts'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { runSimulate } from './main.ts'

const CONTRACT_DIR = join(import.meta.dirname, '../../../test/golden/contract')
const tempDir = mkdtempSync(join(tmpdir(), 'metallb-table-'))
after(() => rmSync(tempDir, { recursive: true }))

async function simulateAsTable(...args: readonly string[]): Promise<string> {
  const { chunks } = await runSimulate(parseSimulateArgs([...args, '-o', 'table']))
  return [...chunks].join('')
}

test('simulate -o table starts with the changes made by a --then step', async () => {
  const text = await simulateAsTable(join(CONTRACT_DIR, 'steps.yaml'), '--then', '--delete', 'Service/default/first')
  const [changes, services, pools] = text.split('\n\n')
  assert.deepEqual(changes?.split('\n'), [
    'CHANGES',
    '  SERVICE        CHANGE        BEFORE     AFTER',
    '  default/first  address       192.0.2.1  (no Service)',
    '  default/waits  address       none       192.0.2.1',
    '  default/waits  layer 2 node  none       192.0.2.1 on node-1',
  ])
  assert.match(services ?? '', /^SERVICES\n.*\n {2}default\/waits {2}192\.0\.2\.1 {2}a {5}layer 2: node-1$/)
  assert.match(pools ?? '', /^POOLS\n.*\n {2}a {5}1 of 1/)
})

test('simulate -o table shows problems, allocation errors, BGP routes and Layer 2 nodes', async () => {
  const invalid = await simulateAsTable(join(CONTRACT_DIR, 'invalid.yaml'))
  assert.match(
    invalid,
    /invalid\.yaml:13:\d+: error: BGPPeer tor spec\.bfdProfile: .* \[unknownBfdProfile\]\n {4}Affects: the BGP configuration.*\n {4}No BFDProfiles/,
  )
  assert.match(invalid, /NOT APPLIED\n {2}Nothing is announced by BGP, because of an error\.\n/)
  const full = await simulateAsTable(join(CONTRACT_DIR, 'allocation.yaml'))
  assert.match(full, /<pending> +error \(poolExhausted\)\n +There are no available IPs/)
  assert.match(full, /1 of 2\^63 or more/)
  const announced = await simulateAsTable(join(CONTRACT_DIR, 'announcing.yaml'))
  assert.match(
    announced,
    /bgp: 192\.0\.2\.0\/28 to tor \(med 7, prepend 64500 64500\) from n1; 192\.0\.2\.5\/32 to tor/,
  )
  assert.match(announced, /layer 2: n2 on eth0, eth1/)
})

const formatWebObject = (apiVersion: string, kind: string, rest: string) =>
  `{apiVersion: ${apiVersion}, kind: ${kind}, metadata: {name: web, namespace: metallb-system, labels: {kubernetes.io/service-name: web}}, ${rest}}`

test('simulate -o table names the address of a dual-stack Service that no BGP session carries', async () => {
  const file = join(tempDir, 'dual-stack.yaml')
  const simulateWith = async (peer: string) => {
    const objects = [
      '{apiVersion: v1, kind: Node, metadata: {name: n1}}',
      formatWebObject('metallb.io/v1beta1', 'IPAddressPool', 'spec: {addresses: [192.0.2.1/32, "2001:db8::1/128"]}'),
      formatWebObject('metallb.io/v1beta1', 'BGPAdvertisement', 'spec: {}'),
      formatWebObject(
        'metallb.io/v1beta2',
        'BGPPeer',
        `spec: {myASN: 64500, peerASN: 64501, peerAddress: 10.0.0.1, ${peer}}`,
      ),
      formatWebObject(
        'v1',
        'Service',
        'spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack, clusterIPs: [10.96.0.9, "fd00::9"], ports: [{port: 80}]}',
      ),
      formatWebObject(
        'discovery.k8s.io/v1',
        'EndpointSlice',
        'addressType: IPv4, endpoints: [{addresses: [10.244.0.5]}]',
      ),
    ]
    writeFileSync(file, objects.join('\n---\n'))
    return await simulateAsTable(file)
  }

  assert.match(
    await simulateWith(''),
    /192.0.2.1\/32 to web.*\n +not announced \(noPeer\)\n +No BGP session carries 2001:db8::1\./,
  )
  assert.doesNotMatch(await simulateWith('dualStackAddressFamily: true'), /not announced/)
})

test('simulate -o table never prints escape sequences from a manifest', async () => {
  const file = join(tempDir, 'hostile.yaml')
  writeFileSync(file, 'apiVersion: "x\\e[31m/v1"\nkind: "Red\\e[31m"\nmetadata: { name: a }\n')
  const text = await simulateAsTable(file)
  assert.match(text, /Ignored objects/)
  assert.ok(!text.includes('\u001b'))
})

test('simulate -o table shows the announcing node as unknown without EndpointSlices, unless no advertisement applies', async () => {
  const file = join(tempDir, 'repository.yaml')
  const objects = formatPoolYaml('a', '192.0.2.0/28') + formatServiceYaml('web')
  const announced = async (...advertisements: readonly string[]): Promise<string | undefined> => {
    writeFileSync(file, [objects, ...advertisements].join(''))
    return /default\/web .*  a  +(.*)/.exec(await simulateAsTable(file))?.[1]
  }
  const unknown = 'unknown (no EndpointSlices in these files)'
  assert.deepEqual(await announced(formatL2AdYaml()), unknown)
  assert.deepEqual(await announced(formatBgpAdYaml(), formatPeerYaml()), unknown)
  assert.match((await announced()) ?? '', /^not announced \(noMatchingAdvertisement\)$/)
  assert.deepEqual(await announced(formatL2AdYaml(), formatEndpointSliceYaml('other', 'node-1')), unknown)
})

test('simulate -o table shows the address that a GlobalService assigns, and Layer 2 announcement after its deletion', async () => {
  const file = join(tempDir, 'global.yaml')
  const objects =
    formatPoolYaml('a', '192.0.2.0/28') +
    formatServiceYaml('web') +
    formatEndpointSliceYaml('web', 'node-1') +
    formatL2AdYaml() +
    formatBgpAdYaml() +
    formatPeerYaml()
  writeFileSync(file, objects + formatGlobalServiceYaml('web', 'address: 192.0.2.9'))
  const [, row = '', next = ''] = (await simulateAsTable(file)).split('\n').slice(1)
  assert.match(row, /default\/web {2}192\.0\.2\.9 {2}a {5}bgp: 192\.0\.2\.9\/32 to p from node-1$/)
  assert.match(next, /^ +GlobalService default\/web shares 192\.0\.2\.9 with other clusters$/)
  const later = await simulateAsTable(file, '--then', '--delete', 'GlobalService/default/web')
  assert.match(later, /default\/web +192\.0\.2\.9 +a +layer 2: node-1/)
  writeFileSync(file, objects + formatGlobalServiceYaml('web', 'address: web'))
  const invalid = await simulateAsTable(file)
  assert.match(invalid, /error: GlobalService web spec\.address: .* \[schema\]/)
  assert.match(invalid, /default\/web {2}192\.0\.2\.0 /)
  assert.doesNotMatch(invalid, /NOT APPLIED/)
})

test('simulate -o table reports a pool with template placeholders as skipped rather than missing', async () => {
  const file = join(tempDir, 'placeholder.yaml')
  const requestingService = formatServiceYaml('asking', '', ', annotations: { metallb.io/address-pool: a }')
  writeFileSync(
    file,
    formatPoolYaml('a', '"${RANGE}"') +
      formatL2AdYaml('ipAddressPools: [a]') +
      formatServiceYaml('web') +
      requestingService,
  )
  const text = await simulateAsTable(file)
  assert.doesNotMatch(text, /there is no IPAddressPool|create one/i)
  const message = 'IPAddressPool a was skipped because it contains template placeholders.\n +Render the template first.'
  assert.match(text, new RegExp(`default/web .* error \\(noPools\\)\n +${message}\n`))
})

const SHARE_CASES = [
  { name: 'in one subnet', expected: ['n1: 1 ready Pod, 12.5%', 'n2: 3 ready Pods, 37.5%', 'n3: 4 ready Pods, 50%'] },
  {
    name: 'in two subnets',
    args: ['n1=10.0.0.0/30', 'n2=10.0.0.0/30', 'n3=10.0.3.0/24'].flatMap((one) => ['--networks', one]),
    expected: ['n1: 1 ready Pod, 25%', 'n2: 3 ready Pods, 75%', 'n3: 4 ready Pods, 100%'],
  },
  {
    name: 'if a speaker is down',
    args: ['--speakers', 'n1,n2'],
    expected: ['n1: 1 ready Pod, 25%', 'n2: 3 ready Pods, 75%', 'n3: 4 ready Pods, 0%'],
  },
  { name: 'only with the policy Local', policy: 'Cluster', expected: null },
]
for (const { name, args = [], policy = 'Local', expected } of SHARE_CASES) {
  test(`simulate -o table shows the shares of a balanced Service ${name}`, async () => {
    const file = join(tempDir, 'balanced.yaml')
    const objects = [
      ...['10.0.0.1', '10.0.0.2', '10.0.3.1'].map(
        (ip, at) => `${formatNodeYaml(`n${at + 1}`)}status: { addresses: [{ type: InternalIP, address: ${ip} }] }\n`,
      ),
      formatPoolYaml('a', '192.0.2.0/28', ', loadBalancing: DirectServerReturn'),
      formatBgpAdYaml(),
      formatPeerYaml('p', 'peerAddress: 10.0.9.1'),
      formatServiceYaml('web', `, externalTrafficPolicy: ${policy}`),
      formatEndpointSliceYaml('web', 'n1', 'n2', 'n2', 'n2', 'n3', 'n3', 'n3', 'n3'),
    ]
    writeFileSync(file, objects.join(''))

    const table = await simulateAsTable(file, ...args)

    assert.deepEqual(table.match(/n\d: .*%/g), expected)
    const heading = "  with connection forwarding on all nodes, each gets this share of its subnet's connections:\n"
    assert.equal(table.includes(heading), expected !== null)
  })
}
