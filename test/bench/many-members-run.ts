// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of many-members.bench.ts, which prints `ElectionCosts` as JSON. Like a daemon, it turns off V8's
 * optimising compilers after startup. With the argument `checked`, each Service has a health check and the compilers
 * are off from the start, as in a daemon whose API server is slow.
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { saveMemory } from '../../src/programs/daemon/daemon.ts'
import { median } from './figure.ts'
import { ManyMembers } from './many-members-scene.ts'

export type ElectionCosts = Readonly<Record<'startMs' | 'takenMs' | 'plannedMs' | 'hashesMs', number>>

const CROWD = { members: 1000, services: 10_000 }
const DEATHS = 5

async function measure(isChecked: boolean): Promise<ElectionCosts> {
  const hashesMs = allHashesMs()
  const scene = new ManyMembers({ ...CROWD, isChecked })
  const { speaker } = scene
  const owned = new Set<string>()
  let takenAtMs = 0
  speaker.observe({
    planned({ key, l2 }) {
      if (!l2?.announce) return void owned.delete(key)
      if (!owned.has(key)) takenAtMs = cpuMs()
      owned.add(key)
    },
  })
  if (isChecked) saveMemory()
  const startMs = await cost(() => speaker.start())
  saveMemory()
  const [taken, planned]: [number[], number[]] = [[], []]
  for (const dead of ownersBefore(scene)) {
    const [beginMs, before] = [cpuMs(), owned.size]
    planned.push(await cost(() => scene.lose(dead)))
    assert.ok(owned.size > before, `the speaker takes over from ${dead}`)
    taken.push(takenAtMs - beginMs)
    await scene.lose(null)
  }
  await speaker.stop()
  return { hashesMs, startMs, takenMs: median(taken), plannedMs: median(planned) }
}

/** Returns nodes that own an address for which the speaker under test ranks second. */
function ownersBefore({ speaker: { view } }: ManyMembers): string[] {
  const left = [...view.decisions('layer2')].flatMap(([key, { ahead }]) =>
    ahead === undefined ? [] : [{ key, ahead }],
  )
  const isSecond = ({ key, ahead }: (typeof left)[number]) => {
    const ip = key.replace('default/web-', '').replaceAll('-', '.')
    const own = digestOf(view.node, ip)
    const isBefore = (node: string) => node !== ahead && digestOf(node, ip) < own
    return !view.members().values().some(isBefore)
  }
  const found = left.values().filter(isSecond).take(DEATHS).toArray()
  assert.ok(found.length > 0)
  return found.map(({ ahead }) => ahead)
}

/**
 * Estimates the CPU milliseconds to hash every pair of member and Service, by extrapolating from a fiftieth of the
 * Services.
 */
function allHashesMs(): number {
  const names = Array.from({ length: CROWD.members }, (_, at) => `node${at}`)
  const beginMs = cpuMs()
  for (let at = 0; at < CROWD.services / 50; at++) for (const name of names) digestOf(name, `10.20.0.${at}`)
  return (cpuMs() - beginMs) * 50
}

function digestOf(node: string, ip: string): string {
  return hash('sha256', `${node}#${ip}`, 'hex')
}

async function cost(work: () => Promise<void>): Promise<number> {
  const beginMs = cpuMs()
  await work()
  return cpuMs() - beginMs
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

process.stdout.write(JSON.stringify(await measure(process.argv[2] === 'checked')))
