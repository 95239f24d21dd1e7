// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the command output shown in the guides is current, by writing each guide's files to disk and running its
 * commands on them.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { getNestedField, getNestedList } from '../../src/lib/unstructured.ts'

const ROOT = join(import.meta.dirname, '../..')

/** The guides to check, with the number of files and of commands that each shows. */
const GUIDES: readonly Readonly<{ name: string; fileCount: number; commandCount: number }>[] = [
  { name: 'docs/guides/dry-run', fileCount: 3, commandCount: 2 },
  { name: 'test/golden/election-outputs', fileCount: 2, commandCount: 3 },
  { name: 'test/golden/outputs', fileCount: 4, commandCount: 7 },
]
for (const { name, fileCount, commandCount } of GUIDES) {
  const expected = [fileCount, commandCount]
  const guide = readFileSync(join(ROOT, `${name}.md`), 'utf8')
  const blocks = [...guide.matchAll(/^```(\w+)\n(.*?)^```$/gms)].map(([, language, text = '']) => ({ language, text }))
  const files = blocks.flatMap(({ text }) => {
    const file = /^# (\S+\.yaml)\n/.exec(text)?.[1]
    return file === undefined ? [] : [{ file, text }]
  })
  const commands = blocks.flatMap(({ language, text }) => {
    const found = language === 'console' ? /^\$ bin\/metallb ([^\n]*)\n(.+)$/s.exec(text) : null
    return found ? [{ line: found[1] ?? '', output: found[2] ?? '' }] : []
  })

  const directory = mkdtempSync(join(tmpdir(), 'metallb-guide-'))
  after(() => rmSync(directory, { recursive: true }))
  cpSync(join(ROOT, 'examples'), join(directory, 'examples'), { recursive: true })
  for (const { file, text } of files) {
    mkdirSync(dirname(join(directory, file)), { recursive: true })
    writeFileSync(join(directory, file), text)
  }

  test(`the guide ${name}.md contains the expected number of example files and commands`, () => {
    assert.deepEqual([files.length, commands.length], expected)
  })
  for (const { line, output } of commands) {
    test(`the guide ${name}.md shows the actual output of metallb ${line}`, () => {
      const { stdout } = spawnSync(join(ROOT, 'bin/metallb'), line.split(' '), { cwd: directory, encoding: 'utf8' })
      assert.equal(stdout, output)
    })
  }
}

const parseYamlDocuments = (text: string) => parseAllDocuments(text).map((document): unknown => document.toJS())

test('the manifests in zones.md match examples/zones and examples/zones-bgp', () => {
  const examples = ['zones/pools', 'zones/layer2', 'zones/services', 'zones-bgp/bgp'].flatMap((name) =>
    parseYamlDocuments(readFileSync(join(ROOT, `examples/${name}.yaml`), 'utf8')),
  )
  const guide = readFileSync(join(ROOT, 'docs/guides/zones.md'), 'utf8')
  const shown = [...guide.matchAll(/^```yaml\n(apiVersion.*?)^```$/gms)].flatMap(([, text = '']) =>
    parseYamlDocuments(text),
  )
  assert.equal(shown.length, 4)
  for (const manifest of shown) assert.ok(examples.some((example) => isDeepStrictEqual(example, manifest)))
})

test('the router configurations in routers.md contain the output of metallb prefix-list', () => {
  const guide = readFileSync(join(ROOT, 'docs/guides/routers.md'), 'utf8')
  const [, cluster = ''] = /^```yaml\n(.*?)^```$/ms.exec(guide) ?? []
  // IOS-XE uses the same prefix-list syntax as FRR.
  for (const router of ['frr', 'cisco', 'bird']) {
    const args = ['prefix-list', '-', '-o', router]
    const { stdout } = spawnSync(join(ROOT, 'bin/metallb'), args, { input: cluster, encoding: 'utf8' })
    assert.equal(guide.split(stdout).length - 1, 1, router)
  }
})

test('examples/istio has a valid GlobalService whose weights match the Istio routes', () => {
  const [globalServiceYaml = '', istioYaml = ''] = ['global-service', 'mesh'].map((name) =>
    readFileSync(join(ROOT, `examples/istio/${name}.yaml`), 'utf8'),
  )

  const checked = spawnSync(join(ROOT, 'bin/metallb'), ['check', '-'], { input: globalServiceYaml, encoding: 'utf8' })
  assert.equal(checked.status, 0, checked.stdout)

  const weights = getNestedList(parseYamlDocuments(globalServiceYaml)[0], 'spec', 'clusters').map((one) => [
    getNestedField(one, 'name'),
    getNestedField(one, 'weight'),
  ])
  assert.deepEqual(weights, [
    ['old', 95],
    ['new', 5],
  ])

  const [rule, routing] = parseYamlDocuments(istioYaml)
  const clusters = new Map(
    getNestedList(rule, 'spec', 'subsets').map((one) => [
      getNestedField(one, 'name'),
      getNestedField(one, 'labels', 'topology.istio.io/cluster'),
    ]),
  )
  const routes = getNestedList(getNestedList(routing, 'spec', 'http')[0], 'route')
  assert.deepEqual(
    routes.map((one) => [clusters.get(getNestedField(one, 'destination', 'subset')), getNestedField(one, 'weight')]),
    weights,
  )
})
