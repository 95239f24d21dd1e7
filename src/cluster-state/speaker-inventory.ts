// SPDX-License-Identifier: Apache-2.0
/** Lists the nodes that run a speaker, and the network interface problems that each speaker reports. */

import type { V1Pod } from '@kubernetes/client-node'
import { isSpeakerContainerRunning, isSpeakerPod, isStandby, listUpstreamSpeakerNodes } from '../daemon/speaker-pods.ts'
import type { RunningSpeakers, SpeakerFlags, SpeakerInterfaceProblems } from '../diagnostics/cluster-facts.ts'
import { CONDITION_TYPE_PREFIX, type FixedSeverityCode, GOSSIP_BLOCKED_CODES } from '../findings/catalogue.ts'
import type { CustomResource, Json } from '../lib/kube-json.ts'
import type { ConfigurationStateStatus } from '../model/resources.generated.ts'

const SPEAKER = 'speaker'
const RUNNING = 'Running'
const PREFER_READY_ENDPOINTS_OFF = '--prefer-ready-endpoints=false'
const DRAIN_ON_CORDON = '--drain-on-cordon'
const IGNORE_EXCLUDE_LB = '--ignore-exclude-lb'

/**
 * Codes of the node conditions that only a speaker can observe: those that affect its node's rank in the
 * election, and blocked network paths to other speakers.
 */
const LINK_CODES = [
  'noCarrier',
  'bootDelay',
  'lastResort',
  'notReadyIgnored',
  'interfaceMissing',
  'poolOutsideNetworks',
  ...GOSSIP_BLOCKED_CODES,
] as const satisfies readonly FixedSeverityCode[]
const MAX_FINDING_CHARS = 500

type SpeakerState = CustomResource<object, ConfigurationStateStatus>

type SpeakerInventory = Readonly<{
  running: RunningSpeakers
  /** The Pod state for each node that has a speaker Pod, but no running one. */
  notRunning: ReadonlyMap<string, string>
}>

/** Derives the running and the stalled speakers from the Pods and ConfigurationStates of MetalLB's namespace. */
export function buildSpeakerInventory(pods: readonly Json<V1Pod>[], states: readonly SpeakerState[]): SpeakerInventory {
  const linksByName = new Map(states.map((state) => [state.metadata?.name, parseLinkFindings(state)]))
  const running = new Map<string, SpeakerFlags & Readonly<{ links?: SpeakerInterfaceProblems }>>()
  const notRunning = new Map<string, string>()

  for (const pod of pods.filter(isSpeakerPod)) {
    const node = pod.spec?.nodeName
    if (!node || isStandby(pod, pods)) continue

    const state = getPodState(pod)
    const links = linksByName.get(`${SPEAKER}-${node}`)
    if (state === RUNNING) running.set(node, { ...parseSpeakerFlags(pod), ...(links && { links }) })
    else notRunning.set(node, state)
  }

  // During a rolling update, a node can have both a running Pod and one that is not running.
  for (const node of running.keys()) notRunning.delete(node)
  return { running, notRunning }
}

function parseLinkFindings(state: SpeakerState): SpeakerInterfaceProblems | null {
  const conditions = state.status?.conditions ?? []
  const found = LINK_CODES.flatMap((code) => {
    const condition = conditions.find(({ type }) => type === `${CONDITION_TYPE_PREFIX}${code}`)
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

  const container = pod.status?.containerStatuses?.find(({ name }) => name === SPEAKER)
  const phase = pod.status?.phase ?? ''
  const candidates = [container?.state?.waiting?.reason ?? '', container?.state?.terminated?.reason ?? '', phase]
  return candidates.find((candidate) => candidate !== RUNNING && /^[A-Za-z]{1,40}$/.test(candidate)) ?? 'Pending'
}

/**
 * Returns the settings of a speaker Pod that affect which node announces. `drainsOnCordon` is the only required field
 * of `SpeakerFlags`; the others are absent unless they apply. For `ignoreExcludeLabel`, absent differs from false,
 * because an unset --ignore-exclude-lb has an effect of its own (see `getExcludeLabelEffect`).
 */
function parseSpeakerFlags(pod: Json<V1Pod>): SpeakerFlags {
  const speaker = pod.spec?.containers?.find(({ name }) => name === SPEAKER)
  const args = speaker?.args ?? []
  const isOn = (flag: string) => args.includes(flag) || args.includes(`${flag}=true`)
  const delaysFailback = args.some((arg) => /^--l2-failback=(?!immediate)/.test(arg))
  const hasExcludeLabelFlag = args.some((arg) => arg.startsWith(IGNORE_EXCLUDE_LB))

  // An upstream MetalLB speaker always treats terminating endpoints as ready. Ours does so only if a flag asks for it.
  const isUpstream = listUpstreamSpeakerNodes([pod]).length > 0
  const treatsTerminatingAsReady = isUpstream || args.includes(PREFER_READY_ENDPOINTS_OFF)

  return {
    drainsOnCordon: isOn(DRAIN_ON_CORDON),
    ...(delaysFailback && { failbackFlag: '--l2-failback' }),
    ...(treatsTerminatingAsReady && { treatsTerminatingAsReady }),
    ...(isUpstream && { isUpstream }),
    ...(speaker?.env?.some(({ name }) => name === 'METALLB_HANDOVER') && { hasHandover: true }),
    ...(hasExcludeLabelFlag && { ignoreExcludeLabel: isOn(IGNORE_EXCLUDE_LB) }),
  }
}
