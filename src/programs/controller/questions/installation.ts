// SPDX-License-Identifier: Apache-2.0
/** Fetches from the API server the facts about the installation that the diagnostic checks need. */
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

/** Timeout for each lookup. A user is waiting, and a partial result is more useful than a slow one. */
const PATIENCE_MS = 3500
/** Time for which the facts are cached. The UI polls every 2 s, and the webhook probe can take 3 s. */
const FRESH_MS = 10_000

/** Returns a function that reads the installation facts. It reuses a recent result unless `refresh` is set. */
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
