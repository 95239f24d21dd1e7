// SPDX-License-Identifier: Apache-2.0
/** Has all speakers measure their traffic, in batches that stay within the limits of the controller's live API. */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import type { CommandContext } from '../../../cli/command-context.ts'
import { LiveApiError, listSpeakerNodes, requestTrafficRates } from '../../../cli/live/client.ts'
import { hasKubeErrorCode } from '../../../kube/api.ts'
import { sleep } from '../../../lib/clock.ts'
import { OperationalError } from '../../../lib/errors.ts'
import { MAX_TRAFFIC_NODES } from '../../../server/live-protocol.ts'
import { type ServiceSelector, type SummedTrafficRates, TrafficRateSum } from '../rates.ts'

export type TrafficQuery = ServiceSelector & Readonly<{ intervalMs: number }>

/** Leaves two of the controller's eight concurrent requests to other users. */
const MAX_CONCURRENT_REQUESTS = 6
const MAX_RETRIES = 5

/**
 * Returns the summed rates, and the outcome of every node that has a speaker Pod, running or not. Throws an
 * OperationalError if a permission is missing, if there is no speaker, or if no request to a controller succeeded.
 */
export async function measureTraffic(
  { clock, io }: CommandContext,
  cluster: Cluster,
  { namespace, name, intervalMs }: TrafficQuery,
): Promise<SummedTrafficRates> {
  const nodes = await listSpeakerNodes(cluster, (pod) => Boolean(pod.spec?.nodeName))
  if (nodes.length === 0)
    throw new OperationalError({ code: 'unread' }, 'the traffic is unknown, because no node has a speaker Pod')
  const request = async (batch: readonly string[], retries = 0): Promise<unknown> => {
    try {
      return await requestTrafficRates(cluster, batch, { namespace, name, intervalMs: String(intervalMs) })
    } catch (error) {
      const isThrottled = error instanceof LiveApiError && hasKubeErrorCode(error.cause, 'throttled')
      if (!isThrottled || retries === MAX_RETRIES) throw error
      await sleep(clock, intervalMs)
      return await request(batch, retries + 1)
    }
  }
  const rounds = Math.ceil(nodes.length / (MAX_TRAFFIC_NODES * MAX_CONCURRENT_REQUESTS))
  if (rounds > 1) io.showProgress(`measuring ${nodes.length} nodes, for about ${(rounds * intervalMs) / 1000} s`)
  return await sumBatches(nodes, request)
}

async function sumBatches(
  nodes: readonly string[],
  request: (batch: readonly string[]) => Promise<unknown>,
): Promise<SummedTrafficRates> {
  const sum = new TrafficRateSum()
  const queue = [...nodes]
  const errors: unknown[] = []
  let responses = 0
  const work = async (): Promise<void> => {
    // If the whole first round has failed, the other rounds would only repeat its timeouts.
    while (queue.length > 0 && (responses > 0 || errors.length < MAX_CONCURRENT_REQUESTS)) {
      const batch = queue.splice(0, MAX_TRAFFIC_NODES)
      try {
        sum.addBatch(batch, await request(batch))
        responses++
      } catch (error) {
        if (!(error instanceof OperationalError)) throw error
        errors.push(error)
        sum.addFailure(batch, error.message)
      }
    }
  }
  await Promise.all(Array.from({ length: MAX_CONCURRENT_REQUESTS }, work))
  if (responses === 0) throw errors[0]
  return sum.read()
}
