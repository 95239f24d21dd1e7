// SPDX-License-Identifier: Apache-2.0
/** `metallb who-has`: has the speaker on this machine ask its link for an address. `kubectl metallb explain address` uses it. */
import { parseIp } from '../../../lib/ip.ts'
import { writeText } from '../../../lib/output.ts'
import { quote } from '../../../model/wording.ts'
import { orderLocal } from '../../listeners/ask-local.ts'
import { whoHasRequest } from '../../listeners/orders.ts'
import { usage } from '../exit.ts'

/** Prints one line of JSON (advice/link-answers.ts). Throws UsageFault, and as `orderLocal`. */
export async function main(address: string, runDirectory: string): Promise<void> {
  if (!parseIp(address)) throw usage(`${quote(address)} is no IP address`)
  writeText(`${await orderLocal({ program: 'speaker', runDirectory }, whoHasRequest(address))}\n`)
}
