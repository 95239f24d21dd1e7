// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { writeFile as writeText } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { Fault } from '../../lib/fault.ts'
import { gather, type ManifestObjects } from '../../manifests/objects.ts'
import { readFiles } from './paths.ts'

const OPTIONS = { namespace: 'metallb-system' }

async function readPaths(paths: readonly string[], options: typeof OPTIONS): Promise<ManifestObjects> {
  return gather((await readFiles(paths, options)).files)
}

type Files = Readonly<Record<string, string>>

async function within(files: Files, look: (dir: string) => Promise<void>): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), 'metallb-paths-'))
  try {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(dir, name)), { recursive: true })
      writeFileSync(join(dir, name), text)
    }
    await look(dir)
  } finally {
    rmSync(dir, { recursive: true })
  }
}

function service(name: string, spec = '{}'): string {
  return `apiVersion: v1\nkind: Service\nmetadata: { name: ${name} }\nspec: ${spec}\n`
}

function names({ entries }: ManifestObjects): string[] {
  return entries.map(({ key }) => key)
}

test('loadManifests reads a directory recursively in bytewise path order, skipping hidden and non-manifest files', () =>
  within(
    {
      'b.yaml': service('b'),
      'a/z.yml': service('z'),
      'a.json': '{"apiVersion":"v1","kind":"Service","metadata":{"name":"a"}}',
      'a/.x.yaml': service('hidden'),
      '.git/c.yaml': service('c'),
      'README.md': service('readme'),
    },
    async (dir) => {
      const read = await readPaths([dir], OPTIONS)
      assert.deepEqual(names(read), ['Service/default/a', 'Service/default/z', 'Service/default/b'])
      assert.deepEqual(read.problems, [])
    },
  ))

test('loadManifests reads explicitly named files in argument order, regardless of their extension', () =>
  within({ 'z.txt': service('z'), 'a.yaml': service('a') }, async (dir) => {
    const read = await readPaths([join(dir, 'z.txt'), join(dir, 'a.yaml')], OPTIONS)
    assert.deepEqual(names(read), ['Service/default/z', 'Service/default/a'])
  }))

test('loadManifests follows symlinks to other directories but not symlink cycles', () =>
  within({ 'in/a.yaml': service('a'), 'out/b.yaml': service('b') }, async (dir) => {
    symlinkSync(dir, join(dir, 'in/back'))
    symlinkSync(join(dir, 'out'), join(dir, 'in/out'))
    const read = await readPaths([join(dir, 'in')], OPTIONS)
    // `back` points to a parent of the argument that has not been visited yet, so its files are read once.
    assert.ok(names(read).includes('Service/default/b'))
  }))

test('loadManifests rejects a directory whose symlinks expand to too many manifests', () =>
  within(Object.fromEntries(Array.from({ length: 400 }, (_, at) => [`in/${at}.yaml`, ''])), async (dir) => {
    for (let at = 0; at < 125; at++) symlinkSync('in', join(dir, `link-${at}`))
    const expected = `cannot read ${dir}: with its links, it has more than 50000 manifests`
    await assert.rejects(readPaths([dir], OPTIONS), { message: expected })
  }))

test('loadManifests counts objects of unrelated kinds without validating them, even if they have no name', () =>
  within(
    {
      'a.yaml': [
        'apiVersion: apps/v1\nkind: Deployment\nmetadata: { name: web }\n',
        'apiVersion: apps/v1\nkind: Deployment\nmetadata: { name: web }\n',
        'apiVersion: batch/v1\nkind: Job\nmetadata: { generateName: once- }\n',
        'apiVersion: serving.knative.dev/v1\nkind: Service\nmetadata: { name: web }\n',
        service('web'),
      ].join('---\n'),
    },
    async (dir) => {
      const read = await readPaths([dir], OPTIONS)
      assert.deepEqual(names(read), ['Service/default/web'])
      assert.deepEqual(read.problems, [])
      assert.deepEqual(Object.fromEntries(read.ignored), {
        'apps/v1 Deployment': 2,
        'batch/v1 Job': 1,
        'serving.knative.dev/v1 Service': 1,
      })
    },
  ))

test('loadManifests uses the last definition of a duplicate object and reports both positions', () =>
  within({ 'a.yaml': service('web', '{ type: A }'), 'b.yaml': `\n${service('web', '{ type: B }')}` }, async (dir) => {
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
  }))

