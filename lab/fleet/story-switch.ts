// SPDX-License-Identifier: Apache-2.0
/** Fleet demo steps in which an operator runs a `kubectl metallb fleet` command that affects all clusters. */
import { run } from '../command.ts'
import type { Tell } from '../play.ts'
import { describeVisits, noneLost } from '../visits.ts'
import { notObserved } from '../wait.ts'
import type { FleetScene } from './scene.ts'
import { from, PAGE_BY_BALANCER, PAGE_BY_NAME, visit } from './watching.ts'

/** Runs `kubectl metallb fleet …` on the operator's workstation and logs its output. */
export async function typeFleet({ kubectl }: FleetScene, tell: Tell, words: string): Promise<void> {
  tell(`$ kubectl metallb fleet ${words}`)
  const said = await run([kubectl, 'metallb', 'fleet', ...words.split(' ')])
  for (const line of said.trimEnd().split('\n')) tell(`  ${line}`)
}

/** Switches traffic from cluster a to c and back, and verifies that no request is lost or served by cluster b. */
export async function switchAndReturn(scene: FleetScene, tell: Tell): Promise<string> {
  const ways = Object.entries({ 'one name': PAGE_BY_NAME, 'the balancer': PAGE_BY_BALANCER })
  const all = await Promise.all(ways.map(async ([name, url]) => ({ name, visits: await visit(scene, url) })))
  for (const [target, words] of Object.entries({ c: '--to c', a: '--back' })) {
    await typeFleet(scene, tell, `switch ${words} --yes`)
    await Promise.all(all.map(async ({ visits }) => await visits.answeredWith(from(target), performance.now())))
  }
  const outcomes = await Promise.all(all.map(async (way) => ({ ...way, outcome: await way.visits.stop() })))
  for (const { name, visits, outcome } of outcomes) {
    tell(`client, by ${name}: ${describeVisits(outcome)}`)
    noneLost(outcome, `by ${name}`)
    const byB = visits.replies(0).filter((body) => body.includes(from('b'))).length
    if (byB > 0) throw notObserved(`By ${name}, cluster b answered ${byB} requests.`)
  }
  return outcomes.map(({ name, outcome }) => `by ${name} ${describeVisits(outcome)}`).join('; ')
}
