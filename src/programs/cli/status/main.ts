// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb status`, which shows an overview of the cluster as reported by the local controller. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { StatusDocument } from '../../../advice/status-document.ts'
import { askController } from '../ask-daemon.ts'
import type { ScreenFlags } from '../asking-flags.ts'
import { clear, show, terminalLayout } from '../layout.ts'
import { screenOf } from './screen.ts'

const WATCH_MS = 2000

/** Runs `metallb status`. With `watch`, refreshes the output until the process is interrupted. */
export async function main(flags: ScreenFlags & { watch: boolean }): Promise<void> {
  const { output, watch, 'run-dir': runDir } = flags
  for (;;) {
    const document = await askController<StatusDocument>(runDir, 'status')
    const screen = screenOf(document, terminalLayout(flags))
    const text = output === 'json' ? `${JSON.stringify(document, null, watch ? 0 : 2)}\n` : screen.text
    if (watch && output === 'table') clear()
    show({ ...screen, text })
    if (!watch) return
    await sleep(WATCH_MS)
  }
}
