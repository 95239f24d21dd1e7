// SPDX-License-Identifier: Apache-2.0
/** Finds the nodes with a running speaker, and what each reports about its links. */
import { CONDITION_PREFIX, type NodeCode, TORN_CODES } from '../../advice/node-codes.ts'
import type { KubeApi } from '../../kube/api.ts'
import { listAll } from '../../kube/list.ts'
import { CONFIGURATION_STATES, PODS, pathOf, type Resource } from '../../kube/resource.ts'
import { Slices } from '../../kube/slices.ts'
import type { Clock } from '../../lib/clock.ts'
import { fieldAt, listAt, textAt } from '../../lib/unchecked.ts'
import { isSpeakerPod, metallbSpeakerNodes } from '../daemon/speaker-pods.ts'

/** All calls within this time share one answer: thousands of Services can become silent at once. */
const FRESH_MS = 10_000
const SPEAKER = 'speaker'
const RUNNING = 'Running'
const METALLB_ENDPOINT_RULE = '--prefer-ready-endpoints=false'
const DRAIN_ON_CORDON = '--drain-on-cordon'

export type SpeakerSurveyOptions = Readonly<{ api: KubeApi; namespace: string; clock: Clock }>

/** What only a speaker can see: what makes it a later choice on Layer 2, and closed paths to other speakers. */
const LINK_CODES = [
  'noCarrier',
  'interfaceMissing',
  'poolOutsideNetworks',
  ...TORN_CODES,
] as const satisfies readonly NodeCode[]
const LONGEST_FINDING = 500

/** The sentences in which a speaker reports these findings, by code. */
export type LinkFindings = Readonly<Partial<Record<(typeof LINK_CODES)[number], string>>>

/**
 * Running speakers, by node. `drainsOnCordon`: it runs with --drain-on-cordon, which only speakers have.
 * `calmFlag`: a flag by which another node than the first by the hash may answer. `links` is absent
 * if it reports nothing about its interfaces. `treatsTerminatingAsReady`: it is MetalLB's speaker, or runs with
 * --prefer-ready-endpoints=false.
 */
export type RunningSpeakers = ReadonlyMap<
  string,
  Readonly<{ drainsOnCordon: boolean; calmFlag?: string; treatsTerminatingAsReady?: true; links?: LinkFindings }>
>

type Survey = Readonly<{ running: RunningSpeakers; stalled: ReadonlyMap<string, string> }>

export class SpeakerSurvey {
  readonly #options: SpeakerSurveyOptions
  readonly #slices = new Slices()
  #look: Promise<Survey> | null = null
  #lookedMs = 0
  #hasAnswer = false

  constructor(options: SpeakerSurveyOptions) {
    this.#options = options
  }

  /** Nodes with a running speaker, by an answer that is at most `withinMs` old. Throws KubeFault. */
  async running(withinMs = FRESH_MS): Promise<RunningSpeakers> {
    return (await this.#survey(this.#hasAnswer ? withinMs : FRESH_MS)).running
  }

  /** By node without a running speaker, the state of the speaker's Pod, if there is one. Throws KubeFault. */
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

  /** Returns what `read` finds in the objects of our namespace, by a name, without keeping the objects. */
  async #collect<T>(
    resource: Resource,
    read: (object: unknown) => readonly [name: string, found: T],
  ): Promise<ReadonlyMap<string, T>> {
    const { api, namespace } = this.#options
    const found = new Map<string, T>()
    await listAll({
      api,
      slices: this.#slices,
      signal: new AbortController().signal, // closing the client ends it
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

/** The state of a speaker's Pod in one word, as kubectl shows it. A node in wrong hands may write anything there. */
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
