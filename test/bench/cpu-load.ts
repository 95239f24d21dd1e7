// SPDX-License-Identifier: Apache-2.0
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'

/** Runs `work` while `count` processes spin on the CPU. The processes have exited when the promise resolves. */
export async function withCpuLoad<T>(count: number, work: () => Promise<T>): Promise<T> {
  const busy = Array.from({ length: count }, () => spawn('sh', ['-c', 'while :; do :; done'], { stdio: 'ignore' }))
  try {
    return await work()
  } finally {
    await Promise.all(busy.map((child) => killAndWait(child)))
  }
}

async function killAndWait(child: ChildProcess): Promise<void> {
  const exited = once(child, 'exit')
  child.kill('SIGKILL')
  await exited
}
