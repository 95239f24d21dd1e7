// SPDX-License-Identifier: Apache-2.0
/** Runs cleanup commands after this process exits, even if it is killed. */
import { spawn } from 'node:child_process'
import type { Socket } from 'node:net'

/**
 * Runs a shell command, with `args` as "$@", 0.5 s after this process exits. It is retried a few times, because child
 * processes may still be terminating. The helper process detects the exit as EOF on a pipe, which works for any cause
 * of death, and runs in a separate session so that signals to this process group do not reach it.
 */
export function runAfterExit(command: string, ...args: readonly string[]): void {
  const script = `cat; for try in 1 2 3 4 5 6 7 8; do sleep 0.5; ${command} && exit; done`
  const guard = spawn('sh', ['-c', script, 'guard', ...args], { stdio: ['pipe', 'ignore', 'ignore'], detached: true })
  guard.unref()
  if (isSocket(guard.stdin)) guard.stdin.unref()
}

/**
 * Returns whether a stream is a socket. Node implements child stdio pipes as sockets, but does not type them as such.
 */
function isSocket(stream: unknown): stream is Socket {
  return typeof stream === 'object' && stream !== null && 'unref' in stream
}
