// SPDX-License-Identifier: Apache-2.0
/** Preload script for `node --import` that blocks the main thread for METALLB_BENCH_BLOCKED_MS of every second. */
import { isMainThread } from 'node:worker_threads'

const blockedMs = Number(process.env['METALLB_BENCH_BLOCKED_MS'] ?? 0)

function block(): void {
  const endMs = performance.now() + blockedMs
  while (performance.now() < endMs);
}

if (isMainThread && blockedMs > 0) setInterval(block, 1000).unref()
