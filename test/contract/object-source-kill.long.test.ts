// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Fault } from '../../src/lib/fault.ts'
import { createLog } from '../../src/lib/log.ts'
import type { ObjectSource } from '../../src/lib/object.ts'
import { openDirectory } from '../../src/manifests/directory.ts'
import { fieldOf, Recorder, service } from './object-source.ts'

const KILLS = 60
const NAMES = 20

/**
 * Temporary directory of Services and the controllers that run on it. Everything is cleaned up after the test, even if
 * it fails.
 */
class Scene {
  readonly dir: string
  readonly #sources: ObjectSource[] = []
  readonly #children = new Set<ChildProcess>()

  static async play(story: (scene: Scene) => Promise<void>): Promise<void> {
    const scene = new Scene(await mkdtemp(join(tmpdir(), 'metallb-kill-')))
    const items = Array.from({ length: NAMES }, (_, index) => service(`svc-${index}`))
    await writeFile(scene.path('services.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
    try {
      await story(scene)
    } finally {
      for (const child of scene.#children) await scene.kill(child)
      for (const source of scene.#sources) await source.stop()
      await rm(scene.dir, { recursive: true })
    }
  }

  constructor(dir: string) {
    this.dir = dir
  }

  path(...names: readonly string[]): string {
    return join(this.dir, ...names)
  }

  /** Opens the directory as a controller in this process. */
  async start(): Promise<Recorder> {
    const options = { namespace: 'metallb-system', log: createLog('none'), role: 'controller' } as const
    const source = openDirectory(this.dir, options)
    const recorder = new Recorder()
    this.#sources.push(source)
    await source.start(recorder)
    return recorder
  }

  /** Starts a controller in a child process. `getOutput` returns what it has printed so far. */
  async spawn(...args: readonly string[]): Promise<{ child: ChildProcess; said: () => string }> {
    const script = new URL('object-source.child.ts', import.meta.url).pathname
    const child = spawn(process.execPath, [script, this.dir, ...args], { stdio: ['ignore', 'pipe', 'inherit'] })
    this.#children.add(child)
    let output = ''
    child.stdout.on('data', (data: Buffer) => (output += data.toString()))
    await Promise.race([once(child.stdout, 'data'), once(child, 'exit')])
    assert.match(output, /^ready/, 'the child did not start')
    return { child, said: () => output }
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

  async locks(): Promise<string[]> {
    return (await readdir(this.path('.status'))).filter((name) => name.endsWith('.lock'))
  }
}

/**
 * Returns the write sequence number in each Service's status file. Fails if a file is partially written or has the
 * wrong address.
 */
async function turnsOnDisk(scene: Scene): Promise<Map<string, number>> {
  const turns = new Map<string, number>()
  for (const file of await readdir(scene.path('.status/services'))) {
    const content = await scene.readJson('.status/services', file)
    const name = String(fieldOf(content, 'metadata', 'name'))
    assert.equal(file, `default.${name}.json`)
    const ip = `192.0.2.${name.slice('svc-'.length)}`
    assert.deepEqual(fieldOf(content, 'status', 'loadBalancer'), { ingress: [{ ip }] })
    turns.set(name, Number(fieldOf(content, 'status', 'turn')))
  }
  return turns
}

/**
 * Returns the total count of all recorded events. Fails if a file is partially written or there are more files than
 * Services.
 */
async function eventCounts(scene: Scene): Promise<number> {
  const files = await readdir(scene.path('.status/events'))
  assert(files.length <= NAMES, 'repeated events are aggregated into one file per Service')
  const events = await Promise.all(files.map((file) => scene.readJson('.status/events', file)))
  return events.reduce<number>((sum, event) => sum + Number(fieldOf(event, 'count')), 0)
}

test(`directory store loses and duplicates no write when the controller is killed at ${KILLS} random moments`, () =>
  Scene.play(async (scene) => {
    const written = new Map<string, number>()
    let counted = 0
    for (let run = 1; run <= KILLS; run++) {
      // Each run uses higher sequence numbers and starts at another Service, because some runs last only a few writes.
      const { child, said } = await scene.spawn(String(run * 1_000_001), String(NAMES))
      await sleep(Math.random() * 30)
      await scene.kill(child)
      const confirmed = [...said().matchAll(/^(svc-\d+) (\d+)$/gm)]
      const turns = await turnsOnDisk(scene)
      for (const [, name = '', turn] of confirmed) written.set(name, Number(turn))
      for (const [name, turn] of written)
        assert(turn <= (turns.get(name) ?? -1), `write ${turn} of ${name} was lost; the file has ${turns.get(name)}`)
      // Each confirmed status write is followed by an event. The last event may be missing.
      const events = (await eventCounts(scene)) - counted
      assert(events <= confirmed.length + 1, `${confirmed.length} events became ${events}`)
      assert(events >= confirmed.length - 1, `${confirmed.length} events became ${events}`)
      counted += events
    }
    const recorder = await scene.start()
    const turns = await turnsOnDisk(scene)
    assert(turns.size >= NAMES / 2, `only ${turns.size} Services were ever written`)
    for (const [name, turn] of turns) assert.equal(fieldOf(recorder.last(name), 'status', 'turn'), turn)
    assert.deepEqual(await readdir(scene.path('.status/.tmp')), [], 'temporary files of killed controllers are removed')
    assert.equal((await scene.locks()).length, 1, 'locks of killed controllers are removed')
  }))

test('directory store rejects a second controller and names the process that holds the lock', () =>
  Scene.play(async (scene) => {
    const { child } = await scene.spawn()
    const expected = new RegExp(`another controller, process ${child.pid}, already writes to `)
    await assert.rejects(scene.start(), (thrown) => thrown instanceof Fault && expected.test(thrown.message))
    await scene.kill(child)
    await scene.start()
  }))

test('directory store removes the temporary files and locks of dead processes', () =>
  Scene.play(async (scene) => {
    await mkdir(scene.path('.status/.tmp'), { recursive: true })
    await writeFile(scene.path('.status/.tmp/1-1'), '{"apiVersion":')
    await writeFile(scene.path('.status/controller.1.1.00000000.lock'), '')
    await scene.start()
    assert.deepEqual(await readdir(scene.path('.status/.tmp')), [])
    assert.equal((await scene.locks()).length, 1)
  }))
