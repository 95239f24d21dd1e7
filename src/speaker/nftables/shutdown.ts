// SPDX-License-Identifier: Apache-2.0
/** Stops the features, and removes their rules if no later speaker Pod on the node will have the agent. */
import { awaitWithTimeout, type Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { NftablesAgentClient } from '../../nftables-agent/agent-client.ts'
import type { NftablesFeature } from './feature.ts'

export type ShutdownContext = Readonly<{
  agent: Pick<NftablesAgentClient, 'remove' | 'close' | 'state'>
  /**
   * Resolves to true if no later speaker Pod on this node will have the nftables agent, and to null if the API server
   * does not answer in time. The default timeout is short. Undefined outside a cluster.
   */
  isLastAgent: ((timeoutMs?: number) => Promise<boolean | null>) | undefined
  clock: Clock
  log: Log
}>

/** Together with the first lookup, these two timeouts fit into the Pod's default grace period of 10 s. */
const SECOND_LOOKUP_TIMEOUT_MS = 3000
const REMOVE_TIMEOUT_MS = 3000

/**
 * Hands this node's addresses over by calling `withdraw`. It then closes the features and disconnects from the agent.
 * The rules are removed only if this is known to be the last agent on the node.
 */
export async function stopFeatures(
  features: readonly Pick<NftablesFeature, 'prepareRemoval' | 'close'>[],
  withdraw: () => Promise<void>,
  context: ShutdownContext,
): Promise<void> {
  const { agent, isLastAgent } = context
  const firstAnswer = await isLastAgent?.()
  if (firstAnswer) {
    for (const feature of features) feature.prepareRemoval?.()
  }

  // A slow API server must not delay the withdrawal. But if this is the last agent, no later process would remove the
  // rules. So after a timeout, a second and longer lookup runs during the withdrawal.
  const hasTimedOut = firstAnswer === null
  const finalAnswer = hasTimedOut ? isLastAgent?.(SECOND_LOOKUP_TIMEOUT_MS) : firstAnswer
  const [isRemovingRules] = await Promise.all([finalAnswer, withdraw()])

  for (const feature of features) feature.close()
  if (isRemovingRules) await removeRules(context)
  agent.close()
}

async function removeRules({ agent, clock, log }: ShutdownContext): Promise<void> {
  const removal = agent.remove().then(() => true)
  const isAcknowledged = await awaitWithTimeout(clock, REMOVE_TIMEOUT_MS, removal)
  if (isAcknowledged && agent.state.code !== 'failing') {
    log.info('removed the nftables rules, because no later speaker Pod on this node will have the nftables agent')
    return
  }

  const error = 'reason' in agent.state ? agent.state.reason : `no answer within ${REMOVE_TIMEOUT_MS} ms`
  const message =
    'the nftables agent did not remove its rules; run "/nftables-agent --remove" from the speaker image on this node'
  log.warn(message, { error })
}
