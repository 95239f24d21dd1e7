// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb status`, which shows an overview of the cluster as reported by the local controller. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { StatusResponse } from '../../diagnostics/status-response.ts'
import type { TerminalFlags } from '../client-flags.ts'
import { queryController } from '../daemon-client.ts'
import { clearScreen, detectTerminalLayout, printStyledOutput } from '../terminal.ts'
import { renderClusterStatus } from './render.ts'

const WATCH_INTERVAL_MS = 2000

/** Runs `metallb status`. With `watch`, refreshes the output until the process is interrupted. */
export async function main(flags: TerminalFlags & { watch: boolean }): Promise<void> {
  const { output, watch, 'run-dir': runDir } = flags
  for (;;) {
    const response = await queryController<StatusResponse>(runDir, 'status')
    const rendered = renderClusterStatus(response, detectTerminalLayout(flags))
    const text = output === 'json' ? `${JSON.stringify(response, null, watch ? 0 : 2)}\n` : rendered.text
    if (watch && output === 'table') clearScreen()
    printStyledOutput({ ...rendered, text })
    if (!watch) return
    await sleep(WATCH_INTERVAL_MS)
  }
}
