// SPDX-License-Identifier: Apache-2.0
/**
 * What the election costs one speaker with 10,000 Services among 1,000 members, in processor time. The bounds compare it
 * with a known piece of work in the same run: one hash for each Service and member, which MetalLB's election asks for.
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { type Figure, median } from './figure.ts'
import { ManyMembers } from './many-members-scene.ts'

const CROWD = { members: 1000, services: 10_000 }
const DEATHS = 5
/** All hashes took 5 s on the machine on which 0.3 s, 0.5 s and 1.5 s were set as the goals. */
const BOUNDS = { death: 0.06, checked: 0.1, start: 0.3 }

export async function bench(): Promise<Figure[]> {
  const [plain, checked] = [await measure(false), await measure(true)]
  const hashesMs = allHashesMs()
  const figure = (name: string, ms: number, bound: number): Figure => {
    const note = `${ms.toFixed(0)} ms; all hashes take ${hashesMs.toFixed(0)} ms`
    return { name: `1,000 members, 10,000 Services: ${name} / all hashes`, value: ms / hashesMs, unit: '', bound, note }
  }
  return [
    figure('first plan', plain.startMs, BOUNDS.start),
    figure('a node dies, until its addresses are taken', plain.takenMs, BOUNDS.death / 3),
    figure('a node dies, until all is planned', plain.plannedMs, BOUNDS.death),
    figure('the same with health checks', checked.plannedMs, BOUNDS.checked),
  ]
}

async function measure(isChecked: boolean) {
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
  const startMs = await cost(() => speaker.start())
  const [taken, planned]: [number[], number[]] = [[], []]
  for (const dead of ownersBefore(scene)) {
    const [beginMs, before] = [cpuMs(), owned.size]
    planned.push(await cost(() => scene.lose(dead)))
    assert.ok(owned.size > before, `the speaker takes over from ${dead}`)
    taken.push(takenAtMs - beginMs)
    await scene.lose(null)
  }
  await speaker.stop()
  return { startMs, takenMs: median(taken), plannedMs: median(planned) }
}

/** Nodes with an address for which the speaker comes second. */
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

/** From a fiftieth of them. */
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
