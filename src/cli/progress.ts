// SPDX-License-Identifier: Apache-2.0
/**
 * Shows on a terminal how long a command has been working, until its output begins. A worker thread draws the line,
 * because parsing and planning block the main thread for seconds.
 */
import { fstatSync } from 'node:fs'
import { Worker } from 'node:worker_threads'

type WorkerData = Readonly<{ state: Int32Array; cells: typeof CELLS }>

/**
 * The indexes of the two numbers in `shared`. A thread may write to the terminal only while it holds `lock`.
 * `lineLength` is the length of the progress line on the screen, or 0 if none is shown.
 */
const CELLS = { lock: 0, lineLength: 1 } as const
const shared = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))
/** The number of reasons to hide the line. The main thread holds the lock for as long as there is one. */
let pauses = 0
/** Writes to stderr without the hook that `startProgress` installs. */
const writeUnhooked = process.stderr.write.bind(process.stderr)

/** Starts to show the progress, if stderr is a terminal. The line first appears after a second. */
export function startProgress(): void {
  const { stdout, stderr } = process
  if (!stderr.isTTY) return

  const workerData: WorkerData = { state: shared, cells: CELLS }
  const worker = new Worker(`(${String(drawProgress)})()`, { eval: true, workerData })
  // A closed terminal ends the worker, and must not end the command.
  worker.on('error', () => {}).unref()

  // The line returns after a complete warning, but not after a prompt or a spinner has taken its place.
  hideOnWrite(stderr, (text) => text.endsWith('\n'))
  // Output on stdout hides the line for good, because the reader of a pipe may write to the same terminal at any time.
  if (!fstatSync(stdout.fd).isFile()) hideOnWrite(stdout, () => false)
}

/** Erases the line of progress, and keeps it hidden until the matching call of `resumeProgress`. */
export function pauseProgress(): void {
  pauses++
  if (pauses > 1) return

  while (Atomics.exchange(shared, CELLS.lock, 1) === 1) Atomics.wait(shared, CELLS.lock, 1)
  const length = Atomics.exchange(shared, CELLS.lineLength, 0)
  if (length > 0) writeUnhooked(`\r${' '.repeat(length)}\r`)
}

function resumeProgress(): void {
  pauses--
  if (pauses === 0) Atomics.store(shared, CELLS.lock, 0)
}

/** Hides the progress during `work`, in which the user or another program may write to the terminal. */
export async function runWithoutProgress<T>(work: () => Promise<T>): Promise<T> {
  pauseProgress()
  return await work().finally(resumeProgress)
}

/**
 * Hides the progress before each write to a stream, so that no caller has to. It stays hidden for good unless
 * `mayResumeAfter` accepts the written text.
 */
function hideOnWrite(stream: NodeJS.WriteStream, mayResumeAfter: (text: string) => boolean): void {
  stream.write = new Proxy(stream.write.bind(stream), {
    apply(write, _stream, args: Parameters<typeof stream.write>) {
      pauseProgress()
      const hasRoom = write(...args)
      if (mayResumeAfter(String(args[0]))) resumeProgress()
      return hasRoom
    },
  })
}

/**
 * Redraws the line each second. The worker runs this function from its source text, so the function cannot use this
 * module's imports or variables.
 */
function drawProgress(): void {
  const { state, cells }: WorkerData = process.getBuiltinModule('node:worker_threads').workerData
  const { writeSync } = process.getBuiltinModule('node:fs')
  const stderrFd = 2

  setInterval(() => {
    if (Atomics.exchange(state, cells.lock, 1) === 1) return

    try {
      const line = `Working... ${Math.floor(process.uptime())} s`
      writeSync(stderrFd, `\r${line}`)
      Atomics.store(state, cells.lineLength, line.length)
    } finally {
      Atomics.store(state, cells.lock, 0)
      Atomics.notify(state, cells.lock)
    }
  }, 1000)
}
