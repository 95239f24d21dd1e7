// SPDX-License-Identifier: Apache-2.0
/** Fetches the status of one control-plane speaker, for the controller and the CLI. */

import { getErrorCode, OperationalError } from '../../../lib/errors.ts'
import { tryParseJson } from '../../../lib/unstructured.ts'
import { formatHostPort, formatIp, type Ip } from '../../../net/ip.ts'
import { fetchText } from '../../../server/http-client.ts'
import { CONTROL_PLANE_STATUS_PATH, parseControlPlaneStatus } from '../status.ts'
import type { ControlPlaneObservation } from '../summary.ts'

/** `node` is the name of the node at `host`, if the caller knows it. */
export type ControlPlaneStatusTarget = Readonly<{ host: Ip; port: number; node?: string }>

const TIMEOUT_MS = 2000
const MAX_RESPONSE_BYTES = 65_536

/**
 * Gets /status without credentials, a proxy, name resolution or redirects. The promise never rejects: a failure is
 * returned in `error`. That message quotes nothing from the response, and is always the same for the same cause.
 */
export async function fetchControlPlaneStatus(
  { host, port, node }: ControlPlaneStatusTarget,
  timeoutMs = TIMEOUT_MS,
): Promise<ControlPlaneObservation> {
  const endpoint = formatHostPort(formatIp(host), port)
  const fail = (error: string) => ({ endpoint, node: node ?? null, error })

  try {
    const target = { host: formatIp(host), port, path: CONTROL_PLANE_STATUS_PATH }
    const response = await fetchText({ ...target, timeoutMs, maxBytes: MAX_RESPONSE_BYTES })
    if (response.status !== 200) return fail(`HTTP status ${response.status}`)

    const status = parseControlPlaneStatus(tryParseJson(response.text ?? ''))
    if (!status) return fail('the response is not the status of a control-plane speaker')
    return { endpoint, node: node ?? status.node, status }
  } catch (error) {
    if (error instanceof OperationalError) return fail(error.message)
    const code = getErrorCode(error)
    if (code === 'ECONNREFUSED') return fail('connection refused')
    return fail(code ? `the request failed with ${code}` : 'the request failed')
  }
}
