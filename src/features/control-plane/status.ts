// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the status that each control-plane speaker serves as JSON on its metrics port. The controller collects it for
 * `status` and `doctor`, and `metallb control-plane status` reads it directly while the API server is down.
 */
import * as v from 'valibot'

import {
  BACKEND_STATES,
  CONTROL_PLANE_PHASES,
  MAX_CONTROL_PLANE_NODES,
  MAX_CONTROL_PLANE_PORTS,
} from '../../model/node/control-plane.ts'
import { Address, boundedList, boundedText, Flag, Name, orElse, parseOrNull } from '../../model/schema.ts'

const MAX_VERSION_LENGTH = 64
const MAX_INTERFACE_NAME_LENGTH = 15

export const CONTROL_PLANE_STATUS_PATH = '/status'

/**
 * - `keyUnusable`: the key file is missing, unreadable or too short.
 * - `keyExposed`: users other than root can read the key file.
 * - `keyMismatch`: other nodes appear to have a different key or VIP.
 * - `noLocalNetwork`: no interface of this node is in the network of the VIP.
 * - `portInUse`: another process uses one of the host ports.
 * - `addressInUse`: another host, or an interface of this node, has the VIP.
 * - `nameConflict`: another member has this node's name.
 * - `agentFailed`: the nftables agent is missing or cannot write the rules.
 * - `layer2Disabled`: the process may not answer ARP or NDP.
 * - `stateNotSaved`: the node cannot record that it has joined the VIP, so it checks for other hosts at each start.
 */
export const CONTROL_PLANE_PROBLEM_CODES = [
  'keyUnusable',
  'keyExposed',
  'keyMismatch',
  'noLocalNetwork',
  'portInUse',
  'addressInUse',
  'nameConflict',
  'agentFailed',
  'layer2Disabled',
  'stateNotSaved',
] as const
export type ControlPlaneProblemCode = (typeof CONTROL_PLANE_PROBLEM_CODES)[number]

/** The message says what is wrong and what to do. */
const Problem = v.object({ code: v.picklist(CONTROL_PLANE_PROBLEM_CODES), message: boundedText() })
export type ControlPlaneProblem = Readonly<v.InferOutput<typeof Problem>>

const Backend = v.object({
  address: Address,
  /** The name of the member at this address, or null if none is known. */
  node: orElse(Name, null),
  state: orElse(v.picklist(BACKEND_STATES), 'Unknown'),
  /** Whether this node sends new connections to this backend. */
  isSelected: Flag,
})

/** Lists are sorted, so that equal statuses have equal JSON. */
export const ControlPlaneStatusSchema = v.object({
  version: boundedText(MAX_VERSION_LENGTH),
  node: Name,
  /** The VIP in canonical text form. */
  address: Address,
  /** The ports as in --ports, such as `6443` or `8443:6443`. */
  ports: boundedList(v.pipe(v.string(), v.regex(/^\d{1,5}(?::\d{1,5})?$/)), MAX_CONTROL_PLANE_PORTS),
  phase: v.picklist(CONTROL_PLANE_PHASES),
  /** The node that answers ARP or NDP for the VIP according to this node's election, or null if none is known. */
  owner: orElse(Name, null),
  /** The interface of this node on which another program has put the VIP, or ''. */
  interfaceWithVip: boundedText(MAX_INTERFACE_NAME_LENGTH),
  /** The live members of the memberlist, including this node. */
  members: boundedList(v.object({ node: Name, address: Address }), MAX_CONTROL_PLANE_NODES, compareAddresses),
  backends: boundedList(Backend, MAX_CONTROL_PLANE_NODES, compareAddresses),
  problems: v.pipe(
    boundedList(Problem, MAX_CONTROL_PLANE_NODES),
    v.transform((problems): readonly ControlPlaneProblem[] => problems.slice(0, CONTROL_PLANE_PROBLEM_CODES.length)),
  ),
})
export type ControlPlaneStatus = Readonly<v.InferOutput<typeof ControlPlaneStatusSchema>>

/**
 * Returns the status in untrusted JSON, or null if it lacks a valid node, address or phase. Invalid and excess list
 * items are dropped, and a backend state of a later version becomes `Unknown`.
 */
export function parseControlPlaneStatus(value: unknown): ControlPlaneStatus | null {
  return parseOrNull(ControlPlaneStatusSchema, value)
}

/** Sorts shorter addresses first, so that 192.0.2.9 comes before 192.0.2.10. */
function compareAddresses(a: Readonly<{ address: string }>, b: Readonly<{ address: string }>): number {
  if (a.address.length !== b.address.length) return a.address.length - b.address.length
  if (a.address === b.address) return 0
  return a.address < b.address ? -1 : 1
}
