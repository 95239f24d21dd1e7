// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb who-has`, which has the local speaker send ARP/NDP probes for an address. `kubectl metallb
 * explain address` uses it.
 */
import { parseIp } from '../../../lib/ip.ts'
import { writeText } from '../../../lib/output.ts'
import { quote } from '../../../model/wording.ts'
import { orderLocal } from '../../listeners/ask-local.ts'
import { whoHasRequest } from '../../listeners/orders.ts'
import { usage } from '../exit.ts'

/**
 * Prints the probe result as one line of JSON. Throws a usage error for an invalid address, and the errors of
 * `orderLocal`.
 */
export async function main(address: string, runDirectory: string): Promise<void> {
  if (!parseIp(address)) throw usage(`${quote(address)} is no IP address`)
  writeText(`${await orderLocal({ program: 'speaker', runDirectory }, whoHasRequest(address))}\n`)
}
