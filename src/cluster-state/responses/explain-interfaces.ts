// SPDX-License-Identifier: Apache-2.0
/** Explains on which of its interfaces a node does not announce an address. */
import * as v from 'valibot'
import { buildFact, type ExplainFact } from '../../diagnostics/explain-response.ts'
import type { AddressClaim } from '../../l2/claimed-address-table.ts'
import { isSelected, selectInterfaces } from '../../l2/interface-networks.ts'
import type { ConfigurationState, StatusField } from '../../model/configuration-state.ts'
import { formatList } from '../../model/message-format.ts'
import { MAX_REPORTED_INTERFACES, MAX_REPORTED_NETWORKS, sanitizeInterfaceName } from '../../model/node/node-network.ts'
import { boundedList, type EntriesOf, firstValidStrings, RawText } from '../../model/schema.ts'
import { parseCidr } from '../../net/prefix.ts'

const Layer2Interfaces = boundedList(
  v.object({
    name: v.pipe(RawText, v.transform(sanitizeInterfaceName)),
    networks: firstValidStrings(parseCidr, MAX_REPORTED_NETWORKS),
  } satisfies EntriesOf<StatusField<'layer2Interfaces'>>),
  MAX_REPORTED_INTERFACES,
)

/** Returns the names of the interfaces on which a speaker can announce, and their networks. */
export function parseLayer2Interfaces({ status }: ConfigurationState) {
  const reported = v.parse(Layer2Interfaces, status.layer2Interfaces)
  return {
    names: reported.map(({ name }) => name),
    networks: reported.flatMap(({ name, networks }) => networks.map((network) => ({ name, network }))),
  }
}

/**
 * Returns a note for each claim that leaves out interfaces because they are not in the network of its address. `state`
 * is the report of the announcing node.
 */
export function explainOmittedInterfaces(claims: readonly AddressClaim[], state: ConfigurationState): ExplainFact[] {
  const { names, networks } = parseLayer2Interfaces(state)

  return claims.flatMap((claim) => {
    const selected = selectInterfaces(claim, networks)
    const omitted = names.filter((name) => !isSelected(selected, name))
    if (claim.interfaces !== 'all' || omitted.length === 0) return []

    const text = `does not announce ${claim.ip} on ${formatList(omitted)}, where the node is not in the network of that address. If clients are there, set spec.interfaces of the L2Advertisement`
    return buildFact('note', text, state.node)
  })
}
