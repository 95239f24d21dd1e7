// SPDX-License-Identifier: Apache-2.0
/** Defines the record of a move of a Layer 2 address, which the log, the Event and the ServiceL2Status all show. */
import * as v from 'valibot'
import { boundedText, Name } from '../model/schema.ts'

/** A later version may know more causes, so any code is accepted. */
export const AddressMove = v.object({
  time: v.pipe(v.string(), v.isoTimestamp()),
  /** The node that announced the address before. */
  from: Name,
  cause: boundedText(64),
  /** The cause as a clause, such as "node-1 is drained". */
  message: boundedText(),
  /** How long no node announced the address. It is absent if that is not known. */
  gapMilliseconds: v.exactOptional(v.pipe(v.number(), v.minValue(0))),
})
export type AddressMove = Readonly<v.InferOutput<typeof AddressMove>>
