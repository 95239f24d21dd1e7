// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb fleet status`, which shows the GlobalServices of all clusters as reported by the local fleet
 * controller.
 */
import type { FleetStatusResponse } from '../../fleet/status-response.ts'
import type { TerminalFlags } from '../client-flags.ts'
import { queryDaemon } from '../daemon-client.ts'
import { formatJsonOutput } from '../exit-codes-and-output.ts'
import { detectTerminalLayout, printStyledOutput } from '../terminal.ts'
import { renderFleetStatus } from './render-status.ts'

/** Runs `metallb fleet status`, printing the fleet's state to stdout and setting the exit code. */
export async function main({ output, 'run-dir': runDirectory, ...flags }: TerminalFlags): Promise<void> {
  const response = await queryDaemon<FleetStatusResponse>({ component: 'fleet', runDirectory }, 'fleet')
  const rendered = renderFleetStatus(response, Date.now(), detectTerminalLayout(flags))
  printStyledOutput(output === 'json' ? { ...rendered, text: formatJsonOutput(response) } : rendered)
}
