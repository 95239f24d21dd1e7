// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ObjectSource } from '../../../src/lib/kube-object.ts'
import { createLog } from '../../../src/lib/log.ts'
import { createDirectoryStore } from '../../../src/manifests/store/directory-store.ts'
import { buildServiceManifest, getNestedField, RecordingObjectListener } from './object-source-suite.ts'

const KILL_COUNT = 60
const SERVICE_COUNT = 20

/**
 * Temporary directory of Services and the controllers that run on it. Everything is cleaned up after the test, even if
 * it fails.
 */
class DirectoryFixture {
  readonly dir: string
  readonly #sources: ObjectSource[] = []
  readonly #children = new Set<ChildProcess>()

  static async run(body: (fixture: DirectoryFixture) => Promise<void>): Promise<void> {
    const fixture = new DirectoryFixture(await mkdtemp(join(tmpdir(), 'metallb-kill-')))
    const items = Array.from({ length: SERVICE_COUNT }, (_, index) => buildServiceManifest(`svc-${index}`))
    await writeFile(fixture.path('services.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
    try {
      await body(fixture)
    } finally {
      for (const child of fixture.#children) await fixture.kill(child)
      for (const source of fixture.#sources) await source.stop()
      await rm(fixture.dir, { recursive: true })
    }
  }

  constructor(dir: string) {
    this.dir = dir
  }

  path(...names: readonly string[]): string {
    return join(this.dir, ...names)
  }

  /** Opens the directory as a controller in this process. */
  async start(): Promise<RecordingObjectListener> {
    const options = { namespace: 'metallb-system', log: createLog('none'), role: 'controller' } as const
    const source = createDirectoryStore(this.dir, options)
    const recorder = new RecordingObjectListener()
    this.#sources.push(source)
    await source.start(recorder)
    return recorder
  }

  /** Starts a controller in a child process. `getOutput` returns what it has printed so far. */
  async spawn(...args: readonly string[]): Promise<{ child: ChildProcess; getOutput: () => string }> {
    const script = new URL('object-source-writer-process.ts', import.meta.url).pathname
    const child = spawn(process.execPath, [script, this.dir, ...args], { stdio: ['ignore', 'pipe', 'inherit'] })
    this.#children.add(child)
    let output = ''
    child.stdout.on('data', (data: Buffer) => (output += data.toString()))
    await Promise.race([once(child.stdout, 'data'), once(child, 'exit')])
    assert.match(output, /^ready/, 'the child did not start')
    return { child, getOutput: () => output }
  }

  async kill(child: ChildProcess): Promise<void> {
    this.#children.delete(child)
    if (child.exitCode !== null) return
    const closed = once(child, 'close')
    child.kill('SIGKILL')
    await closed
  }

  async readJson(...names: readonly string[]): Promise<unknown> {
    return JSON.parse(await readFile(this.path(...names), 'utf8'))
  }

  async listLocks(): Promise<string[]> {
    return (await readdir(this.path('.status'))).filter((name) => name.endsWith('.lock'))
  }
}

/**
 * Returns the write sequence number in each Service's status file. Fails if a file is partially written or has the
 * wrong address.
 */
async function readSequenceNumbers(fixture: DirectoryFixture): Promise<Map<string, number>> {
  const sequenceNumbers = new Map<string, number>()
  for (const file of await readdir(fixture.path('.status/services'))) {
    const content = await fixture.readJson('.status/services', file)
    const name = String(getNestedField(content, 'metadata', 'name'))
    assert.equal(file, `default.${name}.json`)
    const ip = `192.0.2.${name.slice('svc-'.length)}`
    assert.deepEqual(getNestedField(content, 'status', 'loadBalancer'), { ingress: [{ ip }] })
    sequenceNumbers.set(name, Number(getNestedField(content, 'status', 'turn')))
  }
  return sequenceNumbers
}

/**
 * Returns the total count of all recorded events. Fails if a file is partially written or there are more files than
 * Services.
 */
async function sumEventCounts(fixture: DirectoryFixture): Promise<number> {
  const files = await readdir(fixture.path('.status/events'))
  assert(files.length <= SERVICE_COUNT, 'repeated events are aggregated into one file per Service')
  const events = await Promise.all(files.map((file) => fixture.readJson('.status/events', file)))
  return events.reduce<number>((sum, event) => sum + Number(getNestedField(event, 'count')), 0)
}

test(`the manifest directory store loses and duplicates no write when the controller is killed at ${KILL_COUNT} random moments`, () =>
  DirectoryFixture.run(async (fixture) => {
    const written = new Map<string, number>()
    let counted = 0

    for (let run = 1; run <= KILL_COUNT; run++) {
      // Each run uses higher sequence numbers and starts at another Service, because some runs last only a few writes.
      const { child, getOutput } = await fixture.spawn(String(run * 1_000_001), String(SERVICE_COUNT))
      await sleep(Math.random() * 30)
      await fixture.kill(child)

      const confirmed = [...getOutput().matchAll(/^(svc-\d+) (\d+)$/gm)]
      const sequenceNumbers = await readSequenceNumbers(fixture)
      for (const [, name = '', sequence] of confirmed) written.set(name, Number(sequence))
      for (const [name, sequence] of written) {
        assert(
          sequence <= (sequenceNumbers.get(name) ?? -1),
          `write ${sequence} of ${name} was lost; the file has ${sequenceNumbers.get(name)}`,
        )
      }

      // Each confirmed status write is followed by an event. The last event may be missing.
      const events = (await sumEventCounts(fixture)) - counted
      assert(events <= confirmed.length + 1, `${confirmed.length} events became ${events}`)
      assert(events >= confirmed.length - 1, `${confirmed.length} events became ${events}`)
      counted += events
    }

    const recorder = await fixture.start()
    const sequenceNumbers = await readSequenceNumbers(fixture)
    assert(sequenceNumbers.size >= SERVICE_COUNT / 2, `only ${sequenceNumbers.size} Services were ever written`)
    for (const [name, sequence] of sequenceNumbers) {
      assert.equal(getNestedField(recorder.getLatest(name), 'status', 'turn'), sequence)
    }
    assert.deepEqual(
      await readdir(fixture.path('.status/.tmp')),
      [],
      'temporary files of killed controllers are removed',
    )
    assert.equal((await fixture.listLocks()).length, 1, 'locks of killed controllers are removed')
  }))

test('the manifest directory store rejects a second controller and names the process that holds the lock', () =>
  DirectoryFixture.run(async (fixture) => {
    const { child } = await fixture.spawn()
    await assert.rejects(fixture.start(), { kind: { code: 'locked', path: fixture.path('.status'), pid: child.pid } })

    await fixture.kill(child)
    await fixture.start()
  }))

test('the manifest directory store removes the temporary files and locks of dead processes', () =>
  DirectoryFixture.run(async (fixture) => {
    await mkdir(fixture.path('.status/.tmp'), { recursive: true })
    await writeFile(fixture.path('.status/.tmp/1-1'), '{"apiVersion":')
    await writeFile(fixture.path('.status/controller.1.1.00000000.lock'), '')
    await fixture.start()
    assert.deepEqual(await readdir(fixture.path('.status/.tmp')), [])
    assert.equal((await fixture.listLocks()).length, 1)
  }))
