// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb fleet status`, which shows the GlobalServices of all clusters as reported by the local fleet
 * controller.
 */
import type { FleetDocument } from '../../fleet/fleet-document.ts'
import { askDaemon } from '../ask-daemon.ts'
import type { ScreenFlags } from '../asking-flags.ts'
import { json } from '../exit.ts'
import { show, terminalLayout } from '../layout.ts'
import { fleetScreen } from './screen.ts'

/** Runs `metallb fleet status`, printing the fleet's state to stdout and setting the exit code. */
export async function main({ output, 'run-dir': runDirectory, ...flags }: ScreenFlags): Promise<void> {
  const document = await askDaemon<FleetDocument>({ program: 'fleet', runDirectory }, 'fleet')
  const screen = fleetScreen(document, Date.now(), terminalLayout(flags))
  show(output === 'json' ? { ...screen, text: json(document) } : screen)
}
