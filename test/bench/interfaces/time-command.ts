// SPDX-License-Identifier: Apache-2.0
/** Measures the CPU time of a command. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { Readable } from 'node:stream'

/** `stdout` and `stderr` have about the first megabyte of each stream. `outputBytes` counts all of both. */
export type TimedCommand = Readonly<{ cpuMs: number; outputBytes: number; stdout: string; stderr: string }>

export type TimeCommandOptions = Readonly<{
  env?: NodeJS.ProcessEnv
  /** The expected exit status, which is 0 by default. */
  status?: number | readonly number[]
}>

const MAX_KEPT_BYTES = 1024 * 1024
/**
 * Node cannot read the CPU time of a child that has ended, so Bash writes it to descriptor 3, as user and system
 * seconds. `time` reports on stderr, so descriptor 4 keeps the real stderr for the command.
 */
const TIMING_SCRIPT = 'LC_ALL=C; TIMEFORMAT="%3U %3S"; { time "$@" 2>&4 3>&- 4>&-; } 4>&2 2>&3'

/**
 * Runs a command with its output in pipes, and returns the CPU time of all its threads and children. Throws on an
 * unexpected exit status, because a command that gives up early would look fast.
 */
export async function timeCommand(
  command: readonly string[],
  { env, status: expected = 0 }: TimeCommandOptions = {},
): Promise<TimedCommand> {
  const child = spawn('bash', ['-c', TIMING_SCRIPT, 'bash', ...command], {
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
  })
  const [stdout, stderr, times] = await Promise.all([
    readStream(child.stdout),
    readStream(child.stderr),
    readStream(child.stdio[3]),
    once(child, 'close'),
  ])

  if (![expected].flat().some((status) => status === child.exitCode)) {
    const output = (stderr.text || stdout.text).slice(0, 2000)
    throw new Error(`${command.join(' ')} ended with ${child.signalCode ?? child.exitCode}:\n${output}`)
  }

  const [userSeconds, systemSeconds] = times.text.split(' ')
  const cpuMs = 1000 * (Number(userSeconds) + Number(systemSeconds))
  return { cpuMs, outputBytes: stdout.bytes + stderr.bytes, stdout: stdout.text, stderr: stderr.text }
}

/** Reads a stream to its end, and returns its first megabyte and its whole length. */
async function readStream(stream: unknown): Promise<{ text: string; bytes: number }> {
  if (!(stream instanceof Readable)) throw new TypeError('expected a pipe')

  const kept: Buffer[] = []
  let bytes = 0
  stream.on('data', (chunk: Buffer) => {
    if (bytes < MAX_KEPT_BYTES) kept.push(chunk)
    bytes += chunk.length
  })

  await once(stream, 'end')
  return { text: Buffer.concat(kept).toString(), bytes }
}
