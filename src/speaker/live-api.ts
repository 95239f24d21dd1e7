// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the speaker's part of the live API: its BGP sessions, on-demand TCP probes, and the endpoints of the
 * features.
 */
import type { TcpProbeResult } from '../findings/tcp-probe-result.ts'
import type { KubeApi } from '../kube/api.ts'
import { SERVICES } from '../kube/api-resources.ts'
import { listPage } from '../kube/objects.ts'
import { OperationalError } from '../lib/errors.ts'
import { type Ip, isSameIp, parseIp } from '../net/ip.ts'
import { type AdminApiHandlers, serveAdminEndpoint } from '../server/admin-endpoints.ts'
import { buildJsonResponse, buildTextResponse, type HttpResponse } from '../server/http-response.ts'
import type { LiveApi } from '../server/live-handler.ts'
import {
  getSpeakerAudience,
  MAX_TCP_PROBE_SECONDS,
  parseSpeakerLivePath,
  type SpeakerLiveEndpoint,
} from '../server/live-protocol.ts'

/** Request handlers by endpoint. Each gets the query parameters. */
export type LiveEndpoints = { [Name in SpeakerLiveEndpoint]?: (params: URLSearchParams) => Promise<HttpResponse> }

export type SpeakerLiveApiOptions = Readonly<{
  api: KubeApi
  node: string
  namespace: string
  endpoints: AdminApiHandlers
  featureEndpoints: LiveEndpoints
  /** Returns the addresses that speakers may announce for the LoadBalancer Service with the key NAMESPACE/NAME. */
  getIngress: (key: string) => readonly Readonly<{ ip: string }>[]
  /** Throws an OperationalError if the probe cannot measure anything. */
  probeTcp(target: Readonly<{ ip: Ip; port: number; durationMs: number }>): Promise<TcpProbeResult>
}>

export const BAD_ADDRESS_RESPONSE = buildTextResponse(400, 'the parameter address must be an IP address')

/** Creates the router of the speaker's live API. A path names a node and an endpoint; other nodes' paths get a 404. */
export function createSpeakerLiveApi(options: SpeakerLiveApiOptions): LiveApi {
  const { node, namespace, endpoints } = options
  const handlers: LiveEndpoints = { ...options.featureEndpoints, 'tcp-probe': createTcpProbeHandler(options) }

  return {
    namespace,
    audience: getSpeakerAudience(node),
    async handle({ url = '' }, path) {
      const route = parseSpeakerLivePath(path)
      const isForThisNode = route?.node === node
      const endpoint = isForThisNode ? route.endpoint : null
      if (endpoint === 'peers') return await serveAdminEndpoint(endpoints, 'peers', url)

      const handler = endpoint && handlers[endpoint]
      if (!handler) return buildTextResponse(404, 'the speaker has no such live API endpoint')

      const queryString = url.slice(path.length)
      return await handler(new URLSearchParams(queryString))
    },
  }
}

/** Runs one probe at a time, and only against a LoadBalancer Service, so that the speaker is not a port scanner. */
function createTcpProbeHandler(options: SpeakerLiveApiOptions): (params: URLSearchParams) => Promise<HttpResponse> {
  let isProbing = false
  return async (params) => {
    const ip = parseIp(params.get('address') ?? '')
    if (!ip) return BAD_ADDRESS_RESPONSE

    const port = Number(params.get('port'))
    const seconds = Number(params.get('seconds'))
    const isValidDuration = seconds >= 1 && seconds <= MAX_TCP_PROBE_SECONDS
    if (!isValidDuration) {
      return buildTextResponse(400, `the parameter seconds must be between 1 and ${MAX_TCP_PROBE_SECONDS}`)
    }

    const key = params.get('service') ?? ''
    if (ip.family !== 'ipv4' || !(await isServiceEndpoint(options, { key, ip, port }))) {
      return buildTextResponse(
        400,
        'the target must be an IPv4 address and a TCP port of the named LoadBalancer Service',
      )
    }

    if (isProbing) return buildTextResponse(429, 'another TCP probe is running on this node')

    isProbing = true
    try {
      return buildJsonResponse(await options.probeTcp({ ip, port, durationMs: seconds * 1000 }))
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      return buildTextResponse(503, error.message)
    } finally {
      isProbing = false
    }
  }
}

/** Returns whether the address and the port belong to the Service with the given key. Throws KubeError. */
async function isServiceEndpoint(
  { api, getIngress }: SpeakerLiveApiOptions,
  { key, ip, port }: Readonly<{ key: string; ip: Ip; port: number }>,
): Promise<boolean> {
  const addresses = getIngress(key).flatMap((ingress) => parseIp(ingress.ip) ?? [])
  if (!addresses.some((address) => isSameIp(address, ip))) return false

  // Speakers do not cache the ports of Services. Their RBAC role allows `list` but not `get`, hence the field selector.
  const [namespace = '', name = ''] = key.split('/')
  const query = { fieldSelector: `metadata.name=${name}` }
  const { items } = await listPage(api, SERVICES, { namespace, query })
  const ports = items[0]?.spec?.ports ?? []
  return ports.some((servicePort) => servicePort.protocol === 'TCP' && servicePort.port === port)
}
