// SPDX-License-Identifier: Apache-2.0
/** Tests behaviour that is specific to a directory of manifests: files that are broken, edited, swapped or removed. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { OperationalError } from '../../../src/lib/errors.ts'
import type { ObjectSource, StatusAndEventSink } from '../../../src/lib/kube-object.ts'
import { createLog } from '../../../src/lib/log.ts'
import { createDirectoryStore } from '../../../src/manifests/store/directory-store.ts'
import { MAX_EVENT_FILES } from '../../../src/manifests/store/event-files.ts'
import { buildServiceManifest, getNestedField, RecordingObjectListener } from './object-source-suite.ts'

type Role = 'controller' | 'speaker'
type OpenedSource = Readonly<{ directory: ObjectSource & StatusAndEventSink; recorder: RecordingObjectListener }>

/** Temporary manifest directory for one test, with the sources opened on it. */
class DirectoryFixture {
  readonly dir = join(mkdtempSync(join(tmpdir(), 'metallb-files-')), 'manifests')
  readonly #opened: OpenedSource[] = []

  constructor() {
    mkdirSync(this.dir)
  }

  path(...names: readonly string[]): string {
    return join(this.dir, ...names)
  }

  /** Writes a file in place, as shell redirection and many editors do. */
  write(name: string, text: string): void {
    mkdirSync(dirname(this.path(name)), { recursive: true })
    writeFileSync(this.path(name), text)
  }

  async open(role: Role = 'speaker', dir = this.dir): Promise<OpenedSource> {
    const directory = createDirectoryStore(dir, { namespace: 'metallb-system', log: createLog('none'), role })
    const opened = { directory, recorder: new RecordingObjectListener() }
    await directory.start(opened.recorder)
    this.#opened.push(opened)
    return opened
  }

  /** Changes an unrelated file and waits for its event, so that all earlier events have been delivered. */
  async waitForBarrier({ recorder }: OpenedSource): Promise<void> {
    this.write('zz-fence.yaml', `${buildServiceYaml('fence')}  sessionAffinity: "${Math.random()}"\n`)
    await recorder.waitForApplied('fence')
  }

  async close(): Promise<void> {
    for (const { directory } of this.#opened) await directory.stop()
    rmSync(dirname(this.dir), { recursive: true })
  }
}

const buildServiceYaml = (name: string, port = 80): string =>
  `apiVersion: v1\nkind: Service\nmetadata:\n  name: ${name}\nspec:\n  type: LoadBalancer\n  ports: [{port: ${port}}]\n`

const buildPoolYaml = (name: string, addresses: string): string =>
  `apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata:\n  name: ${name}\nspec:\n  addresses: ${addresses}\n`

const webStatus = {
  object: { kind: 'Service', namespace: 'default', name: 'web' },
  status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } },
  annotations: {},
} as const

const getPort = ({ recorder }: OpenedSource, name: string): unknown =>
  getNestedField(recorder.getLatest(name), 'spec', 'ports', 0, 'port')

const listProblems = ({ recorder }: OpenedSource): unknown[] =>
  recorder.problems.map(({ code, file, line }) => [code, file?.split('/').at(-1), line])

