// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { writeFile as writeText } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { OperationalError } from '../lib/errors.ts'
import { type ManifestObjects, mergeManifestFiles } from '../manifests/merge-objects.ts'
import { loadManifests } from './load-manifests.ts'

const OPTIONS = { namespace: 'metallb-system' }

async function readPaths(paths: readonly string[], options: typeof OPTIONS): Promise<ManifestObjects> {
  return mergeManifestFiles(await loadManifests(paths, options))
}

type Files = Readonly<Record<string, string>>

async function withTempFiles(files: Files, callback: (dir: string) => Promise<void>): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), 'metallb-paths-'))
  try {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(dir, name)), { recursive: true })
      writeFileSync(join(dir, name), text)
    }
    await callback(dir)
  } finally {
    rmSync(dir, { recursive: true })
  }
}

function buildServiceYaml(name: string, spec = '{}'): string {
  return `apiVersion: v1\nkind: Service\nmetadata: { name: ${name} }\nspec: ${spec}\n`
}

function getKeys({ entries }: ManifestObjects): string[] {
  return entries.map(({ key }) => key)
}

test('loadManifests reads a directory recursively in bytewise path order, skipping internal and non-manifest files', () =>
  withTempFiles(
    {
      'b.yaml': buildServiceYaml('b'),
      'a/z.yml': buildServiceYaml('z'),
      'a.json': '{"apiVersion":"v1","kind":"Service","metadata":{"name":"a"}}',
      'a/.x.yaml': buildServiceYaml('hidden'),
      '.status/services/d.yaml': buildServiceYaml('d'),
      '..data/e.yaml': buildServiceYaml('e'),
      '.git/c.yaml': buildServiceYaml('c'),
      'README.md': buildServiceYaml('readme'),
    },
    async (dir) => {
      const read = await readPaths([dir], OPTIONS)
      assert.deepEqual(getKeys(read), [
        'Service/default/a',
        'Service/default/hidden',
        'Service/default/z',
        'Service/default/b',
      ])
      assert.deepEqual(read.problems, [])
    },
  ))

test('loadManifests reads explicitly named files in argument order, regardless of their extension', () =>
  withTempFiles({ 'z.txt': buildServiceYaml('z'), 'a.yaml': buildServiceYaml('a') }, async (dir) => {
    const read = await readPaths([join(dir, 'z.txt'), join(dir, 'a.yaml')], OPTIONS)
    assert.deepEqual(getKeys(read), ['Service/default/z', 'Service/default/a'])
  }))

test('loadManifests follows symlinks to other directories but not symlink cycles', () =>
  withTempFiles({ 'in/a.yaml': buildServiceYaml('a'), 'out/b.yaml': buildServiceYaml('b') }, async (dir) => {
    symlinkSync(dir, join(dir, 'in/back'))
    symlinkSync(join(dir, 'out'), join(dir, 'in/out'))
    const read = await readPaths([join(dir, 'in')], OPTIONS)
    // `back` points to a parent of the argument that has not been visited yet, so its files are read once.
    assert.ok(getKeys(read).includes('Service/default/b'))
  }))

test('loadManifests rejects a directory whose symlinks expand to too many manifests', () =>
  withTempFiles(Object.fromEntries(Array.from({ length: 400 }, (_, at) => [`in/${at}.yaml`, ''])), async (dir) => {
    for (let at = 0; at < 125; at++) symlinkSync('in', join(dir, `link-${at}`))
    const expected = `cannot read ${dir}: it contains more than 50000 manifests, including those reached through symbolic links`
    await assert.rejects(readPaths([dir], OPTIONS), { message: expected })
  }))

test('loadManifests counts objects of unrelated kinds without validating them, even if they have no name', () =>
  withTempFiles(
    {
      'a.yaml': [
        'apiVersion: apps/v1\nkind: Deployment\nmetadata: { name: web }\n',
        'apiVersion: apps/v1\nkind: Deployment\nmetadata: { name: web }\n',
        'apiVersion: batch/v1\nkind: Job\nmetadata: { generateName: once- }\n',
        'apiVersion: serving.knative.dev/v1\nkind: Service\nmetadata: { name: web }\n',
        buildServiceYaml('web'),
      ].join('---\n'),
    },
    async (dir) => {
      const read = await readPaths([dir], OPTIONS)
      assert.deepEqual(getKeys(read), ['Service/default/web'])
      assert.deepEqual(read.problems, [])
      assert.deepEqual(Object.fromEntries(read.ignored), {
        'apps/v1 Deployment': 2,
        'batch/v1 Job': 1,
        'serving.knative.dev/v1 Service': 1,
      })
    },
  ))

test('loadManifests uses the last definition of a duplicate object and reports both positions', () =>
  withTempFiles(
    { 'a.yaml': buildServiceYaml('web', '{ type: A }'), 'b.yaml': `\n${buildServiceYaml('web', '{ type: B }')}` },
    async (dir) => {
      const [a, b] = [join(dir, 'a.yaml'), join(dir, 'b.yaml')]
      const read = await readPaths([b, a], OPTIONS)
      assert.deepEqual(
        read.entries.map(({ object }) => object?.['spec']),
        [{ type: 'A' }],
      )
      const [problem, ...others] = read.problems
      assert.deepEqual(others, [])
      assert.equal(problem?.code, 'duplicateObject')
      assert.deepEqual([problem.file, problem.line], [a, 1])
      assert.match(problem.message, new RegExp(`${b}:2 and ${a}:1`))
    },
  ))

