// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the controller's part of the live API. The API server's proxy picks any replica, so a follower relays
 * cluster-wide requests to the leader. Every replica relays requests for a node to its speaker.
 */
import type { IncomingMessage } from 'node:http'
import { request as sendHttpsRequest } from 'node:https'
import { getLeaderPodName } from '../daemon/self-pod.ts'
import { isDaemonSetPod, isSpeakerContainerRunning, OWN_SPEAKER_LABEL_SELECTOR } from '../daemon/speaker-pods.ts'
import { ignoreNotFound, type KubeApi } from '../kube/api.ts'
import { buildResourcePath, PODS } from '../kube/api-resources.ts'
import { getErrorMessage } from '../lib/errors.ts'
import { readStreamText } from '../lib/read-stream.ts'
import { getNestedField, getNestedList, getNestedString } from '../lib/unstructured.ts'
import { parseIp } from '../net/ip.ts'
import { type AdminApiHandlers, CLUSTER_ADMIN_ENDPOINTS, serveAdminEndpoint } from '../server/admin-endpoints.ts'
import { buildTextResponse, type HttpResponse } from '../server/http-response.ts'
import { getHeader, type LiveApi } from '../server/live-handler.ts'
import {
  CONTROLLER_AUDIENCE,
  getSpeakerTimeoutMs,
  LIVE_PATH_PREFIX,
  LIVE_PORT_NAME,
  parseSpeakerLivePath,
  RELAY_FAILED_STATUS,
  SPEAKER_TOKEN_HEADER,
  TOKEN_HEADER,
} from '../server/live-protocol.ts'

export type ControllerLiveApiOptions = Readonly<{
  api: KubeApi
  namespace: string
  endpoints: AdminApiHandlers
  isLeader(): boolean
  /** Returns the leader election identity of the leader, or null if there is none. */
  leader(): string | null
}>

type RelayRequest = Readonly<{
  /** Names the target in error messages. */
  target: string
  url: string
  token: string
  timeoutMs: number
}>

/** Marks a relayed request, so that two replicas that each take the other for the leader do not form a loop. */
const RELAYED_HEADER = 'x-metallb-relayed'
const LEADER_TIMEOUT_MS = 20_000
/** A speaker may be compromised, and the controller buffers its response. */
const MAX_RELAYED_BYTES = 8 * 2 ** 20
const MAX_ERROR_CHARS = 200

export function createControllerLiveApi(options: ControllerLiveApiOptions): LiveApi {
  const { api, namespace, endpoints } = options
  const handle = async (request: IncomingMessage, path: string): Promise<HttpResponse> => {
    const { url = '' } = request
    const speaker = parseSpeakerLivePath(path)
    if (speaker) {
      return await relayToPod(await findSpeakerPod(options, speaker.node), {
        target: `the speaker on node ${speaker.node}`,
        url,
        // The controller's own token must not reach a node, from where it could be replayed.
        token: getHeader(request, SPEAKER_TOKEN_HEADER),
        timeoutMs: getSpeakerTimeoutMs(speaker.endpoint),
      })
    }
    const endpoint = CLUSTER_ADMIN_ENDPOINTS.find((name) => path === LIVE_PATH_PREFIX + name)
    if (endpoint === undefined) return buildTextResponse(404, 'the controller has no such live API endpoint')
    const isFinalHop = options.isLeader() || getHeader(request, RELAYED_HEADER) !== ''
    const name = isFinalHop ? null : getLeaderPodName(options.leader())
    if (name === null) return await serveAdminEndpoint(endpoints, endpoint, url)
    const pod = await ignoreNotFound(api.request({ method: 'GET', path: buildResourcePath(PODS, { namespace, name }) }))
    const token = getHeader(request, TOKEN_HEADER)
    return await relayToPod(pod, { target: `the leading controller ${name}`, url, token, timeoutMs: LEADER_TIMEOUT_MS })
  }
  return { namespace, audience: CONTROLLER_AUDIENCE, handle }
}

async function findSpeakerPod({ api, namespace }: ControllerLiveApiOptions, node: string): Promise<unknown> {
  const query = { labelSelector: OWN_SPEAKER_LABEL_SELECTOR, fieldSelector: `spec.nodeName=${node}` }
  const list = await api.request({ method: 'GET', path: buildResourcePath(PODS, { namespace }), query })
  return getNestedList(list, 'items').find((pod) => isDaemonSetPod(pod) && isSpeakerContainerRunning(pod)) ?? null
}

/** Sends a request to the HTTPS port of a Pod. Any failure results in RELAY_FAILED_STATUS. */
async function relayToPod(pod: unknown, { target, url, token, timeoutMs }: RelayRequest): Promise<HttpResponse> {
  const fail = (reason: string) => buildTextResponse(RELAY_FAILED_STATUS, `${target} ${reason}`)
  const [host, port] = [getNestedString(pod, 'status', 'podIP'), findHttpsPort(pod)]
  if (!parseIp(host)) return fail('has no running Pod')
  if (port === null) return fail(`has no port ${LIVE_PORT_NAME}: set prometheus.secondaryMetricsPort in the chart`)
  const signal = AbortSignal.timeout(timeoutMs)
  const headers = { [TOKEN_HEADER]: token, [RELAYED_HEADER]: 'true' }
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      // The certificates are self-signed by default. Like the API server's proxy, the relay does not verify them.
      sendHttpsRequest({ host, port, path: url, headers, signal, agent: false, rejectUnauthorized: false }, resolve)
        .on('error', reject)
        .end()
    })
    const body = await readStreamText(response, MAX_RELAYED_BYTES)
    if (body === null) return fail(`sent more than ${MAX_RELAYED_BYTES / 2 ** 20} MiB`)
    if (response.statusCode === 200) return { status: 200, type: 'application/json', chunks: [body] }
    return fail(`responded with status ${response.statusCode}: ${body.slice(0, MAX_ERROR_CHARS).trim()}`)
  } catch (error) {
    const reason = signal.aborted ? `no response within ${timeoutMs / 1000} s` : getErrorMessage(error)
    return fail(`is not reachable from the controller at ${host}, TCP port ${port}: ${reason}`)
  }
}

function findHttpsPort(pod: unknown): number | null {
  const ports = getNestedList(pod, 'spec', 'containers').flatMap((container) => getNestedList(container, 'ports'))
  const port = getNestedField(
    ports.find((item) => getNestedString(item, 'name') === LIVE_PORT_NAME),
    'containerPort',
  )
  return typeof port === 'number' ? port : null
}
