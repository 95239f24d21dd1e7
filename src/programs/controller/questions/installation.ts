// SPDX-License-Identifier: Apache-2.0
/** Asks the API server what the checks need to know about the installation. */
import type { InstallationFacts, Lookup } from '../../../advice/checks.ts'
import { KUBE_PROXY, KUBE_PROXY_KEY } from '../../../advice/kube-proxy.ts'
import { type KubeApi, orNull } from '../../../kube/api.ts'
import { CONFIG_MAPS, pathOf } from '../../../kube/resource.ts'
import { type Clock, within } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { textAt } from '../../../lib/unchecked.ts'
import type { BarredSpeakers } from '../barred-speakers.ts'
import { oldConfigMapIn, oldKindsIn } from '../old-kinds.ts'
import { whyUncalled } from './webhook-trial.ts'

export type InstallationPlace = Readonly<{
  api: KubeApi
  namespace: string
  clock: Clock
  barred: Pick<BarredSpeakers, 'obstacle'>
  hasWebhooks: boolean
}>

/** Someone waits for the answer, and what is known is worth more than what is slow. */
const PATIENCE_MS = 3500
/** The page asks every two seconds, and the trial of the webhooks may take three. */
const FRESH_MS = 10_000

/** Returns a function that reads the facts, or repeats those of the last seconds unless they are wanted `anew`. */
export function installationReader(place: InstallationPlace): (anew: boolean) => Promise<InstallationFacts> {
  let known: Readonly<{ facts: Promise<InstallationFacts>; atMs: number }> | null = null
  return (anew) => {
    const atMs = place.clock.monotonicMs()
    if (anew || !known || atMs - known.atMs >= FRESH_MS) known = { facts: factsIn(place), atMs }
    return known.facts
  }
}

async function factsIn(place: InstallationPlace): Promise<InstallationFacts> {
  const { api, clock } = place
  const [barred, kubeProxy, oldKinds, uncalled] = await Promise.all([
    lookup(clock, place.barred.obstacle()),
    lookup(clock, kubeProxyIn(api)),
    lookup(
      clock,
      Promise.all([oldKindsIn(api), oldConfigMapIn(api, place.namespace)]).then((found) => found.flat()),
    ),
    lookup(clock, place.hasWebhooks ? whyUncalled(place) : Promise.resolve(null)),
  ])
  return { barred, kubeProxy, oldKinds, uncalled }
}

function unread(fault: Fault<{ code: string }>): Lookup<never> {
  return () => {
    throw fault
  }
}

async function lookup<T>(clock: Clock, work: Promise<T>): Promise<Lookup<T>> {
  const late = new Fault({ code: 'late' }, `no answer within ${PATIENCE_MS / 1000} s`)
  const known = work.then(
    (value) => () => value,
    (thrown: unknown) => {
      if (thrown instanceof Fault) return unread(thrown)
      throw thrown
    },
  )
  return (await within(clock, PATIENCE_MS, known)) ?? unread(late)
}

async function kubeProxyIn(api: KubeApi): Promise<string> {
  const map = await orNull(api.request({ method: 'GET', path: pathOf(CONFIG_MAPS, KUBE_PROXY) }))
  return textAt(map, 'data', KUBE_PROXY_KEY)
}
