// SPDX-License-Identifier: Apache-2.0
/** Tests the comparison on a stand-in for MetalLB's sources: our CRDs, and a few values and flags. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { parse } from 'yaml'
import { NEWER_FIELDS } from '../../src/features/revert/cli/metallb-fields.ts'
import { CRD_SOURCE_DIRECTORY } from '../generate/read-crds.ts'
import { findDifferences } from './find-differences.ts'
import { readMetallbInterface, readOwnInterface } from './read-interface.ts'

type Files = Readonly<Record<string, string>>

const OURS = readOwnInterface()
const CRDS = join(import.meta.dirname, '../..', CRD_SOURCE_DIRECTORY)
const POOLS = 'config/crd/bases/ipaddresspools.metallb.io.yaml'
const VALUES = 'charts/metallb/values.yaml'
const VALUES_SCHEMA = 'charts/metallb/values.schema.json'
const BASE: Files = {
  ...Object.fromEntries(readdirSync(CRDS).map((name) => [`config/crd/bases/${name}`, readAsJson(name)])),
  [VALUES]: 'speaker: {enabled: true, image: {tag: null}}',
  [VALUES_SCHEMA]: '{}',
  'controller/main.go': 'level = flag.String("log-level", "info", "help")',
  'speaker/main.go': 'node = flag.String("node-name", os.Getenv("METALLB_NODE_NAME"), "help")',
  'speaker/main_test.go': 'update = flag.Bool("update", false, "help")',
}
const scratch = mkdtempSync(join(tmpdir(), 'metallb-upstream-'))
after(() => rmSync(scratch, { recursive: true }))

function readAsJson(name: string): string {
  return JSON.stringify(parse(readFileSync(join(CRDS, name), 'utf8')))
}

function writeSources(changes: Files, directory = mkdtempSync(join(scratch, 'sources-'))): string {
  for (const [path, text] of Object.entries({ ...BASE, ...changes })) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), text)
  }
  return directory
}

const editPools = (from: string, to: string) => ({ [POOLS]: BASE[POOLS]?.replace(from, to) ?? '' })
const addField = (name: string, before: string) =>
  editPools(`"${before}":{`, `"${name}":{"type":"string"},"${before}":{`)
const POOL = 'crd IPAddressPool/v1beta1'

const CASES = [
  { name: 'nothing in the same settings', changes: {}, expected: [] },
  { name: 'nothing in a description', changes: editPools('"description":"', '"description":"New. '), expected: [] },
  { name: 'a new field', changes: addField('zone', 'autoAssign'), expected: [`${POOL}.spec.zone is only in MetalLB`] },
  {
    name: 'a new field in a list item',
    changes: addField('zone', 'matchLabels'),
    expected: [`${POOL}.spec.serviceAllocation.namespaceSelectors.[].zone is only in MetalLB`],
  },
  {
    name: 'a renamed field',
    changes: editPools('"autoAssign":{', '"auto":{'),
    expected: [`${POOL}.spec.auto is only in MetalLB`, `${POOL}.spec.autoAssign is not in MetalLB`],
  },
  {
    name: "a field's other default",
    changes: editPools('"default":true', '"default":false'),
    expected: [`${POOL}.spec.autoAssign has default=false`],
  },
  {
    name: 'a new CEL rule',
    changes: editPools('"autoAssign":{', '"autoAssign":{"x-kubernetes-validations":[{"rule":"self"}],'),
    expected: [`${POOL}.spec.autoAssign has rules="self"`],
  },
  {
    name: 'a new version',
    changes: editPools('"name":"v1beta1"', '"name":"v1"'),
    expected: ['crd IPAddressPool/v1 is only in MetalLB', `${POOL} is not in MetalLB`],
  },
  {
    name: 'a new section of values once',
    changes: { [VALUES]: 'speaker: {tuning: {a: 1, b: 2}}' },
    expected: ['value speaker.tuning is only in MetalLB'],
  },
  {
    name: 'a new value that only the schema has',
    changes: {
      [VALUES_SCHEMA]:
        '{definitions: {pod: {properties: {zone: {}}}}, properties: {speaker: {allOf: [{$ref: "#/definitions/pod"}]}}}',
    },
    expected: ['value speaker.zone is only in MetalLB'],
  },
  {
    name: "a value's other default",
    changes: { [VALUES]: 'speaker: {enabled: false}' },
    expected: ['value speaker.enabled has default=false'],
  },
  {
    name: 'nothing in a section that takes any key',
    changes: { [VALUES]: 'speaker: {nodeSelector: {zone: a}}' },
    expected: [],
  },
  {
    name: 'a new flag in any file and form',
    changes: { 'speaker/more.go': 'flag.DurationVar(&options.delay,\n"delay", time.Second, "help")' },
    expected: ['flag speaker --delay is only in MetalLB'],
  },
  {
    name: "a flag's other default or variable",
    changes: {
      'controller/main.go': 'flag.String("log-level", "warn", "")\nflag.String("namespace", os.Getenv("NS"), "")',
    },
    expected: ['flag controller --log-level has default="warn"', 'flag controller --namespace has env="NS"'],
  },
]
for (const { name, changes, expected } of CASES) {
  test(`findDifferences finds ${name}`, () => {
    const theirs = readMetallbInterface(writeSources(changes))

    assert.deepEqual(findDifferences(theirs, OURS), expected)
  })
}

test('readMetallbInterface fails if it finds no CRDs or no flags, instead of comparing nothing', () => {
  assert.throws(() => readMetallbInterface(join(scratch, 'missing')), /has no files/)
  assert.throws(
    () => readMetallbInterface(writeSources({ 'speaker/main.go': 'package main' })),
    /speaker defines no flags/,
  )
})

test('compare-latest takes the highest release, and fails unless the list has exactly its differences', () => {
  const repository = writeSources({})
  const git = (...args: string[]) =>
    execFileSync('git', ['-C', repository, '-c', 'user.name=test', '-c', 'user.email=test@example.org', ...args])
  const release = (tag: string, values: string) => {
    writeSources({ [VALUES]: values }, repository)
    git('add', '--all')
    git('commit', '--quiet', '--no-gpg-sign', '--message', tag)
    git('update-ref', `refs/tags/${tag}`, 'HEAD')
  }
  const list = join(scratch, 'list.yaml')
  writeFileSync(list, '[{differences: [value known is only in MetalLB]}]')
  const env = { ...process.env, METALLB_REPOSITORY: `file://${repository}` }
  const compareLatest = () => spawnSync(join(import.meta.dirname, 'compare-latest'), [list], { env, encoding: 'utf8' })

  git('init', '--quiet')
  release('v0.10.0', 'known: 1')
  release('v0.9.0', 'older: 1')
  release('v0.11.0-rc1', 'candidate: 1')
  const explained = compareLatest()
  release('v0.11.0', '{known: 1, newer: 1}')
  const unexplained = compareLatest()
  release('v1.0.0', '{}')
  const outdated = compareLatest()

  assert.deepEqual([explained.status, unexplained.status, outdated.status], [0, 1, 1], explained.stderr)
  assert.match(explained.stdout, /^Comparing with MetalLB v0\.10\.0\.$[^]*^1 of 1 differences are explained\.$/m)
  assert.match(unexplained.stdout, /^ {2}- value newer is only in MetalLB$/m)
})

test('differences.yaml has the fields that, according to the revert, no MetalLB has', () => {
  const list = readFileSync(join(import.meta.dirname, 'differences.yaml'), 'utf8')

  const listed = list
    .matchAll(/crd (\w+)\/\w+\.spec\.(\S+) is not in MetalLB/g)
    .map(([, kind, field]) => `${kind} ${field}`)

  const ownFields = NEWER_FIELDS.filter(({ since }) => since === null).map(({ kind, field }) => `${kind} ${field}`)
  assert.deepEqual(new Set(listed), new Set(ownFields))
})
