// SPDX-License-Identifier: Apache-2.0
import { buildFact, type ExplainStep } from '../../diagnostics/explain-response.ts'
import type { ServiceStatusRow } from '../../diagnostics/status-response.ts'
import { AddressMove } from '../../findings/address-move.ts'
import { describeMove } from '../../findings/address-move-text.ts'
import { parseOrNull } from '../../model/schema.ts'
import type { StatusSources } from '../status-sources.ts'

const NOT_RECORDED =
  "not recorded: the ServiceL2Status CRD is MetalLB's or outdated and drops status.lastMove, or the speaker is older"

/**
 * Returns the step about the move with which a Service came to its Layer 2 announcer, or no step if it has not moved.
 * Speakers write an empty `lastMove` in that case, so a missing one means that no move can be recorded.
 */
export function listLastMoveSteps(
  { service, announcers }: ServiceStatusRow,
  { l2Statuses = [] }: Pick<StatusSources, 'l2Statuses'>,
): readonly ExplainStep[] {
  const facts = l2Statuses.flatMap(({ serviceNamespace, serviceName, node, lastMove }) => {
    if (`${serviceNamespace}/${serviceName}` !== service) return []
    if (!announcers?.some((announcer) => announcer.node === node)) return []
    if (!lastMove) return buildFact('note', NOT_RECORDED, node)

    const move = parseOrNull(AddressMove, lastMove)
    return move ? buildFact('note', `the Service ${describeMove(move)}`, node) : []
  })
  return facts.length > 0 ? [{ title: 'Last move', facts }] : []
}
