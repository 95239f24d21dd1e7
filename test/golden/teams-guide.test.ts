// SPDX-License-Identifier: Apache-2.0
/** Checks that the pools of docs/guides/teams.md hold a team to its pool, by running `metallb simulate` on them. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { getNestedField, getNestedList } from '../../src/lib/unstructured.ts'
import { parseCodeBlocks } from '../framework/markdown-blocks.ts'
import { ROOT, readRepoFile } from '../framework/repo-files.ts'

const blocks = parseCodeBlocks(readRepoFile('docs/guides/teams.md'))
const pools = blocks.find(({ text }) => text.startsWith('# teams.yaml'))?.text ?? assert.fail('no teams.yaml')

type Request = Readonly<{ namespace: string; annotations?: Readonly<Record<string, string>> }>

/** Returns the pool of each requested Service, or the code of its error. */
function allocate(requests: readonly Request[]): unknown[] {
  const services = requests.map((metadata, index) =>
    JSON.stringify({
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: `web-${index}`, ...metadata },
      spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
    }),
  )
  const input = [pools, ...services].join('\n---\n')

  const { stdout } = spawnSync(join(ROOT, 'bin/metallb'), ['simulate', '-', '-o', 'json'], { input, encoding: 'utf8' })
  const results = getNestedList(JSON.parse(stdout), 'services')
  return results.map((result) => getNestedField(result, 'pool') ?? getNestedField(result, 'error', 'code'))
}

const CASES: readonly Readonly<{ name: string; requests: readonly Request[]; expected: readonly string[] }>[] = [
  {
    name: 'the team gets its own pool, and others get the common one',
    requests: [{ namespace: 'blog' }, { namespace: 'shop' }],
    expected: ['common', 'shop'],
  },
  {
    name: "neither side can request the other's pool",
    requests: [
      { namespace: 'blog', annotations: { 'metallb.io/address-pool': 'shop' } },
      { namespace: 'shop', annotations: { 'metallb.io/address-pool': 'common' } },
    ],
    expected: ['poolNotForService', 'poolNotForService'],
  },
  {
    name: 'the team cannot request an address of the common pool',
    requests: [{ namespace: 'shop', annotations: { 'metallb.io/loadBalancerIPs': '192.168.1.245' } }],
    expected: ['poolNotForService'],
  },
  {
    name: "the team's full pool does not spill into the common one",
    requests: Array.from({ length: 5 }, () => ({ namespace: 'shop' })),
    expected: ['shop', 'shop', 'shop', 'shop', 'poolExhausted'],
  },
]
for (const { name, requests, expected } of CASES) {
  test(`with the pools of teams.md, ${name}`, () => assert.deepEqual(allocate(requests), expected))
}
