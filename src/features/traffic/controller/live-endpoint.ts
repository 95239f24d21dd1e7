// SPDX-License-Identifier: Apache-2.0
/** Implements the endpoint of the controller's live API that sums the traffic rates of several speakers. */
import type { LiveEndpoint, LiveRequest } from '../../../controller/live-api.ts'
import { tryParseJson } from '../../../lib/unstructured.ts'
import { buildJsonResponse, buildTextResponse, type HttpResponse } from '../../../server/http-response.ts'
import {
  buildSpeakerLivePath,
  getSpeakerTimeoutMs,
  MAX_TRAFFIC_NODES,
  parseSpeakerLivePath,
  parseTrafficIntervalMs,
  TRAFFIC_PATH,
} from '../../../server/live-protocol.ts'
import { TrafficRateSum } from '../rates.ts'

export const TRAFFIC_ENDPOINT: LiveEndpoint = { path: TRAFFIC_PATH, handle: sumTrafficRates }

/** Has a batch of speakers measure at the same time. Each gets only its own token. Throws KubeError. */
async function sumTrafficRates({ params, speakerToken, relayToSpeaker }: LiveRequest): Promise<HttpResponse> {
  const tokens = speakerToken.split(',')
  const nodes = (params.get('nodes') ?? '').split(',')
  const areNodesValid = nodes.every((node) => parseSpeakerLivePath(buildSpeakerLivePath(node, 'traffic')) !== null)
  if (!areNodesValid || nodes.length > MAX_TRAFFIC_NODES || nodes.length !== tokens.length)
    return buildTextResponse(
      400,
      `expected 1 to ${MAX_TRAFFIC_NODES} names in the parameter nodes, and a token for each`,
    )
  if (parseTrafficIntervalMs(params) === null)
    return buildTextResponse(400, 'the parameter intervalMs is missing or out of range')
  const query = new URLSearchParams([...params].filter(([name]) => name !== 'nodes')).toString()
  const timeoutMs = getSpeakerTimeoutMs('traffic', params)
  const sum = new TrafficRateSum()
  const addNode = async (node: string, index: number): Promise<void> => {
    const url = `${buildSpeakerLivePath(node, 'traffic')}?${query}`
    const result = await relayToSpeaker(node, { url, token: tokens[index] ?? '', timeoutMs })
    if (result.ok) sum.addNode(node, tryParseJson(result.body))
    else sum.addFailure([node], `the speaker ${result.reason}`)
  }
  await Promise.all(nodes.map(addNode))
  return buildJsonResponse(sum.read())
}
