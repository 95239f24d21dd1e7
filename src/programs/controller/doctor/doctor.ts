// SPDX-License-Identifier: Apache-2.0
/** Collects the state of the cluster when somebody asks for the document `doctor`. Nothing of it is kept. */

import { ADDRESS_TAKEN } from '../../../ipam/taken.ts'
import { type KubeApi, orNull } from '../../../kube/api.ts'
import { CONFIG_MAPS, CONFIGURATION_STATES, pathOf } from '../../../kube/resource.ts'
import { type Clock, within } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'
import { VERSION } from '../../../lib/version.ts'
import { draftModel } from '../../../model/load.ts'
import type { Occupied } from '../../warnings/overlaps.ts'
import type { BarredSpeakers } from '../barred-speakers.ts'
import type { ControllerView } from '../controller.ts'
import { oldKindsIn } from '../old-kinds.ts'
import type { ClusterReader } from '../questions/cluster-reader.ts'
import { occupiedIn, takenFlaw } from '../questions/occupied.ts'
import { CHECKS, type Check, type Lookup, type Snapshot, type Symptom } from './checks.ts'
import { KUBE_PROXY, KUBE_PROXY_KEY } from './kube-proxy.ts'
import { whyUncalled } from './webhook-trial.ts'

export type DoctorOptions = Readonly<{
  api: KubeApi
  namespace: string
  clock: Clock
  barred: Pick<BarredSpeakers, 'obstacle'>
  cluster: Pick<ClusterReader, 'serviceCidrs'>
  /** Null: this controller serves none. `secretName` is '' if somebody else renews the certificate. */
  webhooks: Readonly<{ secretName: string; certificateEndMs: number | null }> | null
}>

/** Someone waits for the answer, and what is known is worth more than what is slow. */
const PATIENCE_MS = 3500

/** Returns the document. */
export async function consultDoctor(view: ControllerView, options: DoctorOptions): Promise<DoctorDocument> {
  const { api, namespace, clock, barred, webhooks } = options
  const read = <T>(work: Promise<T>) => lookup(clock, work)
  const [obstacle, states, kubeProxy, oldKinds, uncalled, occupied] = await Promise.all([
    read(barred.obstacle()),
    read(statesIn(options)),
    read(kubeProxyIn(api)),
    read(oldKindsIn(api)),
    read(webhooks ? whyUncalled({ api, namespace }) : Promise.resolve(null)),
    occupiedIn(view, options.cluster),
  ])
  return examine({
    ...inMemory(view, namespace, occupied),
    nowMs: clock.wallMs(),
    barred: obstacle,
    states,
    kubeProxy,
    oldKinds,
    uncalled,
    certificateEndMs: webhooks?.certificateEndMs ?? null,
    certificateSecret: webhooks?.secretName ?? '',
  })
}

function inMemory({ configuration, services, taken }: ControllerView, namespace: string, occupied: Occupied) {
  const { objects, problems } = configuration
  const draft = draftModel(objects, { namespace })
  const unusable = new Set(problems.filter(({ severity }) => severity === 'error').map(({ object }) => object.kind))
  return {
    namespace,
    problems,
    subject: { draft, objects, services: [], ...occupied, unusable },
    takenFlaws: [...services.values()].flatMap(({ service }): readonly Symptom[] => {
      const flaw = takenFlaw(service, taken(), configuration.model)
      return flaw ? [{ ...flaw, code: ADDRESS_TAKEN, severity: 'error', subject: `Service ${service.key}` }] : []
    }),
    services: [...services.values()].flatMap(({ service, held }) => {
      return service.type === 'LoadBalancer' ? [[service.key, held] as const] : []
    }),
  } satisfies Partial<Snapshot>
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

async function statesIn({ api, namespace }: DoctorOptions): Promise<readonly unknown[]> {
  return listAt(await api.request({ method: 'GET', path: pathOf(CONFIGURATION_STATES, { namespace }) }), 'items')
}

async function kubeProxyIn(api: KubeApi): Promise<string> {
  const map = await orNull(api.request({ method: 'GET', path: pathOf(CONFIG_MAPS, KUBE_PROXY) }))
  return textAt(map, 'data', KUBE_PROXY_KEY)
}

/** `unknown`: why it could not be checked; '' if it was. `more`: number of symptoms that are left out. */
export type CheckResult = Readonly<{
  group: string
  title: string
  unknown: string
  symptoms: readonly Symptom[]
  more: number
}>

export type DoctorDocument = Readonly<{ version: string; checks: readonly CheckResult[] }>

/** Of one check. If 2,000 Services are refused, the first ones tell why. */
const MOST_SYMPTOMS = 10

/** Runs all checks. Returns the document `doctor`, which has their results. */
export function examine(snapshot: Snapshot, checks: readonly Check[] = CHECKS): DoctorDocument {
  return { version: VERSION, checks: checks.map((check) => resultOf(check, snapshot)) }
}

function resultOf({ group, title, find }: Check, snapshot: Snapshot): CheckResult {
  try {
    const symptoms = find(snapshot)
    const more = Math.max(0, symptoms.length - MOST_SYMPTOMS)
    return { group, title, unknown: '', symptoms: symptoms.slice(0, MOST_SYMPTOMS), more }
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown
    return { group, title, unknown: thrown.message, symptoms: [], more: 0 }
  }
}
