// SPDX-License-Identifier: Apache-2.0
/** Fetches the status of one control-plane speaker, for the controller and the CLI. */
import { get, type IncomingMessage } from 'node:http'
import { CONTROL_PLANE_STATUS_PATH, parseControlPlaneStatus } from '../diagnostics/control-plane-status.ts'
import type { ControlPlaneObservation } from '../diagnostics/control-plane-summary.ts'
import { getErrorCode } from '../lib/errors.ts'
import { readStreamText } from '../lib/read-stream.ts'
import { tryParseJson } from '../lib/unstructured.ts'
import { formatIp, type Ip } from '../net/ip.ts'

/** `node` is the name of the node at `host`, if the caller knows it. */
export type ControlPlaneStatusTarget = Readonly<{ host: Ip; port: number; node?: string }>

const TIMEOUT_MS = 2000
const MAX_RESPONSE_BYTES = 65_536

/**
 * Gets /status without credentials, a proxy, name resolution or redirects. It never rejects: a failure is returned in
 * `error`, which quotes nothing from the response and stays the same while the cause does.
 */
export async function fetchControlPlaneStatus(
  { host, port, node }: ControlPlaneStatusTarget,
  timeoutMs = TIMEOUT_MS,
): Promise<ControlPlaneObservation> {
  const endpoint = host.family === 'ipv6' ? `[${formatIp(host)}]:${port}` : `${formatIp(host)}:${port}`
  const fail = (error: string) => ({ endpoint, node: node ?? null, error })
  const signal = AbortSignal.timeout(timeoutMs)
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { host: formatIp(host), port, path: CONTROL_PLANE_STATUS_PATH, agent: false, signal }
      const request = get(options, resolve).on('error', reject)
      // After a protocol upgrade, the request closes with neither a response nor an error.
      request.on('close', () => reject(new Error('closed')))
    })
    const text = await readStreamText(response, MAX_RESPONSE_BYTES)
    // A body without a length ends normally when the timeout closes the connection.
    signal.throwIfAborted()
    if (response.statusCode !== 200) return fail(`HTTP status ${response.statusCode}`)
    const status = parseControlPlaneStatus(tryParseJson(text ?? ''))
    if (!status) return fail('the response is not the status of a control-plane speaker')
    return { endpoint, node: node ?? status.node, status }
  } catch (error) {
    if (signal.aborted) return fail(`no response within ${timeoutMs / 1000} s`)
    const code = getErrorCode(error)
    return fail(code === 'ECONNREFUSED' ? 'connection refused' : `the request failed${code && ` with ${code}`}`)
  }
}