const CASES: readonly Readonly<{ name: string; run: (fixture: DirectoryFixture) => Promise<void> }>[] = [
  {
    name: 'directory source reads YAML and JSON files recursively and skips hidden files and other extensions',
    run: async (fixture) => {
      fixture.write('a.yaml', buildServiceYaml('a'))
      fixture.write('deep/er/b.yml', buildServiceYaml('b'))
      fixture.write('c.json', JSON.stringify(buildServiceManifest('c')))
      for (const name of ['.d.yaml', '.hidden/e.yaml', '.status/f.yaml', 'g.yaml~', 'h.txt', '#i.yaml#']) {
        fixture.write(name, buildServiceYaml('no'))
      }
      const { recorder } = await fixture.open()
      assert.deepEqual(recorder.drainEvents().toSorted(), ['applied a', 'applied b', 'applied c'])
      assert.deepEqual(recorder.problems, [])
    },
  },
  {
    name: 'directory source ignores a Service of another API group, even an invalid one with the same name',
    run: async (fixture) => {
      fixture.write('a.yaml', buildServiceYaml('web'))
      fixture.write('b.yaml', 'apiVersion: serving.knative.dev/v1\nkind: Service\nmetadata: {name: web, labels: 7}\n')
      const opened = await fixture.open()
      assert.deepEqual(opened.recorder.drainEvents(), ['applied web'])
      assert.deepEqual(listProblems(opened), [])
    },
  },
  {
    name: "directory source reports the line of a syntax error, keeps that file's previous objects, and reads other files",
    run: async (fixture) => {
      fixture.write('a.yaml', `${buildServiceYaml('a')}---\n${buildServiceYaml('b')}`)
      const opened = await fixture.open()
      fixture.write('a.yaml', `${buildServiceYaml('a', 81)}---\n${buildServiceYaml('b')}\tx: 1\n`)
      fixture.write('c.yaml', buildServiceYaml('c'))
      await opened.recorder.waitForApplied('c')
      assert.deepEqual(listProblems(opened), [['notYaml', 'a.yaml', 16]])
      assert.equal(getPort(opened, 'a'), 80)
      fixture.write('a.yaml', buildServiceYaml('a', 82))
      await opened.recorder.waitUntil('the file is fixed', () => opened.recorder.problems.length === 0)
      assert.equal(getPort(opened, 'a'), 82)
      assert.equal(opened.recorder.getLatest('b'), undefined)
    },
  },
  {
    name: 'directory source loads the valid documents of a file that is broken at startup',
    run: async (fixture) => {
      fixture.write('a.yaml', `${buildServiceYaml('a')}---\nkind: [\n---\n${buildServiceYaml('b')}`)
      const opened = await fixture.open()
      assert.deepEqual(opened.recorder.drainEvents().toSorted(), ['applied a', 'applied b'])
      assert.equal(opened.recorder.problems[0]?.code, 'notYaml')
    },
  },
  {
    name: 'directory source keeps the last valid version of an invalid object and updates others in the same file',
    run: async (fixture) => {
      fixture.write('a.yaml', `${buildPoolYaml('pool', '[192.0.2.0/24]')}---\n${buildServiceYaml('web')}`)
      const opened = await fixture.open()
      fixture.write('a.yaml', `${buildPoolYaml('pool', '7')}---\n${buildServiceYaml('web', 81)}`)
      await opened.recorder.waitUntil('web changed', () => getPort(opened, 'web') === 81)
      assert.deepEqual(listProblems(opened), [['schema', 'a.yaml', 6]])
      assert.deepEqual(getNestedField(opened.recorder.getLatest('pool'), 'spec', 'addresses'), ['192.0.2.0/24'])
    },
  },
  {
    name: 'directory source uses the later path for a duplicate object and reports both locations',
    run: async (fixture) => {
      fixture.write('b.yaml', `# second\n${buildServiceYaml('web', 2)}`)
      fixture.write('a.yaml', buildServiceYaml('web', 1))
      const opened = await fixture.open()
      assert.equal(getPort(opened, 'web'), 2)
      assert.deepEqual(listProblems(opened), [['duplicateObject', 'b.yaml', 2]])
      assert.match(opened.recorder.problems[0]?.message ?? '', /\/a\.yaml:1 and .*\/b\.yaml:2/)
      rmSync(fixture.path('b.yaml'))
      await opened.recorder.waitUntil('the remaining definition applies', () => getPort(opened, 'web') === 1)
      assert.deepEqual(opened.recorder.problems, [])
    },
  },
  {
    name: 'directory source orders paths bytewise, so a-b.yaml precedes a/b.yaml and Z precedes a',
    run: async (fixture) => {
      fixture.write('a/b.yaml', buildServiceYaml('web', 2))
      fixture.write('a-b.yaml', buildServiceYaml('web', 1))
      fixture.write('Z.yaml', buildServiceYaml('web', 3))
      assert.equal(getPort(await fixture.open(), 'web'), 2)
    },
  },
  {
    name: 'directory source skips and reports a metallb.io object in another namespace',
    run: async (fixture) => {
      fixture.write(
        'a.yaml',
        buildPoolYaml('pool', '[192.0.2.0/24]').replace('name: pool', 'name: pool\n  namespace: other'),
      )
      const opened = await fixture.open()
      assert.deepEqual(listProblems(opened), [['wrongNamespace', 'a.yaml', 5]])
      assert.deepEqual(opened.recorder.drainEvents(), [])
    },
  },
  {
    name: 'directory source emits one event when an editor renames a temporary file into place',
    run: async (fixture) => {
      fixture.write('a.yaml', buildServiceYaml('a'))
      const opened = await fixture.open()
      opened.recorder.drainEvents()
      fixture.write('.a.yaml.swp', 'half')
      fixture.write('a.yaml.tmp', buildServiceYaml('a', 81))
      renameSync(fixture.path('a.yaml.tmp'), fixture.path('a.yaml'))
      await opened.recorder.waitUntil('a changed', () => getPort(opened, 'a') === 81)
      await fixture.waitForBarrier(opened)
      assert.deepEqual(opened.recorder.drainEvents(), ['applied a', 'applied fence'])
    },
  },
  {
    name: 'directory source waits until a file that is written in pieces is complete',
    run: async (fixture) => {
      const opened = await fixture.open()
      let reports = 0
      const original = opened.recorder.onProblems.bind(opened.recorder)
      opened.recorder.onProblems = (problems) => {
        reports++
        original(problems)
      }
      writeFileSync(fixture.path('a.yaml'), 'apiVersion: v1\nkind: Service\nmetadata: {name: [')
      await sleep(10)
      writeFileSync(fixture.path('a.yaml'), buildServiceYaml('a'))
      await opened.recorder.waitForApplied('a')
      assert.equal(reports, 0)
    },
  },
  {
    name: 'directory source keeps the objects of a truncated file until new content arrives',
    run: async (fixture) => {
      fixture.write('a.yaml', buildServiceYaml('a'))
      const opened = await fixture.open()
      fixture.write('a.yaml', '')
      await opened.recorder.waitUntil('the empty file is reported', () => opened.recorder.problems.length > 0)
      assert.deepEqual(listProblems(opened), [['emptyFile', 'a.yaml', undefined]])
      assert.equal(getPort(opened, 'a'), 80)
      fixture.write('a.yaml', buildServiceYaml('a', 81))
      await opened.recorder.waitUntil('a changed', () => getPort(opened, 'a') === 81)
      assert.deepEqual(opened.recorder.problems, [])
    },
  },
  {
    name: 'directory source tracks a subdirectory that is moved in, modified and removed',
    run: async (fixture) => {
      const opened = await fixture.open()
      mkdirSync(join(fixture.dir, '../new/sub'), { recursive: true })
      writeFileSync(join(fixture.dir, '../new/sub/a.yaml'), buildServiceYaml('a'))
      renameSync(join(fixture.dir, '../new'), fixture.path('moved'))
      await opened.recorder.waitForApplied('a')
      fixture.write('moved/sub/b.yaml', buildServiceYaml('b'))
      await opened.recorder.waitForApplied('b')
      rmSync(fixture.path('moved'), { recursive: true })
      await opened.recorder.waitUntil('both are deleted', () =>
        ['a', 'b'].every((name) => opened.recorder.getLatest(name) === undefined),
      )
    },
  },
  {
    name: 'directory source tracks a subdirectory that is replaced by another of the same name',
    run: async (fixture) => {
      fixture.write('sub/a.yaml', buildServiceYaml('a'))
      const opened = await fixture.open()
      renameSync(fixture.path('sub'), join(fixture.dir, '../old'))
      fixture.write('sub/b.yaml', buildServiceYaml('b'))
      await opened.recorder.waitForApplied('b')
      await opened.recorder.waitUntil('a is deleted', () => opened.recorder.getLatest('a') === undefined)
      fixture.write('sub/b.yaml', buildServiceYaml('b', 81))
      await opened.recorder.waitUntil('b changed', () => getPort(opened, 'b') === 81)
    },
  },
  {
    name: 'directory source keeps its objects while the root directory is missing and loads its replacement',
    run: async (fixture) => {
      fixture.write('a.yaml', buildServiceYaml('a'))
      const opened = await fixture.open('speaker', `${fixture.dir}/`)
      renameSync(fixture.dir, `${fixture.dir}-away`)
      await opened.recorder.waitUntil('the missing directory is reported', () => opened.recorder.problems.length > 0)
      assert.equal(opened.recorder.problems[0]?.code, 'unreadable')
      assert.equal(getPort(opened, 'a'), 80)
      mkdirSync(`${fixture.dir}-new`)
      writeFileSync(`${fixture.dir}-new/b.yaml`, buildServiceYaml('b'))
      renameSync(`${fixture.dir}-new`, fixture.dir)
      await opened.recorder.waitForApplied('b')
      await opened.recorder.waitUntil('a is deleted', () => opened.recorder.getLatest('a') === undefined)
      assert.deepEqual(opened.recorder.problems, [])
    },
  },
  {
    name: 'directory source reloads a mounted ConfigMap when the kubelet swaps ..data',
    run: async (fixture) => {
      fixture.write('..1/a.yaml', buildServiceYaml('a'))
      fixture.write('..2/a.yaml', buildServiceYaml('a', 81))
      symlinkSync('..1', fixture.path('..data'))
      symlinkSync('..data/a.yaml', fixture.path('a.yaml'))
      const opened = await fixture.open()
      assert.deepEqual(opened.recorder.drainEvents(), ['applied a'])
      symlinkSync('..2', fixture.path('..data_tmp'))
      renameSync(fixture.path('..data_tmp'), fixture.path('..data'))
      await opened.recorder.waitUntil('a changed', () => getPort(opened, 'a') === 81)
    },
  },
  {
    name: 'directory source follows symlinks to directories without looping',
    run: async (fixture) => {
      mkdirSync(join(fixture.dir, '../elsewhere'))
      writeFileSync(join(fixture.dir, '../elsewhere/a.yaml'), buildServiceYaml('a'))
      symlinkSync('../elsewhere', fixture.path('link'))
      symlinkSync('..', fixture.path('link/circle'))
      symlinkSync('.', fixture.path('loop'))
      symlinkSync('nowhere', fixture.path('dangling.yaml'))
      const opened = await fixture.open()
      assert.equal(getPort(opened, 'a'), 80)
      assert.deepEqual(opened.recorder.problems, [])
    },
  },
  {
    name: 'directory source reports a named pipe without blocking on it',
    run: async (fixture) => {
      execFileSync('mkfifo', [fixture.path('pipe.yaml')])
      fixture.write('a.yaml', buildServiceYaml('a'))
      const opened = await fixture.open()
      assert.deepEqual(opened.recorder.drainEvents(), ['applied a'])
      assert.deepEqual(listProblems(opened), [['unreadable', 'pipe.yaml', undefined]])
    },
  },
  {
    name: 'directory source sees 10,000 files created at once, which overflows the inotify queue',
    run: async (fixture) => {
      const opened = await fixture.open()
      fixture.write('a.json', JSON.stringify(buildServiceManifest('a')))
      for (let index = 0; index < 10_000; index++) {
        writeFileSync(fixture.path(`${index}.json`), JSON.stringify(buildServiceManifest(`svc-${index}`)))
      }
      const countSeen = (): number => new Set(opened.recorder.events.map(({ object }) => object.metadata.name)).size
      await opened.recorder.waitUntil('all are seen', () => countSeen() === 10_001)
    },
  },
  {
    name: 'directory source locates a problem at its field, or at the nearest parent in the file',
    run: async (fixture) => {
      fixture.write('a.yaml', `# pools\n---\n${buildPoolYaml('pool', '\n  - 192.0.2.0/24\n  - 192.0.3.0/24')}`)
      fixture.write(
        'b.json',
        JSON.stringify(
          { kind: 'List', apiVersion: 'v1', items: [buildServiceManifest('x'), buildServiceManifest('web')] },
          null,
          1,
        ),
      )
      const { directory } = await fixture.open()
      const object = { kind: 'IPAddressPool', namespace: 'metallb-system', name: 'pool' }
      const problem = { severity: 'error', object, code: 'poolOverlap', message: '', transient: false } as const
      const locateField = (field: string) => directory.locate({ ...problem, field })
      assert.deepEqual([locateField('spec.addresses[1]').line, locateField('spec.addresses[1]').column], [10, 5])
      assert.equal(locateField('spec.serviceAllocation.priority').line, 7)
      assert.equal(locateField('').line, 3)
      assert.equal(locateField('').file, fixture.path('a.yaml'))
      const web = { kind: 'Service', namespace: 'default', name: 'web' }
      assert.equal(directory.locate({ ...problem, object: web, field: 'spec.type' }).line, 24)
      const missing = { kind: 'Service', namespace: 'default', name: 'nobody' }
      assert.equal(directory.locate({ ...problem, object: missing, field: '' }).file, undefined)
    },
  },
  {
    name: 'directory source delivers a spec as written, without defaults or a status',
    run: async (fixture) => {
      fixture.write('a.json', JSON.stringify(buildServiceManifest('a', { externalTrafficPolicy: 'Local' })))
      const { recorder } = await fixture.open()
      const object = await recorder.waitForApplied('a')
      assert.deepEqual(object['spec'], { type: 'LoadBalancer', externalTrafficPolicy: 'Local' })
      assert.equal(object['status'], undefined)
    },
  },
  {
    name: "directory source emits no event for the controller's own status write",
    run: async (fixture) => {
      fixture.write('web.yaml', buildServiceYaml('web'))
      const opened = await fixture.open('controller')
      opened.recorder.drainEvents()
      await opened.directory.writeStatus(webStatus)
      await opened.directory.writeStatus({ ...webStatus, status: {} })
      fixture.write('web.yaml', buildServiceYaml('web'))
      await fixture.waitForBarrier(opened)
      assert.deepEqual(opened.recorder.drainEvents(), ['applied fence'])
    },
  },
  {
    name: 'directory source uses the status in a manifest until the controller writes one',
    run: async (fixture) => {
      fixture.write('web.yaml', `${buildServiceYaml('web')}status: {loadBalancer: {ingress: [{ip: 192.0.2.9}]}}\n`)
      const opened = await fixture.open('controller')
      const formatStatus = () => JSON.stringify(opened.recorder.getLatest('web')?.['status'])
      assert.match(formatStatus(), /192\.0\.2\.9/)
      await opened.directory.writeStatus(webStatus)
      fixture.write('web.yaml', `${buildServiceYaml('web', 81)}status: {loadBalancer: {ingress: [{ip: 192.0.2.9}]}}\n`)
      await opened.recorder.waitUntil('web changed', () => getPort(opened, 'web') === 81)
      assert.match(formatStatus(), /192\.0\.2\.1"/)
    },
  },
  {
    name: 'directory source of a running speaker sees .status being created, corrupted and removed',
    run: async (fixture) => {
      fixture.write('web.yaml', buildServiceYaml('web'))
      const speaker = await fixture.open()
      const controller = await fixture.open('controller')
      await controller.directory.writeStatus(webStatus)
      const getStatus = () => speaker.recorder.getLatest('web')?.['status']
      await speaker.recorder.waitUntil('the address appears', () => getStatus() !== undefined)
      fixture.write('.status/services/default.web.json', '{"half":')
      await speaker.recorder.waitUntil('the broken status is reported', () => speaker.recorder.problems.length > 0)
      assert.equal(speaker.recorder.problems[0]?.code, 'unreadableStatus')
      assert.deepEqual(getStatus(), webStatus.status)
      rmSync(fixture.path('.status'), { recursive: true })
      await speaker.recorder.waitUntil('the address is removed', () => getStatus() === undefined)
      await controller.directory.writeStatus(webStatus)
      await speaker.recorder.waitUntil('the address is back', () => getStatus() !== undefined)
    },
  },
  {
    name: 'directory store removes the status of objects deleted while no controller ran, unless a manifest is broken',
    run: async (fixture) => {
      fixture.write('web.yaml', buildServiceYaml('web'))
      fixture.write('broken.yaml', 'a: [')
      const first = await fixture.open('controller')
      await first.directory.writeStatus(webStatus)
      await first.directory.writeStatus({
        ...webStatus,
        object: { kind: 'IPAddressPool', namespace: 'metallb-system', name: 'p' },
      })
      await first.directory.stop()
      rmSync(fixture.path('web.yaml'))
      const files = ['services/default.web.json', 'ipaddresspools/metallb-system.p.json'].map((n) =>
        fixture.path('.status', n),
      )
      await fixture.open()
      assert.deepEqual(files.map(existsSync), [true, true], 'a speaker removes nothing')
      const second = await fixture.open('controller')
      assert.deepEqual(files.map(existsSync), [true, true])
      rmSync(fixture.path('broken.yaml'))
      await second.recorder.waitUntil('the problem is gone', () => second.recorder.problems.length === 0)
      assert.deepEqual(files.map(existsSync), [false, false])
    },
  },
  {
    name: 'directory store aggregates identical events in one file and keeps only the newest files',
    run: async (fixture) => {
      const { directory } = await fixture.open('controller')
      const event = { object: webStatus.object, type: 'Warning', reason: 'AllocationFailed', message: 'full' } as const
      for (let index = 0; index < MAX_EVENT_FILES + 20; index++) {
        await directory.writeEvent({ ...event, message: `${index}` })
      }
      const files = () => readdirSync(fixture.path('.status/events'))
      assert.equal(files().length, MAX_EVENT_FILES)
      const before = new Set(files())
      await directory.stop()
      const { directory: next } = await fixture.open('controller')
      for (let index = 0; index < 3; index++) await next.writeEvent(event)
      const file = files().find((name) => !before.has(name)) ?? ''
      assert.match(file, /^default\.web\.[0-9a-f]{16}\.json$/)
      const written: unknown = JSON.parse(readFileSync(fixture.path('.status/events', file), 'utf8'))
      assert.deepEqual(
        ['count', 'type', 'reason', 'message'].map((field) => getNestedField(written, field)),
        [3, 'Warning', 'AllocationFailed', 'full'],
      )
      assert(!Number.isNaN(Date.parse(String(getNestedField(written, 'lastTimestamp')))))
      assert.equal(files().length, MAX_EVENT_FILES)
    },
  },
  {
    name: 'directory source rejects an object name with path traversal',
    run: async (fixture) => {
      fixture.write('a.yaml', buildServiceYaml('"../../evil"'))
      const opened = await fixture.open('controller')
      assert.deepEqual(listProblems(opened), [['invalidName', 'a.yaml', 4]])
      assert.deepEqual(opened.recorder.drainEvents(), [])
    },
  },
  {
    name: 'directory store writes the status of an object whose name has the maximum length',
    run: async (fixture) => {
      const { directory } = await fixture.open('controller')
      const name = `${'a.'.repeat(126)}b`
      await directory.writeStatus({
        object: { kind: 'IPAddressPool', namespace: 'n'.repeat(63), name },
        status: {},
        annotations: {},
      })
      assert.equal(readdirSync(fixture.path('.status/ipaddresspools')).length, 1)
    },
  },
  {
    name: 'directory source reports a copied file as a duplicate instead of a change',
    run: async (fixture) => {
      fixture.write('a.yaml', buildServiceYaml('a'))
      const opened = await fixture.open()
      opened.recorder.drainEvents()
      copyFileSync(fixture.path('a.yaml'), fixture.path('b.yaml'))
      await opened.recorder.waitUntil('the duplicate is reported', () => opened.recorder.problems.length > 0)
      rmSync(fixture.path('a.yaml'))
      await opened.recorder.waitUntil('the problem is gone', () => opened.recorder.problems.length === 0)
      assert.deepEqual(opened.recorder.drainEvents(), [])
    },
  },
]

for (const { name, run } of CASES) {
  test(name, async () => {
    const fixture = new DirectoryFixture()
    try {
      await run(fixture)
    } finally {
      await fixture.close()
    }
  })
}

const STARTUP_ERRORS: readonly Readonly<{
  name: string
  resolvePath: (dir: string) => string
  role: Role
  message: RegExp
}>[] = [
  {
    name: 'a missing directory',
    resolvePath: (dir) => join(dir, 'none'),
    role: 'speaker',
    message: /none: it does not exist; expected a directory of manifests/,
  },
  {
    name: 'a path that is a file',
    resolvePath: (dir) => join(dir, 'file'),
    role: 'controller',
    message: /file: it is not a directory; expected a directory of manifests/,
  },
  {
    name: 'a .status directory that cannot be created',
    resolvePath: (dir) => dir,
    role: 'controller',
    message: /^cannot write .*\.status.*: it is not a directory$/,
  },
]
for (const { name, resolvePath, role, message } of STARTUP_ERRORS) {
  test(`the object source for a manifest directory fails to start with a clear error for ${name}`, async () => {
    const dir = mkdtempSync(join(tmpdir(), 'metallb-fault-'))
    writeFileSync(join(dir, 'file'), '')
    writeFileSync(join(dir, '.status'), '')
    const directory = createDirectoryStore(resolvePath(dir), {
      namespace: 'metallb-system',
      log: createLog('none'),
      role,
    })
    await assert.rejects(
      directory.start(new RecordingObjectListener()),
      (thrown) => thrown instanceof OperationalError && message.test(thrown.message),
    )
    await directory.stop()
    rmSync(dir, { recursive: true })
  })
}
