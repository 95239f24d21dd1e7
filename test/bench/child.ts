// SPDX-License-Identifier: Apache-2.0
/** Runs the benchmark named in argv in a separate process, so that no benchmark measures the heap of another. */
import type { Bench } from './figure.ts'

// The results are useless once run.ts is gone. Send a signal instead of exiting, because the signal handlers clean up.
process.once('disconnect', () => process.kill(process.pid, 'SIGTERM'))

const module: { bench: Bench } = await import(process.argv[2] ?? '')
const figures = await module.bench()
// Exit explicitly, so that handles that a benchmark left open do not keep the process alive.
process.send?.(figures, undefined, {}, () => process.exit())
