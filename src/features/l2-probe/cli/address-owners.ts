// SPDX-License-Identifier: Apache-2.0
/** Asks the speakers which hosts reply for an address, for `explain address`. */

import * as v from 'valibot'
import type { Cluster } from '../../../cli/cluster/cluster.ts'
import { LiveApiError, listSpeakerNodes, requestSpeaker } from '../../../cli/live/client.ts'
import { lenientObject, RawText } from '../../../model/schema.ts'
import { type OnDemandL2ProbeResult, parseOnDemandL2ProbeResult } from '../on-demand-result.ts'

const MAX_WHO_HAS_REQUESTS = 3

const Referral = lenientObject({ instead: RawText })

/**
 * Has a speaker send an ARP or NDP probe for an address, and returns the hosts that replied. Follows a speaker's
 * referral to a better placed node, and tries another node if a speaker fails. Throws like `requestLiveApi`, with code
 * `relayFailed` if no speaker has probed.
 */
export async function probeAddressOwners(cluster: Cluster, address: string): Promise<OnDemandL2ProbeResult> {
  const untried = new Set(await listSpeakerNodes(cluster))
  let referral = ''
  let failure = 'no speaker is running'

  for (let count = 0; count < MAX_WHO_HAS_REQUESTS; count++) {
    const node = untried.has(referral) ? referral : untried.values().next().value
    if (node === undefined) break
    untried.delete(node)

    try {
      const response = await requestSpeaker(cluster, { node, endpoint: 'who-has', params: { address } })
      const result = parseOnDemandL2ProbeResult(JSON.stringify(response))
      if (result?.node === node) return result

      // A speaker that has not probed may name a better placed node in the field `instead`.
      referral = v.parse(Referral, response).instead
      const problem = referral === '' ? 'sent an invalid response' : 'referred to another node'
      failure = `the speaker on node ${node} ${problem}`
    } catch (error) {
      if (!(error instanceof LiveApiError && error.kind.code === 'relayFailed')) throw error
      failure = error.message
    }
  }

  throw new LiveApiError({ code: 'relayFailed' }, `no speaker has probed ${address}: ${failure}`)
}
