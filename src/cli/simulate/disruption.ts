// SPDX-License-Identifier: Apache-2.0
/** Defines what `simulate --fail-on disruption` reports. */

import type { ObjectRef } from '../../lib/config-problem.ts'

/** The types of disruptions with their headings, the worst first. `unknown` means that the input does not tell. */
export const DISRUPTION_TITLES = {
  address: 'loses an address',
  announcement: 'is no longer announced',
  route: 'loses a route',
  session: 'loses BGP sessions',
  secret: 'is deleted while a BGPPeer needs it',
  pending: 'gets no address',
  invalid: 'has an error',
  unknown: 'cannot be judged',
} as const

export type Disruption = Readonly<{
  type: keyof typeof DISRUPTION_TITLES
  /** The affected object as `formatObjectName` writes it, or a kind of object that the input lacks. */
  object: string
  message: string
  /** The values of --allow, any of which accepts this disruption. */
  allowedBy: readonly string[]
}>

/** `code` is stable, and `message` says what was assumed and how to supply the fact. */
export type Assumption = Readonly<{ code: string; message: string }>

/** What a rule of the gate finds: a disruption, or an assumption under which there is none. */
export type Judgement = Disruption | Assumption

/** Creates a disruption. By default, the name of its object allows it. */
export function createDisruption(
  type: Disruption['type'],
  object: string,
  message: string,
  allowedBy = [object],
): Disruption {
  return { type, object, message, allowedBy }
}

/** Formats an object as --allow names it: `Service/NAMESPACE/NAME`, or `KIND/NAME` for the configuration. */
export function formatObjectName({ kind, namespace, name }: ObjectRef): string {
  return kind === 'Service' ? `${kind}/${namespace}/${name}` : `${kind}/${name}`
}