const NAMESPACE = 'apiVersion: v1\nkind: Namespace\nmetadata: { name: shop }\n'
const LABELED_NAMESPACE = NAMESPACE.replace('shop', 'shop, labels: { team: a }')
for (const { name, files, expected } of [
  { name: 'equal in one directory', files: { 'a.yaml': NAMESPACE, 'b.yaml': NAMESPACE }, expected: [] },
  {
    name: 'different in two directories',
    files: { 'a/a.yaml': NAMESPACE, 'b/b.yaml': LABELED_NAMESPACE },
    expected: ['duplicateObject'],
  },
]) {
  test(`loadManifests judges a repeated Namespace by its content: ${name}`, () =>
    withTempFiles(files, async (dir) => {
      const { problems } = await readPaths([dir], OPTIONS)
      assert.deepEqual(
        problems.map(({ code }) => code),
        expected,
      )
    }))
}

test('loadManifests prefers a valid object to an invalid one with the same name', () =>
  withTempFiles(
    {
      'a.yaml': buildPoolYaml('a', '[192.0.2.0/24]') + '---\n' + buildPoolYaml('a', '7'),
      'b.yaml': buildPoolYaml('b', '7'),
    },
    async (dir) => {
      const read = await readPaths([dir], OPTIONS)
      assert.deepEqual(
        read.entries.map(({ key, object }) => [key, object !== null]),
        [
          ['IPAddressPool/metallb-system/a', true],
          ['IPAddressPool/metallb-system/b', false],
        ],
      )
      assert.deepEqual(
        read.problems.map(({ code }) => code),
        ['schema', 'schema', 'duplicateObject'],
      )
    },
  ))

function buildPoolYaml(name: string, addresses: string): string {
  return `apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: { name: ${name} }\nspec: { addresses: ${addresses} }\n`
}

test('loaded manifests resolve a problem to the file, line and column of its field and return the source line', () =>
  withTempFiles(
    { 'a.yaml': 'apiVersion: v1\nkind: Service\nmetadata:\n  name: web\nspec:\n  ports: []\r\n' },
    async (dir) => {
      const read = await readPaths([dir], OPTIONS)
      const object = { kind: 'Service', namespace: 'default', name: 'web' }
      const file = join(dir, 'a.yaml')
      const unlocated = {
        severity: 'error',
        object,
        field: 'spec.ports',
        code: 'x',
        message: '',
        transient: false,
      } as const

      const { file: found, line, column } = read.locate(unlocated)
      assert.deepEqual([found, line, column], [file, 6, 3])
      assert.equal(read.getLine(file, 6), '  ports: []')
      assert.equal(read.getLine(file, 9), undefined)

      const unknownObjectProblem = { ...unlocated, object: { ...object, name: 'other' } }
      assert.equal(read.locate(unknownObjectProblem), unknownObjectProblem)
    },
  ))

test('loadManifests throws for an unreadable argument but only warns about an unreadable file inside a directory', () =>
  withTempFiles({ 'big.yaml': '', 'a.yaml': buildServiceYaml('a') }, async (dir) => {
    const missing = join(dir, 'gone.yaml')
    await assert.rejects(readPaths([missing], OPTIONS), (thrown: unknown) => {
      return thrown instanceof OperationalError && thrown.message === `cannot read ${missing}: it does not exist`
    })
    const big = join(dir, 'big.yaml')
    truncateSync(big, 257 * 1024 * 1024)
    await assert.rejects(readPaths([big], OPTIONS), /big\.yaml has 269484032 bytes, which exceeds the limit/)
    symlinkSync(missing, join(dir, 'dangling.yaml'))
    symlinkSync('loop', join(dir, 'loop'))
    const read = await readPaths([dir], OPTIONS)
    assert.deepEqual(getKeys(read), ['Service/default/a'])
    const found = read.problems.map(({ severity, code, message }) => `${severity} ${code}: ${message}`)
    assert.deepEqual(found.toSorted(), [
      `warning unreadable: ${big} has 269484032 bytes, which exceeds the limit of 268435456. Split it into several files.`,
      `warning unreadable: cannot read ${join(dir, 'dangling.yaml')}: it does not exist`,
      `warning unreadable: cannot read ${join(dir, 'loop')}: too many levels of symbolic links`,
    ])
  }))

test('loadManifests reads a named pipe, as created by shell process substitution', () =>
  withTempFiles({}, async (dir) => {
    const pipe = join(dir, 'pipe')
    execFileSync('mkfifo', [pipe])
    const [read] = await Promise.all([readPaths([pipe], OPTIONS), writeText(pipe, buildServiceYaml('web'))])
    assert.deepEqual(getKeys(read), ['Service/default/web'])
  }))

test('loadManifests reports UTF-16 without a byte order mark only for files that may be relevant to MetalLB', () =>
  withTempFiles({}, async (dir) => {
    const write = (name: string, text: string) => writeFileSync(join(dir, name), Buffer.from(text, 'utf16le'))
    write('settings.json', '{"a": 1}')
    write('pools.yaml', buildServiceYaml('web', '{ type: LoadBalancer }'))
    const read = await readPaths([dir], OPTIONS)
    const found = read.problems.map(({ severity, code, file }) => [severity, code, file])
    assert.deepEqual(found, [['error', 'notText', join(dir, 'pools.yaml')]])
    assert.deepEqual([...read.ignored], [['other documents', 1]])
  }))

test('loadManifests reports notText for a relevant file with binary content', () =>
  withTempFiles({ 'a.yaml': 'metallb.io: \u0000', 'b.yaml': 'a: \u0000' }, async (dir) => {
    const read = await readPaths([dir], OPTIONS)
    assert.deepEqual(
      read.problems.map(({ code, file }) => [code, file]),
      [['notText', join(dir, 'a.yaml')]],
    )
  }))
