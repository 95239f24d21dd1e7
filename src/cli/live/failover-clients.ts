// SPDX-License-Identifier: Apache-2.0
/** Runs the TCP probes of `failover-test`: in speakers through the live API, or by the command of `--client`. */
import { execFile } from 'node:child_process'
import { parseTcpProbeResult, type TcpProbeResult } from '../../findings/tcp-probe-result.ts'
import { OperationalError } from '../../lib/errors.ts'
import { tryParseJson } from '../../lib/unstructured.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { createUsageError } from '../exit-codes-and-output.ts'
import { listSpeakerNodes, requestSpeaker } from './client.ts'

/** `service` is NAMESPACE/NAME, and `address` is a validated IPv4 address. */
export type ProbeTarget = Readonly<{ service: string; address: string; port: number; seconds: number }>

export type ProbeClient = Readonly<{
  /** The node whose speaker probes, or null for the command of `--client`. */
  node: string | null
  /** Resolves when the probe has ended. Throws an OperationalError if it has measured nothing. */
  probe(target: ProbeTarget, signal: AbortSignal): Promise<TcpProbeResult>
}>

/** Two speakers probe, because one of them may take the address over, and then no longer acts as a client. */
const SPEAKER_CLIENT_COUNT = 2
/** Time that the command of `--client` may need in addition to the probe, for example to log in. */
const COMMAND_MARGIN_MS = 30_000
const MAX_COMMAND_OUTPUT_BYTES = 64 * 2 ** 10
const MAX_ERROR_CHARS = 300

/** Returns clients on up to two nodes that do not announce the Service. Throws KubeError. */
export async function selectSpeakerClients(cluster: Cluster, announcers: readonly string[]): Promise<ProbeClient[]> {
  const speakerNodes = await listSpeakerNodes(cluster)
  const nodes = speakerNodes.filter((node) => !announcers.includes(node))
  return nodes.slice(0, SPEAKER_CLIENT_COUNT).map((node) => ({
    node,
    async probe({ service, address, port, seconds }, signal) {
      const params = { service, address, port: String(port), seconds: String(seconds) }
      return requireResult(await requestSpeaker(cluster, { node, endpoint: 'tcp-probe', params, signal }))
    },
  }))
}

/**
 * Returns a client that runs `COMMAND probe-address …`. The command is split at white space, and runs without a shell.
 */
export function createCommandClient(command: string): ProbeClient {
  const [program = '', ...prefix] = command.trim().split(/\s+/)
  if (program === '') throw createUsageError('--client must be a command, such as "ssh root@client metallb"')

  const probe: ProbeClient['probe'] = async ({ address, port, seconds }, signal) => {
    const args = [...prefix, 'probe-address', `${address}:${port}`, '--for', String(seconds), '-o', 'json']
    const options = { signal, timeout: seconds * 1000 + COMMAND_MARGIN_MS, maxBuffer: MAX_COMMAND_OUTPUT_BYTES }

    const output = await new Promise<string>((resolve, reject) => {
      const child = execFile(program, args, options, (error, stdout, stderr) => {
        if (error) {
          const reason = (stderr.trim() || error.message).slice(-MAX_ERROR_CHARS)
          reject(new OperationalError({ code: 'probeFailed' }, `${program} failed: ${reason}`))
        } else {
          resolve(stdout)
        }
      })
      child.stdin?.end()
    })

    return requireResult(tryParseJson(output))
  }
  return { node: null, probe }
}

function requireResult(response: unknown): TcpProbeResult {
  const result = parseTcpProbeResult(response)
  if (result) return result
  throw new OperationalError({ code: 'probeFailed' }, 'the response is not the result of a probe')
}
