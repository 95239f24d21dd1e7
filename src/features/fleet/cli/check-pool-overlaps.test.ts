// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import { checkFleetPoolOverlaps, runFleetCheck } from './check-pool-overlaps.ts'

const ROOT = mkdtempSync(join(tmpdir(), 'metallb-fleet-'))
after(() => rmSync(ROOT, { recursive: true }))

function buildPoolYaml(name: string, addresses: string, annotations = '{}'): string {
  return `apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata:\n  name: ${name}\n  annotations: ${annotations}\nspec: {addresses: [${addresses}]}\n---\n`
}
const SHARED = '{fleet.metallb.io/shared: "true"}'

/**
 * Test cases: name, the pools of each cluster, and the expected problems as `cluster:line code: ranges named in the
 * message`.
 */
const CASES: readonly Readonly<{ name: string; clusters: readonly string[]; expected: readonly string[] }>[] = [
  {
    name: 'checkFleetPoolOverlaps accepts adjacent ranges in different clusters',
    clusters: [buildPoolYaml('lan', '10.0.0.0/25'), buildPoolYaml('lan', '10.0.0.128/25')],
    expected: [],
  },
  {
    name: 'checkFleetPoolOverlaps reports an address that is in the pools of two clusters',
    clusters: [buildPoolYaml('lan', '10.0.0.1-10.0.0.9'), buildPoolYaml('lan', '10.0.0.9-10.0.0.20')],
    expected: ['1:6 poolOverlapsCluster: 10.0.0.9-10.0.0.20 10.0.0.1-10.0.0.9'],
  },
  {
    name: 'checkFleetPoolOverlaps reports an overlap on the later cluster, regardless of which range starts first',
    clusters: [buildPoolYaml('lan', '10.0.0.9-10.0.0.20'), buildPoolYaml('lan', '10.0.0.1-10.0.0.9')],
    expected: ['1:6 poolOverlapsCluster: 10.0.0.1-10.0.0.9 10.0.0.9-10.0.0.20'],
  },
  {
    name: 'checkFleetPoolOverlaps reports the overlap for each pair of three clusters',
    clusters: [buildPoolYaml('a', '10.0.0.0/24'), buildPoolYaml('b', '10.0.0.0/24'), buildPoolYaml('c', '10.0.0.0/24')],
    expected: [
      '1:6 poolOverlapsCluster: 10.0.0.0/24 10.0.0.0/24',
      '2:6 poolOverlapsCluster: 10.0.0.0/24 10.0.0.0/24 10.0.0.0/24',
    ],
  },
  {
    name: "checkFleetPoolOverlaps reports every small range inside another cluster's large range",
    clusters: [
      buildPoolYaml('wide', '10.0.0.0/16'),
      buildPoolYaml('b', '10.0.1.0/24, 10.0.2.0/24'),
      buildPoolYaml('c', '10.0.3.0/24'),
    ],
    expected: [
      '1:6 poolOverlapsCluster: 10.0.1.0/24 10.0.0.0/16',
      '1:6 poolOverlapsCluster: 10.0.2.0/24 10.0.0.0/16',
      '2:6 poolOverlapsCluster: 10.0.3.0/24 10.0.0.0/16',
    ],
  },
  {
    name: 'checkFleetPoolOverlaps accepts an overlap if both pools are marked as shared',
    clusters: [buildPoolYaml('any', '192.0.2.1/32', SHARED), buildPoolYaml('any', '192.0.2.1/32', SHARED)],
    expected: [],
  },
  {
    name: 'checkFleetPoolOverlaps reports an overlap if only one pool is marked as shared',
    clusters: [buildPoolYaml('any', '192.0.2.1/32', SHARED), buildPoolYaml('any', '192.0.2.1/32')],
    expected: ['1:6 poolOverlapsCluster: 192.0.2.1/32 192.0.2.1/32'],
  },
  {
    name: 'checkFleetPoolOverlaps does not compare IPv4 ranges with IPv6 ranges',
    clusters: [buildPoolYaml('lan', '::a00:0/120'), buildPoolYaml('lan', '10.0.0.0/24')],
    expected: [],
  },
  {
    name: 'checkFleetPoolOverlaps reports a reversed range and invalid YAML',
    clusters: [buildPoolYaml('lan', '10.0.0.9-10.0.0.1'), '- metallb.io: ['],
    expected: ['0:6 reversedRange: 10.0.0.9-10.0.0.1 10.0.0.1-10.0.0.9', '1:1 notYaml: '],
  },
  {
    name: 'checkFleetPoolOverlaps warns about a cluster without pools',
    clusters: [buildPoolYaml('lan', '10.0.0.0/24'), '# none yet\n'],
    expected: ['1:0 nothingFound: '],
  },
]

for (const [at, { name, clusters, expected }] of CASES.entries()) {
  test(name, async () => {
    const paths = clusters.map((text, cluster) => {
      const directory = join(ROOT, `${at}-${cluster}`)
      mkdirSync(directory)
      writeFileSync(join(directory, 'pools.yaml'), text)
      return directory
    })
    const { text, status } = await checkFleetPoolOverlaps(paths, [], { output: 'json' })
    const { problems }: { problems: Record<string, string>[] } = JSON.parse(text)
    const found = problems.map(({ file = '', line = 0, code = '', message = '' }) => {
      const cluster = paths.findIndex((path) => file.startsWith(path) || message.endsWith(path))
      const ranges = [...message.matchAll(/"([\d.:a-f/-]+)"/g)].map(([, range]) => range)
      return `${cluster}:${line} ${code}: ${ranges.join(' ')}`
    })
    assert.deepEqual(found, expected)
    assert.equal(status, expected.some((row) => !row.includes('nothingFound')) ? 1 : 0)
  })
}

test('metallb fleet check requires at least two clusters', async () => {
  const context = new FakeCommandContext()
  assert.equal(await context.run(() => runFleetCheck(context, [ROOT], { output: 'text' })), 2)
  assert.match(context.stderr, /^error: at least two clusters are required/)
})
