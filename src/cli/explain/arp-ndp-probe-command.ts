// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb who-has`, which has the local speaker send ARP/NDP probes for an address. `kubectl metallb
 * explain address` uses it.
 */

import { writeTerminalSafeOutput } from '../../lib/terminal-escape.ts'
import { quoteUserString } from '../../model/message-format.ts'
import { parseIp } from '../../net/ip.ts'
import { buildOnDemandL2ProbeRequest } from '../../server/admin-commands.ts'
import { sendLocalCommand } from '../../server/admin-socket-client.ts'
import { createUsageError } from '../exit-codes-and-output.ts'

/**
 * Runs `metallb who-has` and prints the result of the ARP or NDP probe as one line of JSON. Throws a usage error for an
 * invalid address, and the errors of `sendLocalCommand`.
 */
export async function main(address: string, runDirectory: string): Promise<void> {
  if (!parseIp(address)) throw createUsageError(`invalid IP address ${quoteUserString(address)}`)
  writeTerminalSafeOutput(
    `${await sendLocalCommand({ component: 'speaker', runDirectory }, buildOnDemandL2ProbeRequest(address))}\n`,
  )
}
