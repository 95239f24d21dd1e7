// SPDX-License-Identifier: Apache-2.0
/** Summarizes which speakers answer ping, and explains whether the addresses of a Service do. */

import { buildFact, type ExplainStep } from '../../diagnostics/explain-response.ts'
import { hasRunningSpeaker } from '../../diagnostics/status-findings.ts'
import {
  findUnreadableReason,
  type NodeStatusRow,
  type PingSummary,
  type StatusResponse,
} from '../../diagnostics/status-response.ts'
import { CONDITION_TYPE_PREFIX, type FixedSeverityCode } from '../../findings/catalogue.ts'
import { type ConfigurationState, isConditionTrue } from '../../model/configuration-state.ts'
import { formatList } from '../../model/message-format.ts'
import { mayShareAddress } from '../../model/service/compatibility.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import type { SpeakerCachedService } from '../../model/service/service.ts'
import { parseIp } from '../../net/ip.ts'
import { formatCidr } from '../../net/prefix.ts'
import { isReadyEndpoint, listPingSources } from './plan.ts'

const PROBLEM_CODES: readonly FixedSeverityCode[] = ['pingDisabled', 'nftablesAgentMissing']

const isEnabled = (state: ConfigurationState) => state.status.pingEnabled === true
const hasProblem = (state: ConfigurationState) =>
  PROBLEM_CODES.some((code) => isConditionTrue(state, CONDITION_TYPE_PREFIX + code))

/** Reads `status.pingEnabled` from the ConfigurationStates of the running speakers. Returns null if none has it. */
export function summarizePing(
  states: readonly ConfigurationState[],
  nodes: readonly Pick<NodeStatusRow, 'name' | 'ready' | 'speaker' | 'unresponsive'>[],
): PingSummary | null {
  const running = new Set(nodes.filter(hasRunningSpeaker).map(({ name }) => name))
  const reports = states.filter((state) => running.has(state.node))

  if (!reports.some(isEnabled)) return null
  return { impairedNodes: reports.filter((state) => !isEnabled(state) || hasProblem(state)).map(({ node }) => node) }
}

/**
 * Returns the step of `metallb explain` that says whether the addresses of an announced Service answer ping, or no step
 * if the speakers' status is unreadable. `endpoints` is null if they are unknown. No echo request is sent, so every
 * fact is neutral.
 */
export function explainPing(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[] | null,
  status: Pick<StatusResponse, 'ping' | 'unreadable'>,
): readonly ExplainStep[] {
  if (findUnreadableReason(status, 'Node', 'ConfigurationState') !== undefined) return []

  const lines = status.ping
    ? describeEnabledPing(service, endpoints, status.ping)
    : ['no speaker reports that it answers ping (test a port instead, or set the Helm value speaker.ping=true)']
  return [{ title: 'Ping', facts: lines.map((text) => buildFact('note', text)) }]
}

function describeEnabledPing(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[] | null,
  { impairedNodes }: PingSummary,
): readonly string[] {
  const addresses = service.ingress.flatMap(({ ip: text }) => {
    const ip = parseIp(text)
    if (!ip) return []

    const sources = listPingSources(service, ip.family)
    if (sources.length === 0) return `off for ${text}, because the source ranges are malformed or too many`
    const clients = sources.some(({ prefixBits }) => prefixBits === 0)
      ? 'any client'
      : formatList(sources.map(formatCidr))
    return `on for ${text} from ${clients}, while the Service has a ready endpoint`
  })

  const hasNoReadyEndpoint = endpoints !== null && !endpoints.some(isReadyEndpoint)
  const lines = hasNoReadyEndpoint ? ['off, because the Service has no ready endpoint'] : addresses
  if (mayShareAddress(service)) {
    lines.push('on a shared address, the endpoints and source ranges of the other Services count too')
  }
  if (impairedNodes.length > 0) {
    lines.push(`may get no reply through ${formatList(impairedNodes)}, where ping is off or doctor reports a problem`)
  }
  return lines
}
