// SPDX-License-Identifier: Apache-2.0
/** Lists the nodes that run a speaker, and the network interface problems that each speaker reports. */

import type { V1Pod } from '@kubernetes/client-node'
import { isSpeakerContainerRunning, isSpeakerPod, listUpstreamSpeakerNodes } from '../daemon/speaker-pods.ts'
import { CONDITION_TYPE_PREFIX, type FixedSeverityCode, GOSSIP_BLOCKED_CODES } from '../diagnostics/catalogue.ts'
import type { RunningSpeakers, SpeakerFlags, SpeakerInterfaceProblems } from '../diagnostics/cluster-facts.ts'
import { type ComponentPod, parseComponentPod } from '../diagnostics/rollout.ts'
import type { KubeApi } from '../kube/api.ts'
import { type ApiResource, CONFIGURATION_STATES, PODS } from '../kube/api-resources.ts'
import { listAllObjects } from '../kube/list.ts'
import type { Clock } from '../lib/clock.ts'
import type { CustomResource, Json } from '../lib/kube-json.ts'
import { TimeSlicer } from '../lib/time-slicer.ts'
import type { ConfigurationStateStatus } from '../model/resources.generated.ts'

/** Time for which the speaker list is cached, because thousands of Services can become unannounced at once. */
const CACHE_TTL_MS = 10_000
const SPEAKER = 'speaker'
const RUNNING = 'Running'
const METALLB_ENDPOINT_RULE = '--prefer-ready-endpoints=false'
const DRAIN_ON_CORDON = '--drain-on-cordon'
const IGNORE_EXCLUDE_LB = '--ignore-exclude-lb'

export type SpeakerInventoryOptions = Readonly<{ api: KubeApi; namespace: string; clock: Clock }>

/**
 * Codes of the node problems that only a speaker can observe: those that affect its node's rank in the
 * election, and blocked network paths to other speakers.
 */
const LINK_CODES = [
  'noCarrier',
  'lastResort',
  'notReadyIgnored',
  'interfaceMissing',
  'poolOutsideNetworks',
  ...GOSSIP_BLOCKED_CODES,
] as const satisfies readonly FixedSeverityCode[]
const MAX_FINDING_CHARS = 500

export type Inventory = Readonly<{
  running: RunningSpeakers
  notRunning: ReadonlyMap<string, string>
  pods: readonly ComponentPod[]
}>

/** Lists the speaker Pods and their ConfigurationStates on demand, and caches the result briefly. */
export class SpeakerInventory {
  readonly #options: SpeakerInventoryOptions
  readonly #slicer = new TimeSlicer()
  #cached: Promise<Inventory> | null = null
  #fetchedAtMs = 0
  #hasResult = false

  constructor(options: SpeakerInventoryOptions) {
    this.#options = options
  }

  /** Returns the nodes with a running speaker, from a list that is at most `maxAgeMs` old. Throws KubeError. */
  async listRunning(maxAgeMs = CACHE_TTL_MS): Promise<RunningSpeakers> {
    return (await this.#get(this.#hasResult ? maxAgeMs : CACHE_TTL_MS)).running
  }

  #get(maxAgeMs: number): Promise<Inventory> {
    const nowMs = this.#options.clock.monotonicMs()
    if (!this.#cached || nowMs - this.#fetchedAtMs >= maxAgeMs) {
      this.#hasResult = false
      this.#fetchedAtMs = nowMs
      this.#cached = this.#fetch()
    }
    return this.#cached
  }

  async #fetch(): Promise<Inventory> {
    const builder = new SpeakerInventoryBuilder()
    await Promise.all([
      this.#forEachObject(PODS, (pod) => builder.addPod(pod)),
      this.#forEachObject(CONFIGURATION_STATES, (state) => builder.addConfigurationState(state)),
    ])
    this.#hasResult = true
    return builder.build()
  }

  /** Lists a resource in MetalLB's namespace without retaining the objects. */
  async #forEachObject<T>(resource: ApiResource<T>, read: (object: T) => void): Promise<void> {
    const { api, namespace } = this.#options
    await listAllObjects({
      api,
      slicer: this.#slicer,
      signal: new AbortController().signal, // Closing the API client aborts the request.
      resource,
      namespace,
      query: {},
      transform(object) {
        read(object)
        return null
      },
    })
  }
}

