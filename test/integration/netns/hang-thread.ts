// SPDX-License-Identifier: Apache-2.0
/** Simulates a blocked event loop in another process while its other threads keep running. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { buildNativeTestTool } from '../../framework/netns/network-namespace.ts'

/** Suspends only the main thread of a process until `action` completes. */
export async function withMainThreadSuspended(pid: number, action: () => Promise<void>): Promise<void> {
  const holder = spawn(buildNativeTestTool('test/integration/netns/hang-thread.c'), [String(pid)], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  await once(holder.stdout, 'data')
  try {
    await action()
  } finally {
    holder.stdin.end()
    assert.deepEqual(await once(holder, 'exit'), [0, null])
  }
}
