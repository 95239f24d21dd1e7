// SPDX-License-Identifier: Apache-2.0
/** Runs the benchmark named in argv in a separate process, so that no benchmark measures the heap of another. */
import type { BenchFunction } from './measurement.ts'

// The results are useless once run.ts is gone. Send a signal instead of exiting, because the signal handlers clean up.
process.once('disconnect', () => process.kill(process.pid, 'SIGTERM'))

const module: { bench: BenchFunction } = await import(process.argv[2] ?? '')
const measurements = await module.bench()
// Exit explicitly, so that handles that a benchmark left open do not keep the process alive.
process.send?.(measurements, undefined, {}, () => process.exit())
