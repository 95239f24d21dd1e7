// SPDX-License-Identifier: Apache-2.0
/** Tests `metallb simulate` as a subprocess, the way a shell or CI job runs it. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import {
  buildCoreObject,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { METALLB_MAIN } from '../../../test/framework/metallb-main.ts'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { runSimulate } from './main.ts'

const CONTRACT_DIR = join(import.meta.dirname, '../../../test/golden/contract')

function runSimulateCommand(args: readonly string[], input = '') {
  const env = { ...process.env, NODE_NO_WARNINGS: '1' }
  return spawnSync(process.execPath, [METALLB_MAIN, 'simulate', ...args], {
    cwd: CONTRACT_DIR,
    input,
    encoding: 'utf8',
    env,
  })
}

test('metallb simulate prints JSON and exits with 0 when stdout is not a terminal', () => {
  const { status, stdout, stderr } = runSimulateCommand(['old-peer.yaml'])
  assert.deepEqual([status, stderr], [0, ''])
  assert.equal(Object.keys(JSON.parse(stdout))[0], 'problems')
})

test('metallb simulate exits with 1 when allocation fails for a Service', () =>
  assert.equal(runSimulateCommand(['allocation.yaml']).status, 1))

test('metallb simulate reads stdin for - and reports problems under that file name', () => {
  const { status, stdout } = runSimulateCommand(['-'], readFileSync(join(CONTRACT_DIR, 'invalid.yaml'), 'utf8'))
  const { problems }: { problems: { file: string; line: number }[] } = JSON.parse(stdout)
  assert.equal(status, 1)
  assert.deepEqual(
    problems.map(({ file, line }) => [file, line]),
    [['-', 13]],
  )
})

test("metallb simulate never allocates a Node's address or the network address of a --networks subnet", () => {
  const objects = [
    buildNodeObject('n1', {}, { addresses: [{ type: 'InternalIP', address: '192.0.2.1' }] }),
    buildPoolObject('lan', ['192.0.2.0/24']),
    buildCoreObject('Service', 'web', { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }),
  ]
  const input = objects.map((object) => JSON.stringify(object)).join('\n---\n')
  const { services } = JSON.parse(runSimulateCommand(['-', '--networks', 'n1=192.0.2.0/24'], input).stdout)
  assert.match(JSON.stringify(services), /"ips":\["192\.0\.2\.2"\]/)
})

test('metallb simulate shows that a Local Service restricts the nodes of a Cluster Service with the same address', () => {
  const annotations = { 'metallb.io/allow-shared-ip': 'key', 'metallb.io/allow-different-backends': 'true' }
  const buildSharer = (name: string, port: number, externalTrafficPolicy: string) => [
    buildCoreObject(
      'Service',
      name,
      { spec: { type: 'LoadBalancer', externalTrafficPolicy, selector: { app: name }, ports: [{ port }] } },
      { namespace: 'default', annotations },
    ),
    {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { name, labels: { 'kubernetes.io/service-name': name } },
      addressType: 'IPv4',
      endpoints: [{ addresses: ['10.244.0.1'], nodeName: 'n2' }],
    },
  ]

  const metadata = { name: 'all', namespace: 'metallb-system' }
  const objects = [
    ...['n1', 'n2', 'n3'].map((name) => buildNodeObject(name)),
    buildPoolObject('lan', ['192.0.2.1/32']),
    { apiVersion: 'metallb.io/v1beta1', kind: 'L2Advertisement', metadata },
    { apiVersion: 'metallb.io/v1beta1', kind: 'BGPAdvertisement', metadata },
    {
      apiVersion: 'metallb.io/v1beta2',
      kind: 'BGPPeer',
      metadata,
      spec: { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.1' },
    },
    ...buildSharer('mqtt', 1883, 'Cluster'),
    ...buildSharer('traefik', 80, 'Local'),
  ]

  const { stdout } = runSimulateCommand(
    ['-', '-o', 'table'],
    objects.map((object) => JSON.stringify(object)).join('\n---\n'),
  )

  const rows = /layer 2: n2\s+bgp: \S+ to all from n2\s+shared by default\/mqtt and default\/traefik \(oldest first\)/g
  assert.equal(stdout.match(rows)?.length, 2, stdout)
})

const USAGE_ERRORS: readonly Readonly<{ name: string; args: readonly string[]; expected: RegExp }>[] = [
  { name: 'a missing path', args: [], expected: /^error: missing required argument 'path'\n/ },
  { name: 'an unknown flag', args: ['steps.yaml', '--foo'], expected: /^error: unknown option '--foo'\n/ },
  {
    name: 'a file that does not exist',
    args: ['nowhere.yaml'],
    expected: /^error: cannot read nowhere\.yaml: it does not exist\n$/,
  },
  {
    name: '--delete of an unknown object',
    args: ['steps.yaml', '--then', '--delete', 'Service/default/fist'],
    expected: /Did you mean Service\/default\/first\?/,
  },
  {
    name: 'an unknown node in --speakers',
    args: ['announcing.yaml', '--speakers', 'n9'],
    expected: /^error: --speakers n9: Node not found/,
  },
  {
    name: 'an unknown node in --interfaces',
    args: ['steps.yaml', '--interfaces', 'n9=eth0'],
    expected: /--interfaces n9: Node not found/,
  },
]

for (const { name, args, expected } of USAGE_ERRORS) {
  test(`metallb simulate exits with 2 and writes only to stderr for ${name}`, () => {
    const { status, stdout, stderr } = runSimulateCommand(args)
    assert.deepEqual([status, stdout], [2, ''])
    assert.match(stderr, expected)
  })
}

test('metallb simulate --help lists every flag', () => {
  const { status, stdout } = runSimulateCommand(['--help'])
  assert.equal(status, 0)
  for (const option of [
    '--then',
    '--delete',
    '--output',
    '--speakers',
    '--interfaces',
    '--metallb-namespace',
    '--lb-class',
  ]) {
    assert.ok(stdout.includes(option), option)
  }
})

test('metallb simulate reports the duplicates in a directory with the manifests of several clusters', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-clusters-'))
  try {
    for (const cluster of ['home', 'lab']) {
      mkdirSync(join(directory, cluster))
      copyFileSync(join(CONTRACT_DIR, 'allocation.yaml'), join(directory, cluster, 'a.yaml'))
    }
    const { chunks, status } = await runSimulate(parseSimulateArgs([directory]))
    assert.equal(status, 1)
    assert.match([...chunks].join(''), /home\/a\.yaml:\d+ and \S+lab\/a\.yaml/)
  } finally {
    rmSync(directory, { recursive: true })
  }
})
