// SPDX-License-Identifier: Apache-2.0
/** Implements the speaker's part of the live API: its BGP sessions, and on-demand ARP/NDP and TCP probes. */
import type { TcpProbeResult } from '../diagnostics/tcp-probe-result.ts'
import { OperationalError } from '../lib/errors.ts'
import { type Ip, isSameIp, parseIp } from '../net/ip.ts'
import { buildWhoHasResponse } from '../server/admin-commands.ts'
import { type AdminApiHandlers, serveAdminEndpoint } from '../server/admin-endpoints.ts'
import { buildJsonResponse, buildTextResponse, type HttpResponse } from '../server/http-response.ts'
import type { LiveApi } from '../server/live-handler.ts'
import { getSpeakerAudience, MAX_TCP_PROBE_SECONDS, parseSpeakerLivePath } from '../server/live-protocol.ts'

type ProbedService = Readonly<{
  ingress: readonly Readonly<{ ip: string }>[]
  ports: readonly Readonly<{ protocol: string; port: number }>[]
}>

export type SpeakerLiveApiOptions = Readonly<{
  node: string
  namespace: string
  endpoints: AdminApiHandlers
  whoHas(ip: Ip): Promise<object | null>
  /** Returns the LoadBalancer Service with the key NAMESPACE/NAME, if this speaker handles it. */
  getService(key: string): ProbedService | undefined
  /** Throws an OperationalError if the probe cannot measure anything. */
  probeTcp(target: Readonly<{ ip: Ip; port: number; durationMs: number }>): Promise<TcpProbeResult>
}>

export function createSpeakerLiveApi(options: SpeakerLiveApiOptions): LiveApi {
  const { node, namespace, endpoints } = options
  const handleTcpProbe = createTcpProbeHandler(options)
  return {
    namespace,
    audience: getSpeakerAudience(node),
    async handle({ url = '' }, path) {
      const route = parseSpeakerLivePath(path)
      if (route?.node !== node) return buildTextResponse(404, 'the speaker has no such live API endpoint')
      if (route.endpoint === 'peers') return await serveAdminEndpoint(endpoints, 'peers', url)
      const params = new URLSearchParams(url.slice(path.length))
      const ip = parseIp(params.get('address') ?? '')
      if (!ip) return buildTextResponse(400, 'the parameter address must be an IP address')
      return route.endpoint === 'who-has'
        ? buildWhoHasResponse(await options.whoHas(ip))
        : await handleTcpProbe(ip, params)
    },
  }
}

/** Runs one probe at a time, and only against a LoadBalancer Service, so that the speaker is not a port scanner. */
function createTcpProbeHandler(
  options: SpeakerLiveApiOptions,
): (ip: Ip, params: URLSearchParams) => Promise<HttpResponse> {
  let isProbing = false
  return async (ip, params) => {
    const [port, seconds] = [Number(params.get('port')), Number(params.get('seconds'))]
    if (!(seconds >= 1 && seconds <= MAX_TCP_PROBE_SECONDS))
      return buildTextResponse(400, `the parameter seconds must be between 1 and ${MAX_TCP_PROBE_SECONDS}`)
    const service = options.getService(params.get('service') ?? '')
    if (ip.family !== 'ipv4' || !service || !isTcpEndpoint(service, ip, port))
      return buildTextResponse(
        400,
        'the target must be an IPv4 address and a TCP port of the named LoadBalancer Service',
      )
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

function isTcpEndpoint({ ingress, ports }: ProbedService, ip: Ip, port: number): boolean {
  return (
    ingress.flatMap((item) => parseIp(item.ip) ?? []).some((address) => isSameIp(address, ip)) &&
    ports.some((item) => item.protocol === 'TCP' && item.port === port)
  )
}
