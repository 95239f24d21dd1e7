// SPDX-License-Identifier: Apache-2.0
/** Implements the speaker's part of the live API: its BGP sessions and traffic rates, and on-demand ARP/NDP and TCP probes. */
import {
  type OnDemandDataPathRequest,
  type OnDemandDataPathResult,
  serializeOnDemandDataPathResult,
} from '../diagnostics/data-path-report.ts'
import type { TcpProbeResult } from '../diagnostics/tcp-probe-result.ts'
import { buildUnknownRates, computeNodeRates } from '../diagnostics/traffic-rates.ts'
import type { TrafficSnapshot } from '../diagnostics/traffic-response.ts'
import type { KubeApi } from '../kube/api.ts'
import { SERVICES } from '../kube/api-resources.ts'
import { listPage } from '../kube/objects.ts'
import { type Clock, sleep } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { type Ip, isSameIp, parseIp } from '../net/ip.ts'
import { buildWhoHasResponse } from '../server/admin-commands.ts'
import { type AdminApiHandlers, serveAdminEndpoint } from '../server/admin-endpoints.ts'
import { buildJsonResponse, buildTextResponse, type HttpResponse } from '../server/http-response.ts'
import type { LiveApi } from '../server/live-handler.ts'
import {
  getSpeakerAudience,
  MAX_TCP_PROBE_SECONDS,
  parseSpeakerLivePath,
  parseTrafficIntervalMs,
} from '../server/live-protocol.ts'

export type SpeakerLiveApiOptions = Readonly<{
  api: KubeApi
  node: string
  namespace: string
  endpoints: AdminApiHandlers
  whoHas(ip: Ip): Promise<object | null>
  probeDataPath(request: OnDemandDataPathRequest): Promise<OnDemandDataPathResult>
  /** Returns the addresses that speakers may announce for the LoadBalancer Service with the key NAMESPACE/NAME. */
  getIngress: (key: string) => readonly Readonly<{ ip: string }>[]
  /** Throws an OperationalError if the probe cannot measure anything. */
  probeTcp(target: Readonly<{ ip: Ip; port: number; durationMs: number }>): Promise<TcpProbeResult>
  /** Null if traffic metrics are off. */
  traffic: Readonly<{ read(): Promise<TrafficSnapshot> }> | null
  clock: Clock
  /** Aborts when the speaker begins to stop. */
  stopping: AbortSignal
}>

export function createSpeakerLiveApi(options: SpeakerLiveApiOptions): LiveApi {
  const { node, namespace, endpoints } = options
  const handleTcpProbe = createTcpProbeHandler(options)
  const handleDataPathProbe = createDataPathProbeHandler(options)
  return {
    namespace,
    audience: getSpeakerAudience(node),
    async handle({ url = '' }, path) {
      const route = parseSpeakerLivePath(path)
      if (route?.node !== node) return buildTextResponse(404, 'the speaker has no such live API endpoint')
      if (route.endpoint === 'peers') return await serveAdminEndpoint(endpoints, 'peers', url)
      const params = new URLSearchParams(url.slice(path.length))
      if (route.endpoint === 'data-path-probe') return await handleDataPathProbe(params.get('service') || null)
      if (route.endpoint === 'traffic') return await measureTraffic(options, params)
      const ip = parseIp(params.get('address') ?? '')
      if (!ip) return buildTextResponse(400, 'the parameter address must be an IP address')
      return route.endpoint === 'who-has'
        ? buildWhoHasResponse(await options.whoHas(ip))
        : await handleTcpProbe(ip, params)
    },
  }
}

/** Takes both samples within one request, so that the response omits idle Services and no state outlives it. */
async function measureTraffic(
  { traffic, clock, stopping }: SpeakerLiveApiOptions,
  params: URLSearchParams,
): Promise<HttpResponse> {
  const intervalMs = parseTrafficIntervalMs(params)
  if (intervalMs === null) return buildTextResponse(400, 'the parameter intervalMs is missing or out of range')
  if (!traffic) return buildJsonResponse(buildUnknownRates('disabled'))
  const first = await traffic.read()
  if (!first.ok) return buildJsonResponse(buildUnknownRates('unreadable', first.reason))
  await sleep(clock, intervalMs, stopping)
  if (stopping.aborted) return buildJsonResponse(buildUnknownRates('restarted'))
  const selector = { namespace: params.get('namespace') ?? '', name: params.get('name') ?? '' }
  return buildJsonResponse(computeNodeRates(first, await traffic.read(), selector))
}

/** Runs one request at a time. The prober selects the targets, so a client cannot choose an address or a port. */
function createDataPathProbeHandler(options: SpeakerLiveApiOptions): (service: string | null) => Promise<HttpResponse> {
  let isProbing = false
  return async (service) => {
    if (isProbing) return buildTextResponse(429, 'another on-demand data path probe is running on this node')
    isProbing = true
    try {
      return buildJsonResponse(serializeOnDemandDataPathResult(await options.probeDataPath({ service })))
    } finally {
      isProbing = false
    }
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
    const key = params.get('service') ?? ''
    if (ip.family !== 'ipv4' || !(await isServiceEndpoint(options, { key, ip, port })))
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

/** Returns whether the address and the port belong to the Service with the given key. Throws KubeError. */
async function isServiceEndpoint(
  { api, getIngress }: SpeakerLiveApiOptions,
  { key, ip, port }: Readonly<{ key: string; ip: Ip; port: number }>,
): Promise<boolean> {
  if (
    !getIngress(key)
      .flatMap((item) => parseIp(item.ip) ?? [])
      .some((address) => isSameIp(address, ip))
  )
    return false
  // Speakers do not cache the ports of Services, and may list Services but not get them.
  const [namespace = '', name = ''] = key.split('/')
  const query = { fieldSelector: `metadata.name=${name}` }
  const { items } = await listPage(api, SERVICES, { namespace, query })
  return items[0]?.spec?.ports?.some((item) => item.protocol === 'TCP' && item.port === port) ?? false
}
