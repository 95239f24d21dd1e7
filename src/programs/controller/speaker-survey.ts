// SPDX-License-Identifier: Apache-2.0
/** Lists the nodes that run a speaker, and the network interface problems that each speaker reports. */
import { CONDITION_PREFIX, type NodeCode, TORN_CODES } from '../../advice/node-codes.ts'
import type { KubeApi } from '../../kube/api.ts'
import { listAll } from '../../kube/list.ts'
import { CONFIGURATION_STATES, PODS, pathOf, type Resource } from '../../kube/resource.ts'
import { Slices } from '../../kube/slices.ts'
import type { Clock } from '../../lib/clock.ts'
import { fieldAt, listAt, textAt } from '../../lib/unchecked.ts'
import { isSpeakerPod, metallbSpeakerNodes } from '../daemon/speaker-pods.ts'

/** Time for which the speaker list is cached, because thousands of Services can become unannounced at once. */
const FRESH_MS = 10_000
const SPEAKER = 'speaker'
const RUNNING = 'Running'
const METALLB_ENDPOINT_RULE = '--prefer-ready-endpoints=false'
const DRAIN_ON_CORDON = '--drain-on-cordon'

export type SpeakerSurveyOptions = Readonly<{ api: KubeApi; namespace: string; clock: Clock }>

/**
 * Codes of the problems that only a speaker can observe: those that lower its rank in the Layer 2 election, and blocked
 * paths to other speakers.
 */
const LINK_CODES = [
  'noCarrier',
  'interfaceMissing',
  'poolOutsideNetworks',
  ...TORN_CODES,
] as const satisfies readonly NodeCode[]
const LONGEST_FINDING = 500

/** The messages with which a speaker reports interface and connectivity problems, keyed by code. */
export type LinkFindings = Readonly<Partial<Record<(typeof LINK_CODES)[number], string>>>

/**
 * The running speakers, keyed by node. `drainsOnCordon`: the speaker runs with --drain-on-cordon, a flag that the
 * controller does not have. `failbackFlag`: the flag that lets a node other than the hash winner announce. `links`: the
 * interface problems that it reports, if any. `treatsTerminatingAsReady`: it is MetalLB's speaker or runs with
 * --prefer-ready-endpoints=false.
 */
export type RunningSpeakers = ReadonlyMap<
  string,
  Readonly<{ drainsOnCordon: boolean; calmFlag?: string; treatsTerminatingAsReady?: true; links?: LinkFindings }>
>

type Survey = Readonly<{ running: RunningSpeakers; stalled: ReadonlyMap<string, string> }>

/** Lists the speaker Pods and their ConfigurationStates on demand, and caches the result briefly. */
export class SpeakerSurvey {
  readonly #options: SpeakerSurveyOptions
  readonly #slices = new Slices()
  #look: Promise<Survey> | null = null
  #lookedMs = 0
  #hasAnswer = false

  constructor(options: SpeakerSurveyOptions) {
    this.#options = options
  }

  /** Returns the nodes with a running speaker, from a list that is at most `maxAgeMs` old. Throws KubeError. */
  async running(withinMs = FRESH_MS): Promise<RunningSpeakers> {
    return (await this.#survey(this.#hasAnswer ? withinMs : FRESH_MS)).running
  }

  /**
   * Returns the Pod state, such as CrashLoopBackOff, for each node whose speaker Pod is not running. Throws KubeError.
   */
  async stalled(): Promise<ReadonlyMap<string, string>> {
    return (await this.#survey(FRESH_MS)).stalled
  }

  #survey(withinMs: number): Promise<Survey> {
    const nowMs = this.#options.clock.monotonicMs()
    if (!this.#look || nowMs - this.#lookedMs >= withinMs) {
      this.#hasAnswer = false
      this.#lookedMs = nowMs
      this.#look = this.#ask()
    }
    return this.#look
  }

  async #ask(): Promise<Survey> {
    const stalled = new Map<string, string>()
    const [pods, states] = await Promise.all([
      this.#collect(PODS, (pod) => {
        const [node, state] = [isSpeakerPod(pod) ? textAt(pod, 'spec', 'nodeName') : '', stateOf(pod)]
        if (state !== RUNNING) stalled.set(node, state)
        return [state === RUNNING ? node : '', flagsOf(pod)]
      }),
      this.#collect(CONFIGURATION_STATES, (state) => [textAt(state, 'metadata', 'name'), linkFindingsIn(state)]),
    ])
    const running: RunningSpeakers = new Map(
      [...pods].map(([node, pod]) => {
        const links = states.get(`${SPEAKER}-${node}`)
        return [node, links ? { ...pod, links } : pod]
      }),
    )
    for (const node of ['', ...running.keys()]) stalled.delete(node)
    this.#hasAnswer = true
    return { running, stalled }
  }

  /**
   * Lists a resource in MetalLB's namespace and returns the key-value pairs that `read` extracts, without retaining the
   * objects.
   */
  async #collect<T>(
    resource: Resource,
    read: (object: unknown) => readonly [name: string, found: T],
  ): Promise<ReadonlyMap<string, T>> {
    const { api, namespace } = this.#options
    const found = new Map<string, T>()
    await listAll({
      api,
      slices: this.#slices,
      signal: new AbortController().signal, // Closing the API client aborts the request.
      path: pathOf(resource, { namespace }),
      query: {},
      take(object) {
        found.set(...read(object))
        return null
      },
    })
    found.delete('')
    return found
  }
}

function linkFindingsIn(state: unknown): LinkFindings | null {
  const conditions = listAt(state, 'status', 'conditions')
  const found = LINK_CODES.flatMap((code) => {
    const condition = conditions.find((one) => textAt(one, 'type') === `${CONDITION_PREFIX}${code}`)
    return condition ? [[code, textAt(condition, 'message').slice(0, LONGEST_FINDING)] as const] : []
  })
  return found.length === 0 ? null : Object.fromEntries(found)
}

/**
 * Returns the state of a speaker Pod as one word, as kubectl shows it. The word is validated, because a compromised
 * node can write any text there.
 */
function stateOf(pod: unknown): string {
  const own = listAt(pod, 'status', 'containerStatuses').find((one) => textAt(one, 'name') === SPEAKER)
  const isDown = own !== undefined && fieldAt(own, 'state', 'running') === undefined
  const phase = textAt(pod, 'status', 'phase')
  if (!isDown && phase === RUNNING) return RUNNING
  const words = [textAt(own, 'state', 'waiting', 'reason'), textAt(own, 'state', 'terminated', 'reason'), phase]
  return words.find((word) => word !== RUNNING && /^[A-Za-z]{1,40}$/.test(word)) ?? 'Pending'
}

function flagsOf(
  pod: unknown,
): Readonly<{ drainsOnCordon: boolean; calmFlag?: string; treatsTerminatingAsReady?: true }> {
  const speaker = listAt(pod, 'spec', 'containers').find((one) => textAt(one, 'name') === SPEAKER)
  const args = listAt(speaker, 'args').map(String)
  const isOn = (flag: string) => args.includes(flag) || args.includes(`${flag}=true`)
  const waits = args.some((arg) => /^--l2-failback=(?!immediate)/.test(arg))
  const hasMetallbRule = args.includes(METALLB_ENDPOINT_RULE) || metallbSpeakerNodes([pod]).length > 0
  return {
    drainsOnCordon: isOn(DRAIN_ON_CORDON),
    ...(waits && { calmFlag: '--l2-failback' }),
    ...(hasMetallbRule && { treatsTerminatingAsReady: true }),
  }
}