/** Derives the running and the stalled speakers from the Pods and ConfigurationStates of MetalLB's namespace. */
export class SpeakerInventoryBuilder {
  readonly #running = new Map<string, SpeakerFlags>()
  readonly #notRunning = new Map<string, string>()
  readonly #links = new Map<string, SpeakerInterfaceProblems | null>()
  readonly #pods: ComponentPod[] = []

  addPod(pod: Json<V1Pod>): void {
    const componentPod = parseComponentPod(pod)
    if (componentPod) this.#pods.push(componentPod)
    const node = isSpeakerPod(pod) ? (pod.spec?.nodeName ?? '') : ''
    if (node === '') return
    const state = getPodState(pod)
    if (state === RUNNING) this.#running.set(node, parseSpeakerFlags(pod))
    else this.#notRunning.set(node, state)
  }

  addConfigurationState(state: CustomResource<object, ConfigurationStateStatus>): void {
    this.#links.set(state.metadata?.name ?? '', parseLinkFindings(state))
  }

  build(): Inventory {
    const running: RunningSpeakers = new Map(
      [...this.#running].map(([node, flags]) => {
        const links = this.#links.get(`${SPEAKER}-${node}`)
        return [node, links ? { ...flags, links } : flags]
      }),
    )
    return {
      running,
      notRunning: new Map([...this.#notRunning].filter(([node]) => !running.has(node))),
      pods: this.#pods,
    }
  }
}

function parseLinkFindings(state: CustomResource<object, ConfigurationStateStatus>): SpeakerInterfaceProblems | null {
  const conditions = state.status?.conditions ?? []
  const found = LINK_CODES.flatMap((code) => {
    const condition = conditions.find((one) => one.type === `${CONDITION_TYPE_PREFIX}${code}`)
    return condition ? [[code, (condition.message ?? '').slice(0, MAX_FINDING_CHARS)] as const] : []
  })
  return found.length === 0 ? null : Object.fromEntries(found)
}

/**
 * Returns the state of a speaker Pod as one word, as kubectl shows it. The word is validated, because a compromised
 * node can write any text there.
 */
function getPodState(pod: Json<V1Pod>): string {
  if (isSpeakerContainerRunning(pod)) return RUNNING
  const container = pod.status?.containerStatuses?.find((one) => one.name === SPEAKER)
  const phase = pod.status?.phase ?? ''
  const candidates = [container?.state?.waiting?.reason ?? '', container?.state?.terminated?.reason ?? '', phase]
  return candidates.find((candidate) => candidate !== RUNNING && /^[A-Za-z]{1,40}$/.test(candidate)) ?? 'Pending'
}

function parseSpeakerFlags(pod: Json<V1Pod>): SpeakerFlags {
  const speaker = pod.spec?.containers?.find((one) => one.name === SPEAKER)
  const args = speaker?.args ?? []
  const isOn = (flag: string) => args.includes(flag) || args.includes(`${flag}=true`)
  const delaysFailback = args.some((arg) => /^--l2-failback=(?!immediate)/.test(arg))
  const isLegacy = listUpstreamSpeakerNodes([pod]).length > 0
  const hasMetallbRule = args.includes(METALLB_ENDPOINT_RULE) || isLegacy
  return {
    drainsOnCordon: isOn(DRAIN_ON_CORDON),
    ...(delaysFailback && { failbackFlag: '--l2-failback' }),
    ...(hasMetallbRule && { treatsTerminatingAsReady: true }),
    ...(isLegacy && { isLegacy }),
    ...(args.some((arg) => arg.startsWith(IGNORE_EXCLUDE_LB)) && { ignoreExcludeLabel: isOn(IGNORE_EXCLUDE_LB) }),
  }
}
