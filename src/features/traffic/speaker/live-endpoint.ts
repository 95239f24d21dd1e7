// SPDX-License-Identifier: Apache-2.0

import { sleep } from '../../../lib/clock.ts'
import { buildJsonResponse, buildTextResponse, type HttpResponse } from '../../../server/http-response.ts'
import { parseTrafficIntervalMs } from '../../../server/live-protocol.ts'
import type { SpeakerContext } from '../../../speaker/feature.ts'
import { buildUnknownRates, computeNodeRates } from '../rates.ts'
import type { TrafficFeature } from './traffic-feature.ts'

/**
 * Serves the live API's endpoint `traffic`. It takes both samples within one request, so that the response omits idle
 * Services and no state outlives it. `traffic` is null if traffic metrics are off.
 */
export async function measureTraffic(
  traffic: Pick<TrafficFeature, 'read'> | null,
  params: URLSearchParams,
  { clock, signal }: Pick<SpeakerContext, 'clock' | 'signal'>,
): Promise<HttpResponse> {
  const intervalMs = parseTrafficIntervalMs(params)
  if (intervalMs === null) return buildTextResponse(400, 'the parameter intervalMs is missing or out of range')
  if (!traffic) return buildJsonResponse(buildUnknownRates('disabled'))
  const first = await traffic.read()
  if (!first.ok) return buildJsonResponse(buildUnknownRates('unreadable', first.reason))
  await sleep(clock, intervalMs, signal)
  if (signal.aborted) return buildJsonResponse(buildUnknownRates('restarted'))
  const selector = { namespace: params.get('namespace') ?? '', name: params.get('name') ?? '' }
  return buildJsonResponse(computeNodeRates(first, await traffic.read(), selector))
}