test('loadManifests prefers a valid object to an invalid one with the same name', () =>
  within(
    {
      'a.yaml': pool('a', '[192.0.2.0/24]') + '---\n' + pool('a', '7'),
      'b.yaml': pool('b', '7'),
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

function pool(name: string, addresses: string): string {
  return `apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: { name: ${name} }\nspec: { addresses: ${addresses} }\n`
}

test('loaded manifests resolve a problem to the file, line and column of its field and return the source line', () =>
  within({ 'a.yaml': 'apiVersion: v1\nkind: Service\nmetadata:\n  name: web\nspec:\n  ports: []\r\n' }, async (dir) => {
    const read = await readPaths([dir], OPTIONS)
    const object = { kind: 'Service', namespace: 'default', name: 'web' }
    const file = join(dir, 'a.yaml')
    const bare = { severity: 'error', object, field: 'spec.ports', code: 'x', message: '', transient: false } as const
    const { file: found, line, column } = read.locate(bare)
    assert.deepEqual([found, line, column], [file, 6, 3])
    assert.equal(read.lineOf(file, 6), '  ports: []')
    assert.equal(read.lineOf(file, 9), undefined)
    const stranger = { ...bare, object: { ...object, name: 'other' } }
    assert.equal(read.locate(stranger), stranger)
  }))

test('loadManifests throws for an unreadable argument but only warns about an unreadable file inside a directory', () =>
  within({ 'big.yaml': '', 'a.yaml': service('a') }, async (dir) => {
    const gone = join(dir, 'gone.yaml')
    await assert.rejects(readPaths([gone], OPTIONS), (thrown: unknown) => {
      return thrown instanceof Fault && thrown.message === `cannot read ${gone}: it does not exist`
    })
    const big = join(dir, 'big.yaml')
    truncateSync(big, 33 * 1024 * 1024)
    await assert.rejects(readPaths([big], OPTIONS), /big\.yaml has 34603008 bytes; at most/)
    symlinkSync(gone, join(dir, 'dangling.yaml'))
    symlinkSync('loop', join(dir, 'loop'))
    const read = await readPaths([dir], OPTIONS)
    assert.deepEqual(names(read), ['Service/default/a'])
    const found = read.problems.map(({ severity, code, message }) => `${severity} ${code}: ${message}`)
    assert.deepEqual(found.toSorted(), [
      `warning unreadable: ${big} has 34603008 bytes; at most 33554432 are read, so split it`,
      `warning unreadable: cannot read ${join(dir, 'dangling.yaml')}: it does not exist`,
      `warning unreadable: cannot read ${join(dir, 'loop')}: it is a loop of links`,
    ])
  }))

test('loadManifests reads a named pipe, as created by shell process substitution', () =>
  within({}, async (dir) => {
    const pipe = join(dir, 'pipe')
    execFileSync('mkfifo', [pipe])
    const [read] = await Promise.all([readPaths([pipe], OPTIONS), writeText(pipe, service('web'))])
    assert.deepEqual(names(read), ['Service/default/web'])
  }))

test('loadManifests reports UTF-16 encoding only for files that may be relevant to MetalLB', () =>
  within({}, async (dir) => {
    const write = (name: string, text: string) =>
      writeFileSync(join(dir, name), Buffer.from(`\ufeff${text}`, 'utf16le'))
    write('settings.json', '{"a": 1}')
    write('pools.yaml', service('web', '{ type: LoadBalancer }'))
    const read = await readPaths([dir], OPTIONS)
    const found = read.problems.map(({ severity, code, file }) => [severity, code, file])
    assert.deepEqual(found, [['error', 'notText', join(dir, 'pools.yaml')]])
    assert.deepEqual([...read.ignored], [['other documents', 1]])
  }))

test('loadManifests reports notText for a relevant file with binary content', () =>
  within({ 'a.yaml': 'metallb.io: \u0000', 'b.yaml': 'a: \u0000' }, async (dir) => {
    const read = await readPaths([dir], OPTIONS)
    assert.deepEqual(
      read.problems.map(({ code, file }) => [code, file]),
      [['notText', join(dir, 'a.yaml')]],
    )
  }))
