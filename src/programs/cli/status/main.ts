// SPDX-License-Identifier: Apache-2.0
/** `metallb status`: the whole cluster on one screen, as the controller on this machine knows it. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { StatusDocument } from '../../../advice/status-document.ts'
import { askController } from '../ask-daemon.ts'
import type { ScreenFlags } from '../asking-flags.ts'
import { clear, show, terminalLayout } from '../layout.ts'
import { screenOf } from './screen.ts'

const WATCH_MS = 2000

/** With `watch` it runs until it is interrupted. */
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
