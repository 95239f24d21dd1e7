// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb who-has`, which has the local speaker send ARP/NDP probes for an address. */

import type { CommandIo } from '../../../cli/command-context.ts'
import { createUsageError, EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import { parseIp } from '../../../net/ip.ts'
import { buildOnDemandL2ProbeRequest } from '../../../server/admin-commands.ts'
import { sendLocalCommand } from '../../../server/admin-socket-client.ts'

/**
 * Runs `metallb who-has` and prints the result of the ARP or NDP probe as one line of JSON. Throws a usage error for an
 * invalid address, and the errors of `sendLocalCommand`.
 */
export async function main(io: CommandIo, address: string, runDirectory: string): Promise<number> {
  if (!parseIp(address)) throw createUsageError(`invalid IP address ${quoteUserString(address)}`)
  io.print(await sendLocalCommand({ component: 'speaker', runDirectory }, buildOnDemandL2ProbeRequest(address)))
  return EXIT_CODE.ok
}
